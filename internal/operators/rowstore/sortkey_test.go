package rowstore

import (
	"bytes"
	"encoding/hex"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// Sort keys must order rows of every type as Order does, whether the rows are in a batch or stored.
func TestSortKeysFollowOrder(t *testing.T) {
	const n = 24
	r := rand.New(rand.NewPCG(1, 2))
	for _, f := range anyTypes() {
		fields := []arrow.Field{f, {Name: "other", Type: f.Type, Nullable: f.Nullable}}
		schema := arrow.NewSchema(fields, nil)
		builder := batch.NewBuilder(schema)
		for range n {
			appendSample(builder, 0, f, r)
			appendSample(builder, 1, f, r)
		}
		b := batch.New(schema, builder.Build(), n, nil)
		rows := NewPacked(fields, 1)
		table := NewBuffer(rows.Spec("rows", operator.TimeColumn).Columns())
		table.Extend(n)
		rows.Bind(b.Cols)
		for i := range uint32(n) {
			b.Times = append(b.Times, r.Int64N(2)-1)
			table.Cols[0].Ints[i] = b.Times[i]
			rows.PutRow(table.Cols, int32(i), i)
		}
		for flags := range 4 {
			by := plan.Order{Column: f.Name, Descending: flags&1 != 0, NullsFirst: flags&2 != 0}
			checkSortKeys(t, NewOrder([]plan.Order{by}, rows, 0, flags == 1), by, b, table)
		}
		b.Release()
	}
}

func checkSortKeys(t *testing.T, o *Order, by plan.Order, b *batch.Batch, table *Buffer) {
	var keys rowkey.Column
	o.EncodeKeys(b, operator.Iota(b.N), &keys)
	for i := range b.N {
		x := Ref{table.Cols, uint32(i)}
		if stored := o.AppendKey(nil, x); !bytes.Equal(stored, keys.At(i)) {
			t.Fatalf("%+v: row %d has the key %x in the batch and %x in the table", by, i, keys.At(i), stored)
		}
		field := AppendSortKey(nil, o.Rows.Fields[0].Type, o.Rows.Value(x, 0), by.Descending, by.NullsFirst)
		if !bytes.HasPrefix(keys.At(i), field) {
			t.Fatalf("%+v: the key %x does not begin with its first field %x", by, keys.At(i), field)
		}
		for j := range b.N {
			y := Ref{table.Cols, uint32(j)}
			whole, want := bytes.Compare(keys.At(i), keys.At(j)), o.Compare(x, y)
			peers := bytes.Compare(field, o.AppendKeyBy(nil, y))
			if whole != want || peers != o.CompareBy(x, y) || (want != 0 && bytes.HasPrefix(keys.At(i), keys.At(j))) {
				t.Fatalf("%+v: the rows with the keys %x and %x compare as %d", by, keys.At(i), keys.At(j), want)
			}
		}
	}
}

// appendSample appends a null, or one of the samples of a type.
func appendSample(b *batch.Builder, col int, f arrow.Field, r *rand.Rand) {
	if f.Type.ID() == arrow.NULL || (f.Nullable && r.IntN(5) == 0) {
		b.AppendNull(col)
		return
	}
	samples := types.Describe(f.Type).Samples
	v, _ := types.Parse(f.Type, samples[r.IntN(len(samples))])
	b.Append(col, v)
}

func TestSortKeysOfIntegers(t *testing.T) {
	var last []byte
	ascending := []int64{math.MinInt64, -1<<56 - 1, -1 << 56, -257, -256, -2, -1, 0, 1, 255, 256, 1 << 56, math.MaxInt64}
	for _, v := range ascending {
		key := appendInt(nil, v)
		if bytes.Compare(last, key) >= 0 {
			t.Errorf("%d has the key %x, which does not follow %x", v, key, last)
		}
		last = key
	}
}

// Sort keys are stored, so their bytes must not change.
func TestSortKeyFormat(t *testing.T) {
	for _, c := range []struct {
		typ                   arrow.DataType
		value                 types.Value
		ascending, descending string
	}{
		{types.Int64, types.Value{}, "80", "7f"},
		{types.Int64, types.Value{Int: 300}, "82012c", "7dfed3"},
		{arrow.PrimitiveTypes.Uint64, types.Value{Int: -1}, "887fffffffffffffff", "778000000000000000"},
		{types.Float64, types.Value{Float: 2}, "01c000000000000000", "fe3fffffffffffffff"},
		{types.DeclaredNumeric(9, 2), types.Value{Decimal: decimal128.FromI64(5)}, "808105", "7f7efa"},
		{types.String, types.Value{Bytes: "a\x00"}, "016100ff0001", "fe9eff00fffe"},
	} {
		key := func(descending bool) string {
			return hex.EncodeToString(AppendSortKey(nil, c.typ, ValueOf(c.typ, c.value), descending, false))
		}
		if key(false) != c.ascending || key(true) != c.descending {
			t.Errorf("%s: got %s and %s, want %s and %s", c.typ, key(false), key(true), c.ascending, c.descending)
		}
	}
}
