package exchange

import (
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/testutil/nestedtest"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// encoded returns a block with some rows of b.
func encoded(b *batch.Batch, rows []int32) []byte {
	var e encoder
	var to block
	header, view := e.prepare(edge{1, 2}, b, false)
	e.rows(&to, header, batch.NewScatter(nil).Gather(view, rows))
	return slices.Concat(to.pieces()...)
}

func inputOf(schema *arrow.Schema) func(edge) (Input, bool) {
	return func(to edge) (Input, bool) { return Input{Schema: schema}, to == edge{1, 2} }
}

func TestBlocksKeepAllTypesAndMetadata(t *testing.T) {
	for seed := range uint64(100) {
		g := nestedtest.New(seed)
		rec := g.Batch(g.Schema(4), 9)
		b := batch.New(rec.Schema(), pack.Retain(rec.Columns()), 9, nil)
		b.Times, b.Signs = []int64{1, 2, 3, 4, 5, 6, 7, 8, 9}, []int8{1, -1, 1, 1, 1, 1, 1, 1, -1}
		b.Positions = []int64{9, 8, 7, 6, 5, 4, 3, 2, 1}
		got, rest, err := decodeRecord(encoded(b, []int32{1, 4, 8}), inputOf(b.Schema))
		if err != nil || len(rest) > 0 {
			t.Fatalf("seed %d: %v, with %d bytes left", seed, err, len(rest))
		}
		want := nestedtest.Lines(rec)
		nestedtest.Equal(t, nestedtest.Lines(array.NewRecordBatch(b.Schema, got.rows.Cols, 3)), []string{want[1], want[4], want[8]})
		if m := got.rows.Rows; !slices.Equal(m.Times, []int64{2, 5, 9}) || !slices.Equal(m.Signs, []int8{-1, 1, -1}) ||
			!slices.Equal(m.Positions, []int64{8, 5, 1}) {
			t.Fatalf("seed %d: the metadata is %+v", seed, m)
		}
	}
}

func TestEventTimeColumnIsSentOnce(t *testing.T) {
	schema := arrow.NewSchema([]arrow.Field{{Name: "at", Type: arrow.FixedWidthTypes.Timestamp_us}}, nil)
	build := batch.NewBuilder(schema)
	for _, at := range []int64{10, 20, 30} {
		build.AppendInt(0, at)
	}
	b := batch.New(schema, build.Build(), 3, nil)
	b.Times = []int64{10, 20, 31}
	twice := encoded(b, []int32{0, 2})
	b.Times = slices.Clone(timesOf(b.Cols[0].(*array.Timestamp))) // as in a collected batch
	once := encoded(b, []int32{0, 2})
	got, _, err := decodeRecord(once, inputOf(schema))
	if err != nil || !slices.Equal(got.rows.Times, []int64{10, 30}) || len(twice)-len(once) != 16 {
		t.Errorf("got %+v, %v from %d bytes instead of %d", got.rows, err, len(once), len(twice))
	}
}

func FuzzRecord(f *testing.F) {
	f.Add(encoded(numbered(0, 0, 3, 2), []int32{0, 1, 2}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, rest, err := decodeRecord(b, inputOf(rowSchema)); err == nil && len(rest) >= len(b) {
			t.Errorf("the record has consumed nothing of %d bytes", len(b))
		}
	})
}
