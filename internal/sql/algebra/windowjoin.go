package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/plan"
)

// joinWithGroups returns a window that is filtered by conditions as a join of its input with a
// GROUP BY, or nil if that would differ or gain nothing.
//
// When an aggregate of a whole partition changes, the window operator emits all rows of the
// partition, even if a filter then drops most of them. The join applies that filter itself: an
// equality becomes a part of its key, and an inequality makes it a dynamic filter. Without such a
// filter, all rows change in either plan, and the window needs less state.
func (o *optimizer) joinWithGroups(window *Node, conditions []plan.Expr) *Node {
	results := window.defines()
	isResult := func(column string) bool { return slices.Contains(results, column) }
	filtersResults := func(conditions []plan.Expr) bool {
		return slices.ContainsFunc(ColumnsOf(conditions...), isResult)
	}
	if !o.applies(plan.WindowJoinRule) || !filtersResults(conditions) {
		return nil
	}
	if !window.AggregatesPartitions() || window.Frame.Exclude != "" || !every(window.Aggs, o.suitsGroups) {
		return nil
	}
	if !o.mayAggregate(window) || slices.ContainsFunc(conditions, plan.Expr.CallsExternal) {
		return nil
	}
	onKeys, conditions := partition(conditions, o.selectsGroups(window.Keys))
	if len(window.Keys) == 0 { // the global aggregate has a row even if no input has passed
		onKeys, conditions = nil, append(onKeys, conditions...)
	}
	rows := window.Inputs[0].Filter(onKeys...)

	columns := Refs(results)
	var on []plan.Expr
	for _, key := range window.Keys {
		group := o.Define(key, plan.Col(key))
		columns, on = append(columns, group), append(on, NotDistinct(plan.Col(key), plan.Col(group.Name)))
	}
	groups := rows.Aggregate(window.Keys, window.Aggs...).Project(columns...)
	join := rows.Join(plan.InnerJoin, groups, on...)

	// A condition that may fail must still follow its guards. A join keeps only its
	// inequalities in order.
	moved := 0
	for moved < len(conditions) && o.keepsItsGuards(conditions[moved], join) {
		moved++
	}
	if !filtersResults(conditions[:moved]) {
		return nil
	}
	o.parents[rows] = max(2, o.parents[rows])
	return o.orderJoins(join, conditions[:moved:moved]).Filter(conditions[moved:]...)
}

// keepsItsGuards reports whether a condition fails for no more rows if it becomes a part of a join.
func (o *optimizer) keepsItsGuards(e plan.Expr, join *Node) bool {
	isInequality := func(part plan.Expr) bool { return compares(part, join) }
	return o.IsTotal(e) || (!readsClock(e) && every(splitBetween([]plan.Expr{e}), isInequality))
}

// suitsGroups reports whether GROUP BY gives an aggregate the same value as a window does, to the
// last digit. The two see the rows in different orders.
func (o *optimizer) suitsGroups(a plan.Agg) bool {
	if a.Filter != nil && !o.IsTotal(*a.Filter) {
		return false // The window would drop a row on which it fails.
	}
	switch a.Func {
	case plan.CountAgg, plan.BoolAndAgg, plan.BoolOrAgg:
		return true
	case plan.MinAgg, plan.MaxAgg: // either may return any of several equal values, such as 1.0 and 1.00
		return o.equalsByBytes(a.Column) && !o.hasFloat(a.Column)
	case plan.SumAgg, plan.AvgAgg, plan.StdDevAgg, plan.StdDevPopAgg, plan.VarSampAgg, plan.VarPopAgg:
		return !aggfunc.Rounds(a, o.Schema([]string{a.Column}))
	}
	return false
}

// AggregatesPartitions reports whether the frame of each window function of n is the whole
// partition, apart from the rows that it excludes.
func (n *Node) AggregatesPartitions() bool {
	isWhole := n.Frame.Range || (n.Frame.Start.Unbounded && n.Frame.End.Unbounded)
	needsOrder := func(a plan.Agg) bool { return a.Func.IsRanking() || a.Func.IsNavigation() }
	return len(n.Order) == 0 && isWhole && !slices.ContainsFunc(n.Aggs, needsOrder)
}
