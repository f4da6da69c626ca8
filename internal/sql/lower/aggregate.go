package lower

import (
	"errors"
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

func (l *lowering) aggregate(in Stream, n *algebra.Node) Stream {
	switch {
	case n.Window != nil:
		return l.aggregateWindows(in, n)
	case len(n.Keys) > 0 && len(n.Aggs) == 0:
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
// that are expressions over its calls. The columns in last stay behind them.
func results(operator Stream, name string, list *plan.AggregateList, last ...plan.Expr) Stream {
	operator = operator.failing(errors.Join(list.Check(name)...))
	if projection, isNeeded := list.Projection(last...); isNeeded {
		return operator.Then(projection)
	}
	return operator
}

func (l *lowering) aggregateWindows(in Stream, n *algebra.Node) Stream {
	w, list, name := n.Window, l.aggregatesOf(n), l.name("window")
	spec, err := w.Normalized()
	spec.Aggs = list.Calls
	out := l.keyBy(in.failing(err), n.Keys).Then(named(name, spec))
	if w.Late.Table != "" {
		l.result.Late = append(l.result.Late, LateRows{w.Late, out.node})
	}
	if spec.Lateness > 0 {
		out = results(out, name, list, plan.Col("pane").As("pane"))
	} else {
		out = results(out, name, list)
	}
	if n.Position != "" {
		out = out.extend(plan.Col("pane").As(n.Position))
	}
	if w.Start == "" {
		return l.project(out, algebra.Refs(n.Columns()))
	}
	isBound := func(column string) bool { return column == w.Start || column == w.End }
	columns := algebra.Refs(slices.DeleteFunc(slices.Clone(n.Columns()), isBound))
	return l.project(out, append(columns,
		plan.Cast(plan.Col("window_start"), l.Columns.Type(w.Start)).As(w.Start),
		plan.Cast(plan.Col("window_end"), l.Columns.Type(w.End)).As(w.End)))
}
