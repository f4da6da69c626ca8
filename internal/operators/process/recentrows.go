package process

import (
	"sort"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
)

// recentRows is a batch that selects some rows by number, which wait for the watermark or are due.
type recentRows struct {
	*batch.Batch
	timeSpan
}

// timeSpan is the earliest and the latest event time of some rows.
type timeSpan struct {
	first, last base.Time
	sorted      bool // the rows are in order of time
}

// spanOf returns the span of the given rows. That of no rows ends before it begins.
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

// divide returns the rows before a time and the others. Either has no batch if there are none. It consumes r.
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

// split returns the numbers of the rows before a time, and of the others. Files are mostly in order of time, so that a
// search finds where the others begin.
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

// subset selects some of the rows. It consumes a reference of the batch.
func (r recentRows) subset(rows []int32) recentRows {
	x := timeSpan{sorted: true}
	if r.sorted {
		x.first, x.last = base.Time(r.Times[rows[0]]), base.Time(r.Times[rows[len(rows)-1]])
	} else {
		x = spanOf(r.Times, rows)
	}
	return recentRows{batch.Select(r.Batch, rows), x}
}
