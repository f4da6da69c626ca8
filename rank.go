package sabot

import (
	"time"

	"github.com/sabot-stream/sabot/internal/plan"
)

// TopOption configures [Keyed.Top]. It is an [Order], [Latest], [Rank], [Ties] or [DenseTies].
type TopOption interface{ top(*plan.TopSpec) }

// Order is a sort key. As in Postgres, nulls sort last in ascending and first in descending order.
type Order plan.Order

func (o Order) top(s *plan.TopSpec) { s.By = append(s.By, plan.Order(o)) }

// Asc sorts by a column in ascending order.
func Asc(column string) Order { return Order{Column: column} }

// Desc sorts by a column in descending order.
func Desc(column string) Order { return Order{Column: column, Descending: true, NullsFirst: true} }

// WithNullsFirst sorts nulls before all values.
func (o Order) WithNullsFirst() Order {
	o.NullsFirst = true
	return o
}

// WithNullsLast sorts nulls after all values.
func (o Order) WithNullsLast() Order {
	o.NullsFirst = false
	return o
}

type topOption func(*plan.TopSpec)

func (o topOption) top(s *plan.TopSpec) { o(s) }

// Latest breaks ties in favor of the later event time. By default, the earlier row wins.
func Latest() TopOption { return topOption(func(s *plan.TopSpec) { s.Latest = true }) }

// Rank adds an int64 column with each row's 1-based rank. With [Ties], tied rows share a rank.
func Rank(column string) TopOption { return topOption(func(s *plan.TopSpec) { s.Rank = column }) }

// Ties also keeps the rows that tie with the nth row, like WITH TIES in SQL.
func Ties() TopOption { return topOption(func(s *plan.TopSpec) { s.Ties = true }) }

// DenseTies keeps all rows with the first n distinct sort values, like a filter on dense_rank in SQL. Their
// [Rank] has no gaps.
func DenseTies() TopOption { return topOption(func(s *plan.TopSpec) { s.Ties, s.Dense = true, true }) }

// Top keeps the first n rows per key in a sort order. The name identifies the operator's state.
//
//	best := sales.KeyBy("category").Top("best", 3, sabot.Desc("amount"), sabot.Rank("place"))
//
// Without sort columns, or if the last is the event time, rows with equal times are ordered as in
// [Keyed.KeepLast]. Other ties are broken by event time and then by all columns that the job reads.
//
// The output is a changelog; see [Stream.Changes] and [Stream.Final]. If the key includes a
// window's end, the output is instead append-only, and is emitted when the watermark passes the
// window:
//
//	hourly.KeyBy("category", "window_end").Top("best", 3, sabot.Desc("amount"))
func (k *Keyed) Top(name string, n int, options ...TopOption) *Stream {
	out, node := k.input().then(plan.KindTop, name, nil)
	node.Top, node.Notes.NeedsArrival = &plan.TopSpec{N: n}, true
	for _, o := range options {
		o.top(node.Top)
	}
	out.job().requireName(node, "Top")
	if node.Top.Ties && node.Top.By == nil {
		out.job().problem(node.At, "Ties of %q needs a sort column, such as Desc(\"amount\")", name)
	}
	if n < 1 {
		out.job().problem(node.At, "Top of %q has a limit of %d rows, but needs at least 1", name, n)
	}
	return out
}

// KeepFirst deduplicates by key. It emits each key's earliest row once the watermark has passed it.
// The name identifies the operator's state.
//
// Among rows with equal event times, the first in the input wins; see [Keyed.KeepLast].
//
// If within is positive, a key expires that long after its emitted row, and its next row is emitted
// again. Without event time, the first row to arrive wins, and within must be 0.
func (k *Keyed) KeepFirst(name string, within time.Duration) *Stream {
	out, node := k.input().then(plan.KindTop, name, nil)
	node.Top = &plan.TopSpec{N: 1, Within: out.job().nonNegative(node, "the time limit", within)}
	out.job().requireName(node, "KeepFirst")
	return out
}

// KeepLast keeps each key's latest row, and requires event time. The output is a changelog; see
// [Stream.Changes] and [Stream.Final]. The name identifies the operator's state.
//
// Among rows with equal event times, the last in its split wins. Between splits, the one that was
// discovered later wins. Rows keep these positions through lookups, as-of joins, joins with
// [CurrentRows] and append-only [Keyed.Over]. The rows of a process function with [InTimeOrder] are
// in the order of their emission. Changelogs, and the results of other stateful operators, have no
// positions, and compare by value.
//
// If within is positive, a row that follows the previous row by more than within does not replace
// it: both stay in the result.
func (k *Keyed) KeepLast(name string, within time.Duration) *Stream {
	out, node := k.input().then(plan.KindTop, name, nil)
	node.Top = &plan.TopSpec{N: 1, Latest: true, Within: out.job().nonNegative(node, "the time limit", within)}
	node.Notes.NeedsArrival = true
	out.job().requireName(node, "KeepLast")
	return out
}
