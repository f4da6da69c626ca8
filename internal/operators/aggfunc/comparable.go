package aggfunc

import (
	"math"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// Comparable is an aggregate whose results can be compared before they are built.
type Comparable interface {
	Aggregate
	// Result returns the result of a slot.
	Result(acc []objstate.Column, slot uint32) rowstore.Value
}

func (a *CountAgg) Result(acc []objstate.Column, slot uint32) rowstore.Value {
	return rowstore.Value{Kind: rowstore.IntValue, I: acc[0].Ints[slot]}
}

func (a *intSum) Result(acc []objstate.Column, slot uint32) rowstore.Value {
	sum, n := acc[0].Ints[slot], acc[1].Ints[slot]
	switch {
	case n == 0:
		return rowstore.Value{}
	case a.mean:
		return rowstore.Value{Kind: rowstore.FloatValue, F: float64(sum) / float64(n)}
	}
	return rowstore.Value{Kind: rowstore.IntValue, I: sum}
}

func (a *intExtreme) Result(acc []objstate.Column, slot uint32) rowstore.Value {
	switch {
	case !acc[0].Valid[slot]:
		return rowstore.Value{}
	case a.typ.ID() == arrow.UINT64:
		return rowstore.Value{Kind: rowstore.IntValue, I: acc[0].Ints[slot] ^ math.MinInt64}
	}
	return rowstore.Value{Kind: rowstore.IntValue, I: acc[0].Ints[slot]}
}

func (a *floatExtreme) Result(acc []objstate.Column, slot uint32) rowstore.Value {
	if !acc[0].Valid[slot] {
		return rowstore.Value{}
	}
	return rowstore.Value{Kind: rowstore.FloatValue, F: acc[0].Floats[slot]}
}
