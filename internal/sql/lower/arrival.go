package lower

import (
	"errors"
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// stamp lowers an algebra.ArrivalOp. Rows that can change are stored with their time, for their
// retractions.
func (l *lowering) stamp(in Stream, n *algebra.Node) Stream {
	if !in.rowType().Changelog {
		return in.Then(plan.ArrivalSpec{Time: n.Position})
	}
	columns := n.Inputs[0].Columns()
	keys := slices.DeleteFunc(slices.Clone(columns), func(c string) bool {
		return types.CheckComparable(l.Columns.Type(c)) != nil
	})
	in = in.Select(append(algebra.Refs(columns), plan.Cast(nil, types.TimestampTZ).As(n.Position))...)
	return l.keyBy(in, keys).Then(named(l.name("proctime"), plan.DuringSpec{Stamp: n.Position}))
}

// withArrival adds a column that continues an order by arrival, if that order ends with a time.
// Operators break their ties by that column first. It returns "" if it adds none.
//
// Ties in event time are left to the values if the rows have lost their positions, so that the result
// does not depend on timing. Rows that can change have no position.
func (l *lowering) withArrival(in Stream, order []plan.Order) (_ Stream, position string) {
	if len(order) == 0 || in.err != nil || in.rowType().Changelog {
		return in, ""
	}
	last := order[len(order)-1]
	isEventTime := slices.Contains(in.rowType().Time, last.Column) && l.Builder.KeepsArrival(in.node)
	if !isEventTime && !endsWithProcTime(in, order) {
		return in, ""
	}
	position = l.Columns.New("arrival", types.Int64)
	return in.Then(plan.ArrivalSpec{Position: position, Reversed: last.Descending}), position
}

func endsWithProcTime(in Stream, order []plan.Order) bool {
	return len(order) > 0 && slices.Contains(in.rowType().ProcTime, order[len(order)-1].Column)
}

// keepsFirstArrival reports whether a top-N selects the row of each key that arrives first, which
// never changes.
func keepsFirstArrival(in Stream, n *algebra.Node) bool {
	if n.Limit != 1 || n.Position != "" || in.rowType().Changelog {
		return false
	}
	isKey := func(o plan.Order) bool { return slices.Contains(n.Keys, o.Column) } // as in DISTINCT ON
	order := slices.DeleteFunc(slices.Clone(n.Order), isKey)
	return len(order) == 1 && !order[0].Descending && endsWithProcTime(in, order)
}

// ordersByArrival reports whether the position from withArrival is one more sort column of n.
// Otherwise it only orders peers: rows with the same event time share a rank, and a range measures
// a single column.
func ordersByArrival(in Stream, n *algebra.Node) bool {
	if !endsWithProcTime(in, n.Order) {
		return n.Op == algebra.TopOp && !n.Ties && !n.Dense
	}
	isOffset := func(b plan.FrameBound) bool { return b != plan.FrameBound{} && !b.Unbounded }
	return !n.Frame.Range || (!isOffset(n.Frame.Start) && !isOffset(n.Frame.End))
}

// firstArrivalsWithLateness lowers a top-N that keeps the first arrival of each key, for windows with a lateness. The
// shuffle that delays the watermark would mix up the arrivals, so it must follow. Such a top-N drops no late row.
func (l *lowering) firstArrivalsWithLateness(n *algebra.Node, d demand) (_ Stream, ok bool) {
	if d.lateness == 0 {
		return Stream{}, false
	}
	prompt := demand{Timing: d.Timing}
	in := l.input(n, 0, prompt)
	_, closes := deadlineOf(in, n.Keys, d)
	if closes || !keepsFirstArrival(in, n) || l.Builder.IsShuffled(in.node) || !in.rowType().Timed {
		return in, false
	}
	return l.top(in, n, prompt).Then(plan.RetimeSpec{Delay: d.lateness}), true
}

// followsArrival reports whether an order is that of the arrival of append-only rows.
func followsArrival(in Stream, order []plan.Order) bool {
	return len(order) == 1 && !order[0].Descending && endsWithProcTime(in, order) && !in.rowType().Changelog
}

// streamsByArrival reports whether the window functions of n can emit each row once, in order of arrival.
func streamsByArrival(in Stream, n *algebra.Node, d demand) bool {
	hasOffset := func(b plan.FrameBound) bool { return b != plan.FrameBound{} && !b.Unbounded }
	measuresTime := n.Frame.Range && (hasOffset(n.Frame.Start) || hasOffset(n.Frame.End))
	return followsArrival(in, n.Order) && !measuresTime && !n.ReadsWholePartition() && (d.Final || !n.LooksAhead())
}

// withoutTieBreakers drops the sort columns after proctime() if the window functions of n then stream by arrival, which
// has no ties. IGNORE NULLS adds such a column.
func withoutTieBreakers(in Stream, n *algebra.Node, d demand) *algebra.Node {
	if len(n.Order) < 2 {
		return n
	}
	short := *n
	short.Order = n.Order[:1]
	if streamsByArrival(in, &short, d) && checkArrival(in, n.Keys, short.Order).err == nil {
		return &short
	}
	return n
}

// checkArrival refuses an order by arrival if rows with equal keys may have overtaken each other, because they have taken
// different lanes or have waited for the watermark.
func checkArrival(in Stream, keys []string, order []plan.Order) Stream {
	t := in.rowType()
	if t.Changelog || !endsWithProcTime(in, order) {
		return in
	}
	if in.isReordered {
		return in.failing(errors.New("ORDER BY proctime() cannot follow a join, a deduplication or OVER by event time, " +
			"because these mix up the order of arrival: order the rows before that step, or order them by the WATERMARK column"))
	}
	if in.shuffles == 0 {
		return in
	}
	shareLane := in.shuffles == 1 && t.Partitioning != nil
	for _, equal := range t.Partitioning {
		shareLane = shareLane && slices.ContainsFunc(equal, func(column string) bool { return slices.Contains(keys, column) })
	}
	if shareLane {
		return in
	}
	return in.failing(errors.New("ORDER BY proctime() cannot follow a lookup, a deduplication or OVER with another key, " +
		"because these mix up the order of arrival: order the rows before that step, or order them by the WATERMARK column"))
}
