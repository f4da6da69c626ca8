package lower

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// ordered partitions the input of n, and returns its sort order. Without ORDER BY all rows are peers, whereas the
// operators would default to event time.
func (l *lowering) ordered(in Stream, n *algebra.Node) (Stream, []plan.Order) {
	order := slices.Clone(n.Order)
	for _, c := range n.Inputs[0].Columns() {
		if n.Greatest && !slices.Contains(n.Keys, c) && types.Orderable(l.Columns.Type(c)) {
			order = append(order, plan.Order{Column: c, Descending: true, NullsFirst: true})
		}
	}
	if isSortColumn := ordersByArrival(in, n); !n.Greatest && (isSortColumn || n.Op == algebra.WindowOp) {
		var position string
		if in, position = l.withArrival(in, order); position != "" && isSortColumn {
			order = append(order, plan.Order{Column: position})
		}
	}
	if len(order) == 0 {
		peers := l.constant()
		in, order = in.extend(peers), []plan.Order{{Column: peers.Name}}
	}
	return l.keyBy(in, n.Keys), order
}

func (l *lowering) top(in Stream, n *algebra.Node) Stream {
	if n.KeepFirst {
		return l.keyBy(in, n.Keys).Then(named(l.name("first"), plan.TopSpec{N: 1}))
	}
	if keepsFirstArrival(in, n) {
		return l.keyBy(in, n.Keys).Then(named(l.name("first"), plan.TopSpec{N: 1, ByArrival: true}))
	}
	keyed, order := l.ordered(in, n)
	spec := plan.TopSpec{By: order, N: n.Limit, Ties: n.Ties || n.Dense, Dense: n.Dense, Rank: n.Position}
	return keyed.Then(named(l.name("top"), spec))
}

// over lowers the window functions of SQL.
func (l *lowering) over(in Stream, n *algebra.Node) Stream {
	keyed, order := l.ordered(in, n)
	frame := n.Frame
	if frame.Range && len(n.Order) == 0 && frame.End == (plan.FrameBound{}) {
		frame.End.Unbounded = true // all rows are peers of the current one, which the operator cannot know
	}
	list, name := plan.SplitAggregates(n.Aggs), l.name("over")
	return results(keyed.Then(named(name, plan.OverSpec{By: order, Frame: &frame, Aggs: list.Calls})), name, list)
}

func (l *lowering) match(in Stream, n *algebra.Node) Stream {
	columns, keys := algebra.Refs(n.MatchInputs()), n.Keys
	if len(keys) == 0 { // errors do not mention this key
		columns, keys = append(columns, plan.Lit(0).As(plan.GlobalKey)), []string{plan.GlobalKey}
	}
	in, _ = l.withArrival(l.project(in, columns), n.Match.By)
	matches := in.keyBy(keys...).Then(named(l.name("match"), *n.Match))
	return l.project(matches, algebra.Refs(n.Columns()))
}
