package operators

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/decimal"
)

// numbers is a column of numbers of any type, as floats.
type numbers struct {
	col   int
	typ   arrow.DataType
	v     []float64   // by row of the batch
	null  arrow.Array // the column, or nil if it has no nulls
	scrap []float64
}

func (a *numbers) bind(b *batch.Batch) {
	c := b.Cols[a.col]
	if t := a.typ.ID(); t == arrow.FLOAT32 || t == arrow.FLOAT64 {
		a.v, a.null = floatsOf(c)
		return
	}
	a.scrap = a.scrap[:0]
	if t, ok := a.typ.(*arrow.Decimal128Type); ok {
		v, null := decimalsOf(c)
		for _, x := range v {
			a.scrap = append(a.scrap, decimal.Float(x, t.Scale))
		}
		a.v, a.null = a.scrap, null
		return
	}
	v, null := integers(c)
	for _, x := range v {
		if a.typ.ID() == arrow.UINT64 {
			a.scrap = append(a.scrap, float64(uint64(x)))
		} else {
			a.scrap = append(a.scrap, float64(x))
		}
	}
	a.v, a.null = a.scrap, null
}

func numbersBelow(n int) []int32 {
	all := make([]int32, n)
	for i := range all {
		all[i] = int32(i)
	}
	return all
}
