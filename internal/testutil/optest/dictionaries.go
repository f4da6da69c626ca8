package optest

import (
	"math/rand/v2"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// WithDictionaries dictionary-encodes the string columns of b with probability 1/2, if f allows it.
func WithDictionaries(r *rand.Rand, f operator.Features, b *batch.Batch) *batch.Batch {
	if !f.Has(operator.ConsumesDictionaries) || b.N == 0 || r.IntN(2) == 0 {
		return b
	}
	cols := make([]arrow.Array, len(b.Cols))
	for i, c := range b.Cols {
		cols[i] = c
		if operator.IsBytes(c.DataType()) && c.NullN() == 0 {
			cols[i] = asDictionary(c)
		} else {
			c.Retain()
		}
	}
	return batch.Derive(b, batch.SchemaOf(b.Schema, cols), cols)
}

// asDictionary dictionary-encodes a column without nulls.
func asDictionary(c arrow.Array) arrow.Array {
	known, rows, indexes := map[string]int32{}, []int32(nil), make([]int32, c.Len())
	for i := range c.Len() {
		v := c.ValueStr(i)
		if _, ok := known[v]; !ok {
			known[v] = int32(len(rows))
			rows = append(rows, int32(i))
		}
		indexes[i] = known[v]
	}
	return DictionaryOf(batch.Take(c, rows), indexes)
}

// DictionaryOf builds a dictionary column. It takes ownership of values.
func DictionaryOf(values arrow.Array, indexes []int32) arrow.Array {
	defer values.Release()
	var valid *memory.Buffer
	nulls := 0
	if values.NullN() > 0 { // consumers expect nulls in the indices, not in the dictionary
		bits := make([]byte, (len(indexes)+7)/8)
		for k, i := range indexes {
			if values.IsNull(int(i)) {
				nulls++
			} else {
				bitutil.SetBit(bits, k)
			}
		}
		valid = memory.NewBufferBytes(bits)
	}
	typ := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: values.DataType()}
	d := array.NewDataWithDictionary(typ, len(indexes),
		[]*memory.Buffer{valid, memory.NewBufferBytes(arrow.GetBytes(indexes))}, nulls, 0, values.Data().(*array.Data))
	defer d.Release()
	return array.MakeFromData(d)
}
