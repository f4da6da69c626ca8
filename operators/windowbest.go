package operators

import (
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/plan"
)

// maxBest is the largest number of results for which it is worth comparing each one with them.
const maxBest = 64

// BestOf returns the limit that a top-N by key sets to the results of a window, or nil if there is none.
func BestOf(window *Node, key []string, top *plan.TopSpec) *Best {
	w := window.Spec.Window
	if window.Spec.Kind != plan.KindWindow || w.Lateness > 0 || len(top.By) == 0 || top.N > maxBest || top.Within > 0 {
		return nil
	}
	for _, c := range key {
		if !slices.Contains(window.Out.Dated, c) { // results of one window may have different keys
			return nil
		}
	}
	by := top.By[0]
	aggs, err := newAggregates(w.Aggs, window.In[0].Columns, inWindows)
	if err != nil {
		return nil
	}
	for i, a := range w.Aggs {
		if _, ok := aggs.all[i].(comparableAggregate); ok && a.Name == by.Column {
			return &Best{top.N, by.Column, by.Descending}
		}
	}
	return nil
}

// comparableAggregate is an aggregate whose results can be compared before they are built.
type comparableAggregate interface {
	aggregate
	// result returns the result of a slot.
	result(acc []objstate.Column, slot uint32) rowValue
}

func (a *countAgg) result(acc []objstate.Column, slot uint32) rowValue {
	return rowValue{kind: intValue, i: acc[0].Ints[slot]}
}

func (a *intSum) result(acc []objstate.Column, slot uint32) rowValue {
	sum, n := acc[0].Ints[slot], acc[1].Ints[slot]
	switch {
	case n == 0:
		return rowValue{}
	case a.mean:
		return rowValue{kind: floatValue, f: float64(sum) / float64(n)}
	}
	return rowValue{kind: intValue, i: sum}
}

func (a *intExtreme) result(acc []objstate.Column, slot uint32) rowValue {
	switch {
	case !acc[0].Valid[slot]:
		return rowValue{}
	case a.typ.ID() == arrow.UINT64:
		return rowValue{kind: intValue, i: acc[0].Ints[slot] ^ math.MinInt64}
	}
	return rowValue{kind: intValue, i: acc[0].Ints[slot]}
}

func (a *floatExtreme) result(acc []objstate.Column, slot uint32) rowValue {
	if !acc[0].Valid[slot] {
		return rowValue{}
	}
	return rowValue{kind: floatValue, f: acc[0].Floats[slot]}
}

// windowBest decides which results of a window can be among the best ones.
type windowBest struct {
	limit *Best
	agg   comparableAggregate
	at    int       // of its accumulators
	end   base.Time // of the current window
	leads []int64   // of the best results so far, the best one first; see rowOrder
	all   []int64   // scratch of keep: the leads of all results
}

func newWindowBest(limit *Best, aggs *aggregates) *windowBest {
	i := slices.IndexFunc(aggs.specs, func(a plan.Agg) bool { return a.Name == limit.By })
	return &windowBest{limit: limit, agg: aggs.all[i].(comparableAggregate), at: aggs.at[i]}
}

// keep returns those of the slots of a window whose results can be among the best ones, in the same memory. Results with
// the same lead all pass: the operator behind the window orders them by further columns.
func (b *windowBest) keep(end base.Time, cols []objstate.Column, slots []uint32) []uint32 {
	if end != b.end {
		b.end, b.leads = end, b.leads[:0]
	}
	b.all = leadsOf(b.agg, cols[b.at:], slots, b.limit.Descending, b.all)
	for _, lead := range b.all {
		if n := len(b.leads); n == b.limit.N {
			if lead >= b.leads[n-1] {
				continue
			}
			b.leads = b.leads[:n-1]
		}
		at, _ := slices.BinarySearch(b.leads, lead)
		b.leads = slices.Insert(b.leads, at, lead)
	}
	if len(b.leads) < b.limit.N {
		return slots
	}
	n, worst := 0, b.leads[b.limit.N-1]
	for k, lead := range b.all {
		if lead <= worst {
			slots[n] = slots[k]
			n++
		}
	}
	return slots[:n]
}

// leadsOf returns the leads of the results of slots, in the memory of dst.
func leadsOf(a comparableAggregate, acc []objstate.Column, slots []uint32, descending bool, dst []int64) []int64 {
	dst = slices.Grow(dst[:0], len(slots))[:len(slots)]
	if _, ok := a.(*countAgg); ok { // the most common case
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
		dst[k] = leadOf(a.result(acc, s), descending)
	}
	return dst
}
