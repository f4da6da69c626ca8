package operator

import (
	"cmp"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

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

// ColumnsAt returns the indexes of columns.
func ColumnsAt(schema *arrow.Schema, names []string) (out []int) {
	for _, name := range names {
		out = append(out, schema.FieldIndices(name)[0])
	}
	return out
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
