package merge

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

var schema = arrow.NewSchema([]arrow.Field{
	{Name: "k", Type: types.String, Nullable: true},
	{Name: "v", Type: types.String, Nullable: true},
	{Name: connectors.OpColumn, Type: types.String, Nullable: true},
}, nil)

// recordOf returns a record with rows such as "a 1 insert". A dash is a null.
func recordOf(mem memory.Allocator, rows ...string) arrow.RecordBatch {
	b := array.NewRecordBuilder(mem, schema)
	defer b.Release()
	for _, row := range rows {
		for i, cell := range strings.Fields(row) {
			b.Field(i).(*array.StringBuilder).AppendValues([]string{cell}, []bool{cell != "-"})
		}
	}
	return b.NewRecordBatch()
}

// compacted returns the rows that Compact keeps, given records of the given size.
func compacted(t *testing.T, key []string, size int, rows []string) (kept []string) {
	t.Helper()
	mem := memory.NewCheckedAllocator(memory.DefaultAllocator)
	defer mem.AssertSize(t, 0)
	var recs []arrow.RecordBatch
	for part := range slices.Chunk(rows, size) {
		recs = append(recs, recordOf(mem, part...))
	}
	body, n, err := Compact(recs, key)
	if err != nil {
		t.Fatal(err)
	}
	if recs, err = pack.Decode(body); err != nil {
		t.Fatal(err)
	}
	defer pack.Release(recs)
	for _, rec := range recs {
		for i := range int(rec.NumRows()) {
			row := fmt.Sprint(rec.Column(0).ValueStr(i), " ", rec.Column(1).ValueStr(i), " ", rec.Column(2).ValueStr(i))
			kept = append(kept, strings.ReplaceAll(row, array.NullValueStr, "-"))
		}
	}
	if int(n) != len(kept) {
		t.Errorf("Compact counts %d rows, and has kept %q", n, kept)
	}
	return kept
}

func TestLastChanges(t *testing.T) {
	for _, c := range []struct{ name, rows, want string }{
		{"a new key stays an insert", "a 1 insert, a 2 update, a 3 update", "a 3 insert"},
		{"an old key stays an update", "a 1 update, b 1 insert, a 2 update", "b 1 insert, a 2 update"},
		{"a replaced row is an update", "a 1 delete, a 2 insert", "a 2 update"},
		{"a delete is kept", "a 1 insert, a 1 delete", "a 1 delete"},
		{"rows without a kind", "a 1 -, a 2 -", "a 2 -"},
		{"a truncate", "a 1 update, - - truncate, b 1 insert, - - truncate, a 2 insert", "- - truncate, a 2 insert"},
		{"null keys", "- 1 insert, - 2 insert", "- 1 insert, - 2 insert"},
	} {
		if got := strings.Join(compacted(t, []string{"k"}, 2, strings.Split(c.rows, ", ")), ", "); got != c.want {
			t.Errorf("%s: kept %q, want %q", c.name, got, c.want)
		}
	}
	if rows := []string{"a 1 insert", "a 1 insert", "a 1 delete"}; !slices.Equal(compacted(t, nil, 2, rows), rows) {
		t.Error("rows of a sink without a key were dropped")
	}
}

// A sink that stores its keys as text needs the delete of the old spelling.
func TestSpellingsOfAKey(t *testing.T) {
	keys := array.NewStringBuilder(memory.DefaultAllocator)
	keys.AppendValues([]string{"1", "1.0", "1"}, nil)
	column := array.NewExtensionArrayWithStorage(types.JSON.(arrow.ExtensionType), keys.NewArray())
	schema := arrow.NewSchema([]arrow.Field{{Name: "k", Type: types.JSON}}, nil)
	rec := array.NewRecordBatch(schema, []arrow.Array{column}, 3)
	if _, rows, err := Compact([]arrow.RecordBatch{rec}, []string{"k"}); rows != 2 || err != nil {
		t.Errorf("kept %d rows (%v), want one for each spelling", rows, err)
	}
}

// Random changes leave a table in the same state with and without the filter.
func TestSameEffect(t *testing.T) {
	apply := func(rows []string) map[string]string {
		table := map[string]string{"0": "old", "1": "old"}
		for _, row := range rows {
			switch cells := strings.Fields(row); cells[2] {
			case connectors.OpTruncate:
				clear(table)
			case connectors.OpDelete:
				delete(table, cells[0])
			default:
				table[cells[0]] = cells[1]
			}
		}
		return table
	}
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		var rows []string
		for i := range 1 + r.IntN(40) {
			row := fmt.Sprint(r.IntN(5), " ", i, " ", []string{"insert", "update", "delete", "-"}[r.IntN(4)])
			if r.IntN(30) == 0 {
				row = "- - truncate"
			}
			rows = append(rows, row)
		}
		kept := compacted(t, []string{"k"}, 1+r.IntN(8), rows)
		if len(kept) > 6 || !maps.Equal(apply(kept), apply(rows)) {
			t.Fatalf("seed %d: kept %q of %q", seed, kept, rows)
		}
	}
}

func TestSmallSections(t *testing.T) {
	run := func(n int, s *pb.Section) []*pb.Section { return slices.Repeat([]*pb.Section{s}, n) }
	tiny, medium, large := &pb.Section{Length: 500}, &pb.Section{Length: 300 << 10}, &pb.Section{Length: 1 << 20}
	for _, c := range []struct {
		name         string
		sections     []*pb.Section
		first, count int
	}{
		{"few", run(31, tiny), 0, 0},
		{"enough", run(32, tiny), 0, 32},
		{"too many for one checkpoint", run(1000, tiny), 0, mostSections},
		{"enough bytes", run(32, medium), 0, 7},
		{"large", run(100, large), 0, 0},
		{"between large ones", slices.Concat(run(5, tiny), run(1, large), run(40, tiny), run(1, large)), 6, 40},
		{"two parts", slices.Concat(run(20, tiny), run(1, &pb.Section{StartsPart: true}), run(20, tiny)), 0, 0},
	} {
		if first, count := SmallSections(c.sections); first != c.first || count != c.count {
			t.Errorf("%s: %d sections from %d, want %d from %d", c.name, count, first, c.count, c.first)
		}
	}
}

func TestWindow(t *testing.T) {
	cases := map[int]*pb.Section{1: {Length: 1 << 30}, 3: {Length: 16 << 20}, 4: {Rows: 1 << 18}, 9: {Rows: 1}}
	for want, s := range cases {
		if got := Window(slices.Repeat([]*pb.Section{s}, 9)); got != want {
			t.Errorf("a window has %d sections like %v, want %d", got, s, want)
		}
	}
}
