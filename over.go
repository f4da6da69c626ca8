package sabot

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/plan"
)

// Frame is the window frame of [Keyed.Over]: the current row and some of the preceding rows.
type Frame struct {
	spec  plan.OverSpec
	empty bool // the limit was not positive, which is an error
}

// RowsBefore is the frame ROWS n PRECEDING in SQL. n must be positive.
func RowsBefore(n int) Frame { return Frame{plan.OverSpec{Rows: n}, n <= 0} }

// TimeBefore is the frame RANGE d PRECEDING over event time. It includes all rows with the same
// event time as the current row. d must be positive.
func TimeBefore(d time.Duration) Frame { return Frame{plan.OverSpec{Range: d}, d <= 0} }

// AllBefore is the frame UNBOUNDED PRECEDING in SQL.
func AllBefore() Frame { return Frame{} }

// By sets the sort order, which defaults to event time. Ties are broken by event time, and then by
// all columns that the job reads.
func (f Frame) By(columns ...Order) Frame {
	f.spec.By = slices.Clone(f.spec.By)
	for _, o := range columns {
		f.spec.By = append(f.spec.By, plan.Order(o))
	}
	return f
}

// Over appends aggregates over a frame of rows with the same key, like OVER (PARTITION BY ...) in
// SQL. The name identifies the operator's state.
//
//	sold.KeyBy("seller").Over("mean", sabot.RowsBefore(10), sabot.Avg("price"))
//
// The output is a changelog, because an out-of-order row changes the frames of later rows; see
// [Stream.Changes] and [Stream.Final]. A sum that overflows is null.
func (k *Keyed) Over(name string, f Frame, aggs ...Agg) *Stream {
	out, n := k.stream.then(plan.KindOver, name, nil)
	f.spec.Aggs = out.job.aggregates(n, name, aggs)
	if f.empty { // in the plan, 0 means unbounded
		out.job.problem(n.At, "the frame of %q has no rows before the current one: RowsBefore and TimeBefore need a "+
			"positive limit, and AllBefore has none", name)
	}
	n.Over = &f.spec
	return out
}
