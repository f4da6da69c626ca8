package operator

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/decimal"
)

// Numbers is a column of numbers of any type, as floats.
type Numbers struct {
	Col   int
	Typ   arrow.DataType
	V     []float64   // by row of the batch
	Null  arrow.Array // the column, or nil if it has no nulls
	scrap []float64
}

func (a *Numbers) Bind(b *batch.Batch) {
	c := b.Cols[a.Col]
	if t := a.Typ.ID(); t == arrow.FLOAT32 || t == arrow.FLOAT64 {
		a.V, a.Null = FloatsOf(c)
		return
	}
	a.scrap = a.scrap[:0]
	if t, ok := a.Typ.(*arrow.Decimal128Type); ok {
		v, null := DecimalsOf(c)
		for _, x := range v {
			a.scrap = append(a.scrap, decimal.Float(x, t.Scale))
		}
		a.V, a.Null = a.scrap, null
		return
	}
	v, null := Integers(c)
	for _, x := range v {
		if a.Typ.ID() == arrow.UINT64 {
			a.scrap = append(a.scrap, float64(uint64(x)))
		} else {
			a.scrap = append(a.scrap, float64(x))
		}
	}
	a.V, a.Null = a.scrap, null
}

func Iota(n int) []int32 {
	all := make([]int32, n)
	for i := range all {
		all[i] = int32(i)
	}
	return all
}
