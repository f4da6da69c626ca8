package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// A shared join stores no degrees, so a semi or anti join with a residual condition cannot be one.
// If each right row has at most one partner, as the lines of an order do, the inner join is no
// larger than the right input. That join can be shared, and the statement then stores only the left
// rows and which of them have a match.

// innerJoinOf returns the inner join that finds the matches of a semi or anti join, or nil if n is
// not such a join.
func (s *sharing) innerJoinOf(n *Node) *Node {
	if n.Op != JoinOp || !n.testsExistence() || !s.estimates.joinsOnKeyOf(n, 0) {
		return nil
	}
	if _, residual := joinKeys(n); residual == nil {
		return nil
	}
	// The left input is read twice, which would compute a join twice.
	if left := s.lift(n.Inputs[0]); left == nil || left.join != nil {
		return nil
	}
	// One row stands for all rows that are equal in these columns, so the condition must not
	// distinguish them.
	tested := testedColumns(n)
	if !every(tested, s.equalsByBytes) || slices.ContainsFunc(tested, s.hasFloat) {
		return nil
	}
	inner := n.Inputs[0].Join(plan.InnerJoin, n.Inputs[1], n.Exprs...)
	s.readers[inner], s.timed[inner] = []*Node{inner.Project(Refs(tested)...)}, s.timed[n]
	return inner
}

// testedColumns returns the columns of the left input that the condition of a join reads.
func testedColumns(join *Node) []string {
	columns, _ := partition(join.Inputs[0].Columns(), func(c string) bool { return slices.Contains(join.reads(), c) })
	return columns
}

// sharesMatches reports whether n should find its matches with the result of innerJoinOf.
func (s *sharing) sharesMatches(n *Node) bool {
	inner := s.inner[n]
	return inner != nil && s.isShared(s.readers[inner][0]) && s.lift(inner).users[1] > 1
}

// joinWithMatches returns a semi or anti join in terms of the result of innerJoinOf.
func (s *sharing) joinWithMatches(n *Node) *Node {
	keys, _ := joinKeys(n)
	var columns, on []plan.Expr
	var names []string
	for _, column := range testedColumns(n) {
		matched := s.Define(column, plan.Col(column))
		columns, names = append(columns, matched), append(names, matched.Name)
		rejectsNull := func(k joinKey) bool { return k.sides[0].Column == column && !k.nullSafe }
		on = append(on, binding{column: matched.Name}.equals(plan.Col(column), slices.ContainsFunc(keys, rejectsNull)))
	}
	matches := s.readers[s.inner[n]][0].Project(columns...).Aggregate(names)
	return n.Inputs[0].Join(n.Kind, matches, on...)
}
