package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// A delta join stores no degrees, so a semi or anti join with a residual condition cannot be one.
// If each right row has at most one partner, as the lines of an order do, the inner join is no
// larger than the right input. That join can share an index, and the statement then stores only the left
// rows and which of them have a match.

// findMatches returns the semi and anti joins whose matches a delta join could find.
func (s *indexPlanner) findMatches() (all []rewrite) {
	for _, n := range Postorder(s.root) {
		if n.Op != JoinOp || !n.testsExistence() || !s.estimates.joinsOnKeyOf(n, 0) {
			continue
		}
		// The left input is read twice, which would compute any other plan twice.
		if _, residual := joinKeys(n); residual == nil || s.lift(n.Inputs[0]) == nil || s.lift(n.Inputs[1]) == nil {
			continue
		}
		// One row stands for all rows that are equal in these columns, so the condition must not
		// distinguish them.
		tested := testedColumns(n)
		if !every(tested, s.equalsByBytes) || slices.ContainsFunc(tested, s.hasFloat) {
			continue
		}
		inner := n.Inputs[0].Join(plan.InnerJoin, n.Inputs[1], n.Exprs...)
		s.timed[inner] = s.timed[n]
		matches := inner.Project(Refs(tested)...) // with repetitions
		t := s.treeOf(matches)
		if t == nil {
			continue
		}
		sharesRightInput := func() bool {
			right := s.planJoin(matches, t).indexOfEnd(t, 0, 1)
			return right.Table != "" && s.Arrangements.Users(right) > 1
		}
		all = append(all, rewrite{node: n, joins: []*Node{matches}, paysOff: sharesRightInput,
			result: func() *Node { return s.joinWithMatches(n, matches) }})
	}
	return all
}

// testedColumns returns the columns of the left input that the condition of a join reads.
func testedColumns(join *Node) []string {
	columns, _ := partition(join.Inputs[0].Columns(), func(c string) bool { return slices.Contains(join.reads(), c) })
	return columns
}

// joinWithMatches returns a semi or anti join in terms of its matches.
func (s *indexPlanner) joinWithMatches(n, matches *Node) *Node {
	keys, _ := joinKeys(n)
	var columns, on []plan.Expr
	var names []string
	for _, column := range testedColumns(n) {
		matched := s.Define(column, plan.Col(column))
		columns, names = append(columns, matched), append(names, matched.Name)
		rejectsNull := func(k joinKey) bool { return k.sides[0].Column == column && !k.nullSafe }
		on = append(on, binding{column: matched.Name}.equals(plan.Col(column), slices.ContainsFunc(keys, rejectsNull)))
	}
	return n.Inputs[0].Join(n.Kind, matches.Project(columns...).Aggregate(names), on...)
}
