package aggfunc

import (
	"math"
	"slices"

	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// sortable is an aggregate whose results can be ranked without building an output column, as limit
// pushdown requires.
type sortable interface {
	aggregate
	result(acc []objstate.Column, slot uint32) rowstore.Value
}

func (g *List) index(name string) int {
	return slices.IndexFunc(g.specs, func(a plan.Agg) bool { return a.Name == name })
}

// Sortable reports whether name is an aggregate that SortKeys supports.
func (g *List) Sortable(name string) bool {
	k := g.index(name)
	return k >= 0 && !g.specs[k].NullIfPartial && implement[sortable](g.aggs[k])
}

// SortKeys returns a normalized key for the named aggregate's result in each slot. Smaller keys
// sort first, and nulls last. It reuses dst.
func (g *List) SortKeys(name string, descending, nullsFirst bool, cols []objstate.Column, slots []uint32,
	dst []int64) []int64 {
	i := g.index(name)
	a, acc := g.aggs[i].(sortable), g.acc(i, cols)
	dst = slices.Grow(dst[:0], len(slots))[:len(slots)]
	if _, ok := a.(*count); ok { // fast path without interface calls
		n, flip := acc[0].Ints, int64(0)
		if descending {
			flip = -1
		}
		for k, s := range slots {
			dst[k] = n[s] ^ flip
		}
		return dst
	}
	for k, s := range slots {
		dst[k] = rowstore.AbbreviatedKey(a.result(acc, s), descending, nullsFirst)
	}
	return dst
}

func (a *count) result(acc []objstate.Column, slot uint32) rowstore.Value {
	return rowstore.Value{Kind: rowstore.IntValue, I: acc[0].Ints[slot]}
}

func (a *intSum) result(acc []objstate.Column, slot uint32) rowstore.Value {
	sum, n := acc[0].Ints[slot], acc[1].Ints[slot]
	switch {
	case n == 0:
		return rowstore.Value{}
	case a.mean:
		return rowstore.Value{Kind: rowstore.FloatValue, F: float64(sum) / float64(n)}
	}
	return rowstore.Value{Kind: rowstore.IntValue, I: sum}
}

func (a *intExtreme) result(acc []objstate.Column, slot uint32) rowstore.Value {
	switch {
	case !acc[0].Valid[slot]:
		return rowstore.Value{}
	case a.unsigned:
		return rowstore.Value{Kind: rowstore.IntValue, I: acc[0].Ints[slot] ^ math.MinInt64}
	}
	return rowstore.Value{Kind: rowstore.IntValue, I: acc[0].Ints[slot]}
}

func (a *floatExtreme) result(acc []objstate.Column, slot uint32) rowstore.Value {
	if !acc[0].Valid[slot] {
		return rowstore.Value{}
	}
	return rowstore.Value{Kind: rowstore.FloatValue, F: acc[0].Floats[slot]}
}
