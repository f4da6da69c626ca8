package window

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// maxLimit is the largest N worth pushing down, given that topFilter uses insertion sort.
const maxLimit = 64

// LimitOf returns the limit that a downstream top-N, partitioned by key, can push into a window
// operator. origins maps the columns of the top-N to those of the window. It returns nil if pushdown
// does not apply.
func LimitOf(window *operator.Node, key []string, top *plan.TopSpec, origins map[string]string) *operator.Limit {
	w := window.Spec.Window
	if window.Spec.Kind != plan.KindWindow || w.Lateness > 0 || w.Early || len(top.By) == 0 || top.N > maxLimit || top.Within > 0 {
		return nil
	}
	if top.Dense { // any number of results may share the first N values
		return nil
	}
	for _, c := range key {
		if !slices.Contains(window.Out.TimeKeys, origins[c]) { // one window could span several top-N partitions
			return nil
		}
	}
	by := top.By[0]
	by.Column = origins[by.Column]
	aggs, err := aggfunc.NewList(w.Aggs, window.In[0].Columns, aggfunc.InWindows)
	if err != nil || !aggs.Sortable(by.Column) {
		return nil
	}
	if aggs.MayFail() { // a result that overflows must be reported, and must not take the place of another
		return nil
	}
	return &operator.Limit{N: top.N, By: by.Column, Descending: by.Descending, NullsFirst: by.NullsFirst}
}

// topFilter discards results that cannot be in the top N of their window.
type topFilter struct {
	limit *operator.Limit
	aggs  *aggfunc.List
	end   base.Time // identifies the current window
	top   []int64   // the N smallest sort keys so far, ascending
	all   []int64   // scratch: the sort key of each slot
}

// keep filters slots in place. Ties all pass, because the downstream top-N may break them by other
// columns.
func (b *topFilter) keep(end base.Time, cols []objstate.Column, slots []uint32) []uint32 {
	if end != b.end {
		b.end, b.top = end, b.top[:0]
	}
	b.all = b.aggs.SortKeys(b.limit.By, b.limit.Descending, b.limit.NullsFirst, cols, slots, b.all)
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
