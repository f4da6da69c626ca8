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

// maxLimit is the largest N worth pushing down, given that topFilter uses insertion sort.
const maxLimit = 64

// LimitOf returns the limit that a downstream top-N, partitioned by key, can push into a window
// operator. It returns nil if pushdown does not apply.
func LimitOf(window *operator.Node, key []string, top *plan.TopSpec) *operator.Limit {
	w := window.Spec.Window
	if window.Spec.Kind != plan.KindWindow || w.Lateness > 0 || len(top.By) == 0 || top.N > maxLimit || top.Within > 0 {
		return nil
	}
	for _, c := range key {
		if !slices.Contains(window.Out.TimeKeys, c) { // one window could span several top-N partitions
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

// topFilter discards results that cannot be in the top N of their window.
type topFilter struct {
	limit *operator.Limit
	agg   aggfunc.Comparable
	at    int       // of its accumulators
	end   base.Time // identifies the current window
	top   []int64   // the N smallest sort keys so far, ascending
	all   []int64   // scratch: the sort key of each slot
}

func newTopFilter(limit *operator.Limit, aggs *aggfunc.List) *topFilter {
	i := slices.IndexFunc(aggs.Specs, func(a plan.Agg) bool { return a.Name == limit.By })
	return &topFilter{limit: limit, agg: aggs.All[i].(aggfunc.Comparable), at: aggs.At[i]}
}

// keep filters slots in place. Ties all pass, because the downstream top-N may break them by other
// columns.
func (b *topFilter) keep(end base.Time, cols []objstate.Column, slots []uint32) []uint32 {
	if end != b.end {
		b.end, b.top = end, b.top[:0]
	}
	b.all = leadsOf(b.agg, cols[b.at:], slots, b.limit.Descending, b.all)
	for _, key := range b.all {
		if n := len(b.top); n == b.limit.N {
			if key >= b.top[n-1] {
				continue
			}
			b.top = b.top[:n-1]
		}
		at, _ := slices.BinarySearch(b.top, key)
		b.top = slices.Insert(b.top, at, key)
	}
	if len(b.top) < b.limit.N {
		return slots
	}
	n, worst := 0, b.top[b.limit.N-1]
	for k, key := range b.all {
		if key <= worst {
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
