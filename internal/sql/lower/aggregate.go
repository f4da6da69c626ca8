package lower

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/eventtime"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

func (l *lowering) aggregate(n *algebra.Node, d demand) Stream {
	if a, ok := algebra.AsWindowAggregation(n); ok {
		if out, ok := l.aggregateWindows(n, a, d); ok {
			return out
		}
	}
	in := l.input(n, 0, d)
	if deadline, ok := deadlineOf(in, n.Keys, d); ok {
		return l.aggregateUntil(deadline, in, n, d)
	}
	if len(n.Keys) > 0 && len(n.Aggs) == 0 {
		return in.keyBy(n.Keys...).Then(named(l.name("distinct"), plan.AggregateSpec{}))
	}
	list := l.aggregatesOf(n)
	spec := plan.AggregateSpec{Aggs: list.Calls, Global: len(n.Keys) == 0}
	name := l.name("aggregate")
	if !spec.Global {
		return results(in.keyBy(n.Keys...).Then(named(name, spec)), name, list)
	}
	groups := in.Select(list.GlobalInputs()...).keyBy(plan.GlobalKey).Then(named(name, spec))
	return results(groups, name, list).Select(list.Columns()...)
}

// aggregatesOf returns the aggregates of n. The operators need at least one, so they count if there is none.
func (l *lowering) aggregatesOf(n *algebra.Node) *plan.AggregateList {
	if len(n.Aggs) == 0 {
		return plan.SplitAggregates([]plan.Agg{{Func: plan.CountAgg, Name: l.Columns.New("count", types.Int64)}})
	}
	return plan.SplitAggregates(n.Aggs)
}

// results checks the aggregates of the operator with the given name, and computes the aggregates
// that are expressions over its calls.
func results(operator Stream, name string, list *plan.AggregateList) Stream {
	operator = operator.failing(errors.Join(list.Check(name)...))
	if projection, isNeeded := list.Projection(); isNeeded {
		return operator.Then(projection)
	}
	return operator
}

// aggregateUntil aggregates groups that close at a deadline.
func (l *lowering) aggregateUntil(deadline eventtime.Deadline, in Stream, n *algebra.Node, d demand) Stream {
	if !waits(in, d) && len(n.Aggs) == 0 {
		return l.closing(in, n.Keys, deadline, l.name("distinct"), plan.AggregateSpec{})
	}
	list := l.aggregatesOf(n)
	if !waits(in, d) {
		name := l.name("aggregate")
		return results(l.closing(in, n.Keys, deadline, name, plan.AggregateSpec{Aggs: list.Calls}), name, list)
	}
	if deadline.Length > 0 {
		in, _ = l.moveToDeadline(in, deadline)
	}
	// Tumbling windows have a table for each time, which is too much if each row has another. A session
	// costs one entry.
	spec := plan.WindowSpec{Kind: plan.SessionWindow, Gap: time.Microsecond, Aggs: list.Calls}
	if deadline.IsShared {
		spec = plan.WindowSpec{Kind: plan.TumblingWindow, Size: time.Microsecond, Slide: time.Microsecond, Aggs: list.Calls}
	}
	name := l.name("window")
	return l.project(results(in.keyBy(n.Keys...).Then(named(name, spec)), name, list), algebra.Refs(n.Columns()))
}

// aggregateWindows lowers an aggregation by the bounds of windows to a window operator. It returns false unless
// the input is append-only, and the windows follow its event time or the clock.
func (l *lowering) aggregateWindows(n *algebra.Node, a algebra.WindowAggregation, d demand) (_ Stream, ok bool) {
	in := l.input(a.Windows, 0, d)
	if in.rowType().EventTime.Columns[a.Time].Padded { // such a row is in no window
		in = filter(in, []plan.Expr{plan.Col(a.Time).IsNotNull()})
	}
	spec, t := a.WindowSpec, in.rowType()
	spec.Lateness, spec.Early = 0, !d.Final // the scans have delayed the watermark by the lateness
	switch {
	case slices.Contains(t.ProcTime, a.Time) && spec.Kind == plan.TumblingWindow && !t.Changelog:
		spec.Kind, spec.Lateness = plan.ClockWindow, a.Lateness // Normalized refuses any
	case !hasTimeIn(in, a.Time):
		return in, false
	case !t.EventTime.Equals(a.Time):
		in = l.withEventTime(in, a.Time)
	}
	rows := l.asNode(in, a.Windows.Inputs[0])
	for _, step := range a.Steps {
		rows = step.Over(rows)
	}
	list, name := l.aggregatesOf(n), l.name("window")
	spec, err := spec.Normalized()
	spec.Aggs = list.Calls
	out := l.keyBy(l.rows(rows, d).failing(err), a.Keys).Then(named(name, spec))
	out.usesTime = true
	if a.Late.Table != "" {
		l.result.Late = append(l.result.Late, LateRows{a.Late, out.node})
	}
	columns := algebra.Refs(slices.DeleteFunc(slices.Clone(n.Columns()), func(c string) bool { return a.Bounds[c] != "" }))
	for _, key := range slices.Sorted(maps.Keys(a.Bounds)) {
		bound := plan.Col("window_start")
		if a.Bounds[key] == a.End {
			bound = plan.Col("window_end")
		}
		columns = append(columns, plan.Cast(bound, l.Columns.Type(key)).As(key))
	}
	return l.project(results(out, name, list), columns), true
}

// expandWindows repeats each row for its windows, whose bounds become ordinary columns.
func (l *lowering) expandWindows(in Stream, n *algebra.Node) Stream {
	_, err := n.Window.Normalized()
	in = in.failing(err)
	if n.Window.Kind == plan.SessionWindow { // its relational form revises earlier results, so no row is late
		in.usesTime = false
		out := l.rows(l.Columns.ExpandWindows(n, l.asNode(in, n.Inputs[0])), demand{})
		out.cause = in.cause
		return out
	}
	in.usesTime = true
	return l.rows(l.Columns.ExpandWindows(n, l.asNode(in, n.Inputs[0])), demand{})
}
