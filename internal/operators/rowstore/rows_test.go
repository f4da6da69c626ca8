package rowstore

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// anyTypes returns every type that the columns of a stream can have.
func anyTypes() []arrow.Field {
	var out []arrow.Field
	all := []arrow.DataType{arrow.Null}
	for _, d := range types.All() {
		all = append(all, d.Type)
	}
	for _, t := range all {
		for _, nullable := range []bool{true, false} {
			if nullable || t.ID() != arrow.NULL {
				out = append(out, arrow.Field{Name: fmt.Sprintf("%q, %v", t, nullable), Type: t, Nullable: nullable})
			}
		}
	}
	return out
}

// appendAny appends a random value to a column.
func appendAny(b *batch.Builder, col int, f arrow.Field, r *rand.Rand) {
	if f.Type.ID() == arrow.NULL || (f.Nullable && r.IntN(3) == 0) {
		b.AppendNull(col)
		return
	}
	n := r.Int64N(3) - 1
	switch f.Type.ID() {
	case arrow.BOOL:
		b.AppendBool(col, n > 0)
	case arrow.FLOAT32, arrow.FLOAT64:
		b.AppendFloat(col, float64(n)/4)
	case arrow.STRING, arrow.BINARY:
		b.AppendString(col, []string{"", "a", string(make([]byte, 300))}[n+1])
	case arrow.DECIMAL128:
		b.AppendDecimal(col, decimal128.FromI64(n).Mul(decimal128.New(1, 7)))
	default:
		v := types.Value{Int: n}
		if d := types.Describe(f.Type); d.Layout == types.Bytes {
			v, _ = types.Parse(f.Type, d.Samples[int(n+1)%len(d.Samples)])
		}
		b.Append(col, v)
	}
}

// TestStoredRows stores rows with columns of all types, and reads them from the table, from a
// segment, and with the layout that a checkpoint describes.
func TestStoredRows(t *testing.T) {
	tier.Integration(t)
	fields := anyTypes()
	schema := arrow.NewSchema(fields, nil)
	r := rand.New(rand.NewPCG(1, 2))
	b := batch.NewBuilder(schema)
	const rows = 200
	for range rows {
		for c, f := range fields {
			appendAny(b, c, f, r)
		}
	}
	cols := b.Build()
	want := array.NewRecordBatch(schema, cols, rows)
	defer want.Release()
	s := NewColumnar(fields, 1)
	kept := &pb.Table{Columns: append(operator.ColumnsOf([]arrow.Field{{Name: "first", Type: types.Int64}}), s.Columns()...)}
	stored, err := operator.NewStoredTable(kept)
	if err != nil {
		t.Fatal(err)
	}
	keys := optest.NewDisk(t, []arrow.Field{{Name: "key", Type: types.Int64}}).Resume().Keys()
	entries := keys.Entries(objstate.Spec{Name: "rows", Schema: stored.Schema})
	all, slots := make([]int32, rows), make([]uint32, rows)
	slot := keys.Slots([]uint64{7}, rowkey.Column{Bytes: []byte("k"), Offsets: []int32{0, 1}}, nil, nil)[0]
	for i := range all {
		all[i], slots[i] = int32(i), entries.Put(slot, []byte{byte(i)})
	}
	s.Bind(cols)
	s.Put(entries.Cols, all, slots)
	for i := range all {
		for j := range all {
			same := array.RecordEqual(want.NewSlice(int64(i), int64(i)+1), want.NewSlice(int64(j), int64(j)+1))
			if s.Same(entries.Cols, slots[i], int32(j)) != same {
				t.Fatalf("rows %d and %d are equal: %v", i, j, same)
			}
		}
	}
	check := func(how string, got []arrow.Array) {
		t.Helper()
		if rec := array.NewRecordBatch(schema, got, rows); !array.RecordEqual(rec, want) {
			t.Errorf("%s: got %v\nwant %v", how, rec, want)
		}
	}
	check("from the table", s.Take(entries.Cols, slots))
	described, err := FromColumns(kept.Columns[1:], 1)
	if err != nil {
		t.Fatal(err)
	}
	segmentRows := segmentOf(entries.Cols, slots)
	out := batch.NewBuilder(arrow.NewSchema(described.Fields, nil))
	for i := range rows {
		described.AppendRow(out, 0, segmentRows.Cols, uint32(i))
	}
	shown, names := out.Build(), described.Fields
	for c, f := range fields {
		k := slices.IndexFunc(names, func(x arrow.Field) bool { return x.Name == f.Name })
		if f.Type.ID() == arrow.NULL {
			continue // nothing is stored
		}
		if k < 0 || !array.Equal(shown[k], want.Column(c)) {
			t.Errorf("column %s from a segment: got %v, want %v", f.Name, shown[k], want.Column(c))
		}
	}
}

// segmentOf returns the values of some slots as the columns of a segment.
func segmentOf(cols []objstate.Column, slots []uint32) *segment.Rows {
	rows := &segment.Rows{Cols: make([]segment.Column, len(cols))}
	for i, c := range cols {
		to := &rows.Cols[i]
		for _, slot := range slots {
			switch {
			case c.Strings != nil:
				if to.Offsets == nil {
					to.Offsets = []uint32{0}
				}
				to.Bytes = append(to.Bytes, c.Strings[slot]...)
				to.Offsets = append(to.Offsets, uint32(len(to.Bytes)))
			case c.Floats != nil:
				to.Floats = append(to.Floats, c.Floats[slot])
			case c.Bools != nil:
				to.Bools = append(to.Bools, c.Bools[slot])
			default:
				to.Ints = append(to.Ints, c.Ints[slot])
			}
			if c.Valid != nil {
				to.Valid = append(to.Valid, c.Valid[slot])
			}
		}
	}
	return rows
}
