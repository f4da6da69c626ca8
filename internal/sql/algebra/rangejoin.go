package algebra

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/plan"
)

// A join on <, > or BETWEEN would test all pairs of rows with equal keys. If its inputs are sorted,
// each row reads only the range that it can match; see plan.JoinSpec.Sorted.

// markRangeJoins sets Node.Sorted.
func (o *optimizer) markRangeJoins(root *Node) {
	for _, n := range Postorder(root) {
		n.Sorted = n.Moving == "" && o.hasManyPairs(n) && rangeBounds(n) != nil
	}
}

// hasManyPairs reports whether n is a join whose pairs may far outnumber its rows, and to which the
// rule applies.
func (o *optimizer) hasManyPairs(n *Node) bool {
	if n.Op != JoinOp || !o.applies(plan.RangeJoinRule) {
		return false
	}
	if _, residual := joinKeys(n); residual == nil {
		return false
	}
	for side, in := range n.Inputs {
		if in.AtMostOneRow() || o.estimates.joinsOnKeyOf(n, side) {
			return false
		}
	}
	// The rows of two streams may expire, and are then sorted by time.
	return !hasEventTime(n.Inputs[0]) || !hasEventTime(n.Inputs[1])
}

// rangeBounds returns the conditions of a join that order a value of one input before one of the
// other.
func rangeBounds(join *Node) []plan.Expr {
	bounds, _ := partition(splitBetween(join.Exprs), func(e plan.Expr) bool {
		return compares(e, join) && e.Op != plan.OpNe
	})
	return bounds
}

// negations has the opposite of each comparison. Both are null for the same operands.
var negations = map[plan.ExprOp]plan.ExprOp{
	plan.OpLt: plan.OpGe, plan.OpLe: plan.OpGt, plan.OpGt: plan.OpLe, plan.OpGe: plan.OpLt,
}

// compareWithExtreme rewrites a semi or anti join whose only condition besides its keys is one
// inequality, or else returns n. Some row is greater than x exactly if the greatest is. The join
// would count the matches of each row, which are half of all pairs. With the aggregate, it becomes
// a dynamic filter.
func (o *optimizer) compareWithExtreme(n *Node) *Node {
	if !n.testsExistence() || !o.hasManyPairs(n) || !o.mayAggregate(n) {
		return n
	}
	isChanging := func(scan *Node) bool { return scan.Table.Changing }
	if n.Kind == plan.SemiJoin && !slices.ContainsFunc(Scans(n), isChanging) {
		return n // Its result is append-only, and would not be with an aggregate.
	}
	keys, residual := joinKeys(n)
	bound := residual[0]
	if bound.Op == plan.OpNot && negations[bound.Args[0].Op] != "" { // as for x > ALL (...)
		bound = bound.Args[0]
		bound.Op = negations[bound.Op]
	}
	if len(residual) > 1 || negations[bound.Op] == "" || !compares(bound, n) {
		return n
	}
	right, at := n.Inputs[1], 1
	if readsOnly(bound.Args[0], right) {
		at = 0
	}
	// The join computes the value only for rows that have a partner.
	if !o.IsTotal(bound.Args[at]) || !ordersAlike(o.MustTypeOf(bound.Args[at]), o.MustTypeOf(bound.Args[1-at])) {
		return n
	}
	value := o.Define("value", bound.Args[at])
	extreme := plan.Agg{Func: plan.MinAgg, Column: value.Name}
	if isLess := bound.Op == plan.OpLt || bound.Op == plan.OpLe; isLess == (at == 1) {
		extreme.Func = plan.MaxAgg
	}
	extreme.Name = o.New(string(extreme.Func), o.Type(value.Name))

	columns := []plan.Expr{value}
	var groups []string
	var on []plan.Expr
	for _, k := range keys {
		key := o.Define("key", k.sides[1])
		columns, groups = append(columns, key), append(groups, key.Name)
		if k.nullSafe {
			on = append(on, NotDistinct(k.sides[0], plan.Col(key.Name)))
		} else {
			on = append(on, k.sides[0].Eq(plan.Col(key.Name)))
		}
	}
	bound.Args = slices.Clone(bound.Args)
	bound.Args[at] = plan.Col(extreme.Name)
	return n.Inputs[0].Join(n.Kind, right.Project(columns...).Aggregate(groups, extreme), append(on, bound)...)
}

// ordersAlike reports whether min and max order values of a type as a comparison with another type
// does.
func ordersAlike(t, other arrow.DataType) bool {
	result := aggfunc.ResultType(plan.Agg{Func: plan.MaxAgg}, t)
	if result == nil || !arrow.TypeEqual(result, t) || types.IsNested(t) {
		return false
	}
	isSame := arrow.TypeEqual(t, other) && types.Collation(t) == types.Collation(other)
	return isSame || (types.IsNumeric(t) && types.IsNumeric(other))
}

// mayAggregate reports whether a rewrite of n may add an aggregation. Its changes wait for a
// checkpoint, have no event time, and are never final.
func (o *optimizer) mayAggregate(n *Node) bool {
	return o.HasCheckpoints && !o.Timing.UsesTime && !hasEventTime(n) && !Contains(n, ArrivalOp)
}
