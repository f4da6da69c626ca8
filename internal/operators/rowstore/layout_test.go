package rowstore

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

func randomColumns(fields []arrow.Field, rows int) []arrow.Array {
	r, b := rand.New(rand.NewPCG(3, 4)), batch.NewBuilder(arrow.NewSchema(fields, nil))
	for range rows {
		for c, f := range fields {
			appendAny(b, c, f, r)
		}
	}
	return b.Build()
}

// TestLayouts checks that both layouts return and compare rows like the batch that they came from.
func TestLayouts(t *testing.T) {
	schemas := [][]arrow.Field{anyTypes()}
	for _, f := range anyTypes() { // narrow rows are often equal
		schemas = append(schemas, []arrow.Field{f, f})
	}
	for _, fields := range schemas {
		t.Run("columnar "+fields[0].Name, func(t *testing.T) { testLayout(t, NewColumnar(fields, 1)) })
		t.Run("packed "+fields[0].Name, func(t *testing.T) { testLayout(t, NewPacked(fields, 1)) })
	}
}

func testLayout(t *testing.T, s *Rows) {
	const n = chunkRows + 10
	cols := randomColumns(s.Fields, n)
	table := NewBuffer(s.Spec("rows", operator.TimeColumn).Columns())
	table.Extend(n)
	rows, slots := make([]int32, n), make([]uint32, n)
	for i := range rows {
		rows[i], slots[i] = int32(i), uint32(n-1-i)
	}
	s.Bind(cols)
	s.Put(table.Cols, rows, slots)

	schema, padded := arrow.NewSchema(s.Fields, nil), append(slots, objstate.NoSlot)
	bulk, single := batch.NewBuilder(schema), batch.NewBuilder(schema)
	s.AppendTo(bulk, 0, table.Cols, padded)
	for _, slot := range padded {
		s.AppendRow(single, 0, table.Cols, slot)
	}
	var projected []arrow.Array
	for c := range cols {
		projected = append(projected, s.TakeFields([]int{c, 0, c}, table.Cols, padded)[2])
	}
	for method, got := range map[string][]arrow.Array{
		"AppendTo": bulk.Build(), "AppendRow": single.Build(),
		"Take": s.Take(table.Cols, padded), "TakeFields": projected,
	} {
		for c, want := range cols {
			if !array.SliceEqual(got[c], 0, n, want, 0, n) || got[c].NullN() != want.NullN()+1 {
				t.Errorf("%s, column %d: got %v, want %v and a null", method, c, got[c], want)
			}
		}
	}

	order, hashes := NewOrder(nil, s, -1, false), s.Hashes(rows, nil)
	order.Bind(&batch.Batch{}, rows)
	for _, i := range rows[:30] {
		for _, j := range rows[:30] {
			equal := !slices.ContainsFunc(cols, func(c arrow.Array) bool {
				return !array.SliceEqual(c, int64(i), int64(i)+1, c, int64(j), int64(j)+1)
			})
			stored := Ref{Cols: table.Cols, At: slots[i]}
			d, key := order.Compare(stored, Ref{At: uint32(j)}), order.AbbreviatedKey(stored)
			got := []bool{s.Equal(i, j), s.Same(table.Cols, slots[i], j), hashes[i] == hashes[j], d == 0,
				SameRow(table.Cols, slots[i], table.Cols, slots[j], 1)}
			if slices.Contains(got, !equal) {
				t.Fatalf("rows %d and %d: comparisons give %v, want all %v", i, j, got, equal)
			}
			if key != order.AbbreviatedKeys[i] || (key < order.AbbreviatedKeys[j] && d >= 0) {
				t.Fatalf("rows %d and %d: abbreviated keys contradict the order", i, j)
			}
		}
	}
}

// Row hashes are part of stored keys, so a change would break retractions after an upgrade.
func TestHashesAreStable(t *testing.T) {
	var fields []arrow.Field
	for _, typ := range []arrow.DataType{
		arrow.Null, types.Boolean, arrow.PrimitiveTypes.Int8, arrow.PrimitiveTypes.Uint16, types.TimestampTZ,
		arrow.PrimitiveTypes.Float32, arrow.BinaryTypes.String, &arrow.Decimal128Type{Precision: 30},
	} {
		fields = append(fields, arrow.Field{Type: typ, Nullable: true})
	}
	s, got := NewColumnar(fields, 0), uint64(0)
	s.Bind(randomColumns(fields, 50))
	for row := range int32(50) {
		got += s.Hashes([]int32{row}, nil)[0]
	}
	if want := uint64(0x5dcd3060d6cd1cc); got != want {
		t.Errorf("sum of hashes is %#x, want %#x", got, want)
	}
}
