package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// A delta join finds all its rows from the facts, so it cannot be a full join. But a full join is a left join, and
// the rows of the right input that have no match. These two joins can read indexes that the job has anyway.

// findFullJoins returns the full joins that two delta joins could compute.
func (s *indexPlanner) findFullJoins() (all []rewrite) {
	for _, n := range Postorder(s.root) {
		if n.Op != JoinOp || n.Kind != plan.FullJoin || s.timed[n] {
			continue
		}
		// Both inputs are read twice, which would compute any other plan twice.
		left, right := n.Inputs[0], n.Inputs[1]
		if s.lift(left) == nil || s.lift(right) == nil {
			continue
		}
		// The optional input of the left join needs an index of its own, unless that is the table itself.
		if key, ok := enforcedKey(left); ok && len(key) > 0 && s.estimates.joinsOnKeyOf(n, 0) {
			left, right = right, left
		}
		joins := []*Node{left.Join(plan.LeftJoin, right, n.Exprs...), right.Join(plan.AntiJoin, left, n.Exprs...)}
		if s.treeOf(joins[0]) == nil || s.treeOf(joins[1]) == nil {
			continue
		}
		all = append(all, rewrite{node: n, joins: joins, paysOff: func() bool { return s.newCopies(joins) < 2 },
			result: func() *Node { return s.uniteMatchedAndUnmatched(n, joins[0], joins[1]) }})
	}
	return all
}

// newCopies returns the share that some joins have in the arrangements of their tables, in copies of a table.
func (s *indexPlanner) newCopies(joins []*Node) (copies float64) {
	for _, n := range joins {
		for _, a := range s.planJoin(n, s.treeOf(n)).join.Arrangements() {
			switch {
			case a.Table == "":
				copies++
			case !a.IsTable:
				copies += 1 / float64(max(1, s.Arrangements.Users(a)))
			}
		}
	}
	return copies
}

// uniteMatchedAndUnmatched returns a full join as the union of a left join and the opposite anti join.
func (s *indexPlanner) uniteMatchedAndUnmatched(full, left, anti *Node) *Node {
	var padded []plan.Expr
	for _, column := range full.Columns() {
		value := plan.Col(column)
		if !slices.Contains(anti.Columns(), column) {
			value = plan.Cast(nil, s.Type(column))
		}
		padded = append(padded, value.As(column))
	}
	return Union(left.Project(Refs(full.Columns())...), anti.Project(padded...))
}
