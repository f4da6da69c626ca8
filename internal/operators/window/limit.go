package window

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/plan"
)

// maxBest is the largest number of results for which it is worth comparing each one with them.
const maxBest = 64

// LimitOf returns the limit that a top-N by key sets to the results of a window, or nil if there is none.
func LimitOf(window *operator.Node, key []string, top *plan.TopSpec) *operator.Limit {
	w := window.Spec.Window
	if window.Spec.Kind != plan.KindWindow || w.Lateness > 0 || len(top.By) == 0 || top.N > maxBest || top.Within > 0 {
		return nil
	}
	for _, c := range key {
		if !slices.Contains(window.Out.TimeKeys, c) { // results of one window may have different keys
			return nil
		}
	}
	by := top.By[0]
	aggs, err := aggfunc.NewList(w.Aggs, window.In[0].Columns, aggfunc.InWindows)
	if err != nil {
		return nil
	}
	for i, a := range w.Aggs {
		if _, ok := aggs.All[i].(aggfunc.Comparable); ok && a.Name == by.Column {
			return &operator.Limit{top.N, by.Column, by.Descending}
		}
	}
	return nil
}

// windowBest decides which results of a window can be among the best ones.
type windowBest struct {
	limit *operator.Limit
	agg   aggfunc.Comparable
	at    int       // of its accumulators
	end   base.Time // of the current window
	leads []int64   // of the best results so far, the best one first; see Order
	all   []int64   // scratch of keep: the leads of all results
}

func newWindowBest(limit *operator.Limit, aggs *aggfunc.List) *windowBest {
	i := slices.IndexFunc(aggs.Specs, func(a plan.Agg) bool { return a.Name == limit.By })
	return &windowBest{limit: limit, agg: aggs.All[i].(aggfunc.Comparable), at: aggs.At[i]}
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
func leadsOf(a aggfunc.Comparable, acc []objstate.Column, slots []uint32, descending bool, dst []int64) []int64 {
	dst = slices.Grow(dst[:0], len(slots))[:len(slots)]
	if _, ok := a.(*aggfunc.CountAgg); ok { // the most common case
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
		dst[k] = rowstore.AbbreviatedKey(a.Result(acc, s), descending)
	}
	return dst
}
