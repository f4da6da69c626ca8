package operator

import (
	"cmp"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/objstate"
)

// SignAt returns the sign of a row.
func SignAt(signs []int8, row int32) int64 {
	if signs == nil {
		return 1
	}
	return int64(signs[row])
}

// Integers returns a column's values as int64, and the column itself if it has nulls. A uint64
// keeps its bits, a date becomes days, and a bool 0 or 1.
func Integers(c arrow.Array) ([]int64, arrow.Array) {
	var null arrow.Array
	if c.NullN() > 0 {
		null = c
	}
	switch c := c.(type) {
	case *array.Int8:
		return widen(c.Int8Values()), null
	case *array.Int16:
		return widen(c.Int16Values()), null
	case *array.Int32:
		return widen(c.Int32Values()), null
	case *array.Uint8:
		return widen(c.Uint8Values()), null
	case *array.Uint16:
		return widen(c.Uint16Values()), null
	case *array.Uint32:
		return widen(c.Uint32Values()), null
	case *array.Date32:
		return widen(c.Date32Values()), null
	case *array.Boolean:
		v := make([]int64, c.Len())
		for i := range v {
			if c.Value(i) {
				v[i] = 1
			}
		}
		return v, null
	}
	return batch.Int64s(c), null // int64, uint64, timestamp
}

func widen[T int8 | int16 | int32 | uint8 | uint16 | uint32 | arrow.Date32](in []T) []int64 {
	v := make([]int64, len(in))
	for i, x := range in {
		v[i] = int64(x)
	}
	return v
}

// FloatsOf returns a column's values as float64, and the column itself if it has nulls.
func FloatsOf(c arrow.Array) ([]float64, arrow.Array) {
	var null arrow.Array
	if c.NullN() > 0 {
		null = c
	}
	if c, ok := c.(*array.Float64); ok {
		return c.Float64Values(), null
	}
	in := c.(*array.Float32).Float32Values()
	v := make([]float64, len(in))
	for i, x := range in {
		v[i] = float64(x)
	}
	return v, null
}

// ColumnsAt returns the indexes of columns.
func ColumnsAt(schema *arrow.Schema, names []string) (out []int) {
	for _, name := range names {
		out = append(out, schema.FieldIndices(name)[0])
	}
	return out
}

// DecimalsOf returns a column's values, and the column itself if it has nulls.
func DecimalsOf(c arrow.Array) ([]decimal.Num, arrow.Array) {
	var null arrow.Array
	if c.NullN() > 0 {
		null = c
	}
	return c.(*array.Decimal128).Values(), null
}

func DecimalAt(acc []objstate.Column, slot uint32) decimal.Num {
	return decimal128.New(acc[0].Ints[slot], uint64(acc[1].Ints[slot]))
}

func SetDecimal(acc []objstate.Column, slot uint32, v decimal.Num) {
	acc[0].Ints[slot], acc[1].Ints[slot] = v.HighBits(), int64(v.LowBits())
}

func CompareFloats(a, b float64) int {
	aNaN, bNaN := a != a, b != b
	switch {
	case aNaN && bNaN:
		return 0
	case aNaN:
		return 1
	case bNaN:
		return -1
	}
	return cmp.Compare(a, b)
}
