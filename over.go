package sabot

import (
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/internal/plan"
)

// Frame is the order and the window frame of [Keyed.Over]. The zero value is [AllBefore].
type Frame struct {
	spec  plan.OverSpec
	empty bool // the limit was not positive, which is an error
}

// RowsBefore is the frame ROWS n PRECEDING in SQL. n must be positive.
func RowsBefore(n int) Frame { return Frame{plan.OverSpec{Rows: n}, n <= 0} }

// TimeBefore is the frame RANGE d PRECEDING. It includes all rows with the same time as the current
// row. d must be positive.
func TimeBefore(d time.Duration) Frame { return Frame{plan.OverSpec{Range: d}, d <= 0} }

// AllBefore is the frame ROWS UNBOUNDED PRECEDING in SQL.
func AllBefore() Frame { return Frame{} }

// RowsBetween is the frame ROWS BETWEEN start AND end in SQL. Offsets count rows.
func RowsBetween(start, end Bound) Frame {
	return Frame{spec: plan.OverSpec{Frame: &plan.Frame{Start: start, End: end}}}
}

// RangeBetween is the frame RANGE BETWEEN start AND end in SQL. Offsets measure the event time or
// the only sort column: durations for times and dates, and numbers for numbers.
func RangeBetween(start, end Bound) Frame {
	return Frame{spec: plan.OverSpec{Frame: &plan.Frame{Range: true, Start: start, End: end}}}
}

// Bound is one end of a frame, and is part of the frame.
type Bound = plan.FrameBound

// Unbounded is the first row of the key as a start, and its last row as an end.
func Unbounded() Bound { return Bound{Unbounded: true} }

// CurrentRow is the current row. In a range, it includes all rows that tie with it.
func CurrentRow() Bound { return Bound{} }

// Preceding is a bound before the current row.
func Preceding[T int | int64 | float64 | time.Duration](offset T) Bound { return Following(-offset) }

// Following is a bound after the current row.
func Following[T int | int64 | float64 | time.Duration](offset T) Bound {
	if d, ok := any(offset).(time.Duration); ok || offset == 0 {
		return Bound{Time: d}
	}
	return Bound{Number: fmt.Sprint(offset)}
}

// Exclusion selects rows that [Frame.Exclude] removes.
type Exclusion = plan.Exclusion

// The exclusions. Rows tie if the sort order does not tell them apart.
const (
	ExcludeCurrentRow = plan.ExcludeCurrentRow
	ExcludeGroup      = plan.ExcludeGroup // the current row, and all rows that tie with it
	ExcludeTies       = plan.ExcludeTies  // those rows, but not the current row
)

// Exclude removes rows from the frame, like EXCLUDE in SQL. If the frame has an unbounded start,
// the operator then keeps all rows forever.
func (f Frame) Exclude(rows Exclusion) Frame {
	frame := f.spec.WindowFrame()
	frame.Exclude = rows
	f.spec.Rows, f.spec.Range, f.spec.Frame = 0, 0, &frame
	return f
}

// By sets the sort order, which defaults to event time. If it ends with the event time, rows with
// equal times keep their order in the input, as in [Keyed.KeepLast], or the reverse if it descends.
// Other ties are broken by event time, and then by all columns that the job reads.
func (f Frame) By(columns ...Order) Frame {
	f.spec.By = slices.Clone(f.spec.By)
	for _, o := range columns {
		f.spec.By = append(f.spec.By, plan.Order(o))
	}
	return f
}

// Lookahead hides from each row the rows that are more than d later in event time. Without it, a
// row that needs later rows, as [Lead] does, waits for them until the input ends, and so do all
// windows downstream. It requires append-only output.
func (f Frame) Lookahead(d time.Duration) Frame {
	f.spec.Lookahead = d
	return f
}

// Changelog makes Over emit results at once and revise them, instead of waiting for the watermark.
// No row is late then, but all rows are kept forever.
func (f Frame) Changelog() Frame {
	f.spec.Changelog = true
	return f
}

// Over appends window functions and aggregates over the rows with the same key, like OVER
// (PARTITION BY ...) in SQL. The name identifies the operator's state.
//
//	sold.KeyBy("seller").Over("mean", sabot.RowsBefore(10), sabot.Avg("price"), sabot.Lag("price", 1))
//
// For append-only input in order of event time, the output is append-only: a row is emitted, with
// its event time, when the watermark has passed all rows that it depends on. Rows that arrive behind
// the watermark go to [Stream.Late]. For other inputs and orders, and for functions of all rows of a
// key, the output is a changelog; see [Stream.Changes] and [Stream.Final]. An operator that has
// committed a changelog keeps emitting one until it is renamed.
//
// A sum that overflows is null.
func (k *Keyed) Over(name string, f Frame, aggs ...Agg) *Stream {
	out, n := k.input().then(plan.KindOver, name, nil)
	list := out.job().aggregates(n, name, aggs)
	f.spec.Aggs, f.spec.Lookahead = list.Calls, out.job().nonNegative(n, "Lookahead", f.spec.Lookahead)
	if f.empty { // in the plan, 0 means unbounded
		out.job().problem(n.At, "the frame of %q has no rows before the current one: RowsBefore and TimeBefore need a "+
			"positive limit, and AllBefore has none", name)
	}
	n.Over, n.Notes.NeedsArrival = &f.spec, true
	return out.results(list)
}

// Lag returns the column's value n rows before the current row, or null if there is no such row;
// use the method Or for another default. Like Lead and the ranks, it ignores the frame.
func Lag(column string, n int) Agg { return Agg{Func: plan.LagFunc, Column: column, N: n} }

// Lead returns the column's value n rows after the current row. See [Lag] and [Frame.Lookahead].
func Lead(column string, n int) Agg { return Agg{Func: plan.LeadFunc, Column: column, N: n} }

// FirstValue returns the column's value in the first row of the frame, even if it is null.
func FirstValue(column string) Agg { return Agg{Func: plan.FirstValueFunc, Column: column} }

// LastValue returns the column's value in the last row of the frame, even if it is null.
func LastValue(column string) Agg { return Agg{Func: plan.LastValueFunc, Column: column} }

// NthValue returns the column's value in row n of the frame, counting from 1, or null.
func NthValue(column string, n int) Agg { return Agg{Func: plan.NthValueFunc, Column: column, N: n} }

// RowNumber numbers the rows of a key from 1, as int64.
func RowNumber() Agg { return Agg{Func: plan.RowNumberFunc} }

// RowRank is SQL's rank: the RowNumber of the first row that ties with the current row.
func RowRank() Agg { return Agg{Func: plan.RankFunc} }

// DenseRank is like RowRank, without gaps after ties.
func DenseRank() Agg { return Agg{Func: plan.DenseRankFunc} }

// PercentRank returns (rank - 1) / (rows - 1) as float64, or 0 for a single row.
func PercentRank() Agg { return Agg{Func: plan.PercentRankFunc} }

// CumeDist returns the fraction of a key's rows that precede the current row or tie with it.
func CumeDist() Agg { return Agg{Func: plan.CumeDistFunc} }

// Ntile divides the rows of a key evenly into n buckets, and returns the row's bucket, from 1.
func Ntile(n int) Agg { return Agg{Func: plan.NtileFunc, N: n} }
