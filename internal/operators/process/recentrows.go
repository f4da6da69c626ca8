package process

import (
	"sort"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
)

// recentRows is a batch in the in-memory part of the reorder buffer. Its selection is never nil.
type recentRows struct {
	*batch.Batch
	timeSpan
}

// timeSpan is the earliest and the latest event time of some rows.
type timeSpan struct {
	first, last base.Time
	sorted      bool // the rows are in order of time
}

// spanOf returns the span of the given rows. If there are no rows, first is greater than last.
func spanOf(times []int64, rows []int32) timeSpan {
	first, last, sorted := int64(base.EndOfTime), int64(base.NoTime), true
	for _, i := range rows {
		t := times[i]
		if t < last {
			sorted = false
		} else {
			last = t
		}
		first = min(first, t)
	}
	return timeSpan{base.Time(first), base.Time(last), sorted}
}

// divide splits r into the rows before t and the remaining rows. An empty part has a nil batch. It
// takes ownership of r.
func (r recentRows) divide(t base.Time) (early, late recentRows) {
	switch {
	case r.last < t:
		return r, late
	case r.first >= t:
		return early, r
	}
	before, after := r.split(t)
	r.Retain()
	return r.subset(before), r.subset(after)
}

// split partitions the selection at t. Sorted input is common, and needs only a binary search.
func (r recentRows) split(t base.Time) (before, after []int32) {
	if r.sorted {
		n := sort.Search(len(r.Sel), func(k int) bool { return base.Time(r.Times[r.Sel[k]]) >= t })
		return r.Sel[:n:n], r.Sel[n:]
	}
	for _, i := range r.Sel {
		if base.Time(r.Times[i]) < t {
			before = append(before, i)
		} else {
			after = append(after, i)
		}
	}
	return before, after
}

// subset selects the given rows. It takes ownership of one reference to the batch.
func (r recentRows) subset(rows []int32) recentRows {
	x := timeSpan{sorted: true}
	if r.sorted {
		x.first, x.last = base.Time(r.Times[rows[0]]), base.Time(r.Times[rows[len(rows)-1]])
	} else {
		x = spanOf(r.Times, rows)
	}
	return recentRows{batch.Select(r.Batch, rows), x}
}
