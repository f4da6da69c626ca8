package lower

import (
	"errors"
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// ordered returns the sort order of n, and its input with the columns of that order. Without ORDER BY all rows are
// peers, whereas the operators would default to event time.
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
	return in, order
}

// followsTime reports whether an operator may process its rows when the watermark passes them.
func followsTime(in Stream, n *algebra.Node, d demand) bool {
	return d.UsesTime && len(n.Order) > 0 && !n.Order[0].Descending && hasTimeIn(in, n.Order[0].Column)
}

func (l *lowering) top(in Stream, n *algebra.Node, d demand) Stream {
	in = checkArrival(in, n.Keys, n.Order)
	deadline, closes := deadlineOf(in, n.Keys, d)
	keepsOne := n.Limit == 1 && !n.Ties && n.Position == "" && !n.Greatest
	keepsAny := keepsOne && len(n.Order) == 0
	switch {
	case closes:
		// Its state is bounded, unlike the state of the next cases.
	case keepsFirstArrival(in, n), keepsAny && d.Final && !in.rowType().Changelog:
		return l.keyBy(in, n.Keys).Then(named(l.name("first"), plan.TopSpec{N: 1, ByArrival: true}))
	case keepsOne && len(n.Order) == 1 && followsTime(in, n, d):
		return l.keyBy(l.withEventTime(in, n.Order[0].Column), n.Keys).Then(named(l.name("first"), plan.TopSpec{N: 1}))
	case followsTime(in, n, d):
		return l.firstRows(in, n, d)
	}
	in, order := l.ordered(in, n)
	spec := plan.TopSpec{By: order, N: n.Limit, Ties: n.Ties || n.Dense, Dense: n.Dense, Rank: n.Position}
	if closes && !waits(in, d) {
		return l.closing(in, n.Keys, deadline, l.name("top"), spec)
	}
	// The operator waits for the watermark if a key is among these. A window can then apply the limit itself.
	if closes && !slices.Contains(in.rowType().TimeKeys, deadline.Key) {
		in, _ = l.moveToDeadline(in, deadline)
	}
	return l.keyBy(in, n.Keys).Then(named(l.name("top"), spec))
}

// firstRows lowers a top-N in order of event time. No later row can displace one that the watermark has passed.
func (l *lowering) firstRows(in Stream, n *algebra.Node, d demand) Stream {
	rank := plan.Agg{Func: plan.RowNumberFunc, Name: n.Position}
	if n.Dense {
		rank.Func = plan.DenseRankFunc
	} else if n.Ties {
		rank.Func = plan.RankFunc
	}
	if rank.Name == "" {
		rank.Name = l.Columns.New("rank", types.Int64)
	}
	numbered := &algebra.Node{Op: algebra.WindowOp, Inputs: n.Inputs, Keys: n.Keys, Order: n.Order, Aggs: []plan.Agg{rank}}
	numbered.Frame = plan.Frame{Range: true, Start: plan.FrameBound{Unbounded: true}}
	return filter(l.over(in, numbered, d), []plan.Expr{plan.Col(rank.Name).Le(n.Limit)})
}

// over lowers the window functions of SQL.
func (l *lowering) over(in Stream, n *algebra.Node, d demand) Stream {
	list, name := plan.SplitAggregates(n.Aggs), l.name("over")
	spec := plan.OverSpec{Frame: new(n.Frame), Aggs: list.Calls}
	in = checkArrival(in, n.Keys, n.Order)
	deadline, closes := deadlineOf(in, n.Keys, d)
	switch {
	case !closes && streamsByArrival(in, withoutTieBreakers(in, n, d), d):
		spec.ByArrival = true
		return results(l.keyBy(in, n.Keys).Then(named(name, spec)), name, list)
	case closes && waits(in, d) && n.AggregatesPartitions(): // all rows of a partition become peers
		in, at := l.moveToDeadline(in, deadline)
		spec.By, spec.Frame = []plan.Order{{Column: at}}, &plan.Frame{Range: true, Exclude: n.Frame.Exclude}
		return results(in.keyBy(n.Keys...).Then(named(name, spec)), name, list)
	case !closes && followsTime(in, n, d) && (d.Final || !n.LooksAhead()):
		in = l.withEventTime(in, n.Order[0].Column)
	case closes && waits(in, d) && followsTime(in, n, d) && n.LooksBack():
		in, closes = l.withEventTime(in, n.Order[0].Column), false
	default:
		spec.IgnoresWatermark = in.rowType().Timed
	}
	in, spec.By = l.ordered(in, n)
	if spec.Frame.Range && len(n.Order) == 0 && spec.Frame.End == (plan.FrameBound{}) {
		spec.Frame.End.Unbounded = true // all rows are peers of the current one, which the operator cannot know
	}
	if !closes {
		return results(l.keyBy(in, n.Keys).Then(named(name, spec)), name, list)
	}
	out := l.closing(in, n.Keys, deadline, name, spec)
	if waits(in, d) {
		out = l.settled(out)
	}
	return results(out, name, list)
}

// settled returns the rows of a closing operator that remain when their group closes. A top-N without a limit does that.
func (l *lowering) settled(in Stream) Stream {
	if in.err != nil {
		return in
	}
	at := in.node.ClosesAt
	key := l.Builder.Input(in.node, 0).Key
	all := plan.TopSpec{By: []plan.Order{{Column: at}}, N: 1, Ties: true}
	return in.Then(plan.RetimeSpec{Column: at, Key: at}).keyBy(key...).Then(named(l.name("final"), all))
}

// sort emits rows in the order of their event times, when the watermark passes them.
func (l *lowering) sort(in Stream, n *algebra.Node) Stream {
	if first := n.Order[0]; first.Descending || !hasTimeIn(in, first.Column) {
		return in.failing(errors.New("a job appends rows as they arrive, so the ORDER BY of an INSERT must begin with the " +
			"WATERMARK column of an append-only table, or with window_end, in ascending order: remove ORDER BY, and sort " +
			"the rows when you read them"))
	}
	number := plan.Agg{Func: plan.RowNumberFunc, Name: l.Columns.New("row_number", types.Int64)}
	spec := plan.OverSpec{By: n.Order, Aggs: []plan.Agg{number}}
	in, _ = l.withArrival(in, n.Order)
	return l.keyBy(l.withEventTime(in, n.Order[0].Column), nil).Then(named(l.name("sort"), spec))
}

func (l *lowering) match(in Stream, n *algebra.Node) Stream {
	spec, first := *n.Match, n.Match.By[0]
	spec.FollowsTime = !first.Descending && hasTimeIn(in, first.Column) && in.rowType().EventTime.Determines(first.Column)
	in.usesTime = spec.FollowsTime
	columns, keys := algebra.Refs(n.MatchInputs()), n.Keys
	if len(keys) == 0 { // errors do not mention this key
		columns, keys = append(columns, plan.Lit(0).As(plan.GlobalKey)), []string{plan.GlobalKey}
	}
	in = l.project(checkArrival(in, n.Keys, spec.By), columns)
	if followsArrival(in, spec.By) && spec.Within == 0 {
		spec.By, spec.ByArrival = nil, true
	}
	in, _ = l.withArrival(in, spec.By)
	matches := in.keyBy(keys...).Then(named(l.name("match"), spec))
	return l.project(matches, algebra.Refs(n.Columns()))
}
