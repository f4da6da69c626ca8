package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// A comparison with a scalar subquery is a join whose condition compares one input with a value that moves.
// If the value is not needed afterwards, only the rows between its old and its new position change. The join
// operator then runs as a dynamic filter; see plan.JoinSpec.DynamicFilter.

// markDynamicFilters sets Node.Moving in a pruned plan.
func markDynamicFilters(root *Node, parents map[*Node][]*Node) {
	for _, n := range Postorder(root) {
		if n.Op != JoinOp || n.Kind == plan.FullJoin || !onlyCompares(n) {
			continue
		}
		mayMove := func(side int) bool { return isScalar(n.Inputs[side]) && !passesOn(n, side, parents[n]) }
		leftMayMove := n.Kind == plan.InnerJoin && mayMove(0)
		switch rightMayMove := mayMove(1); {
		case leftMayMove && (!rightMayMove || n.Inputs[0].AtMostOneRow()):
			n.Moving = plan.SideNames[0]
		case rightMayMove:
			n.Moving = plan.SideNames[1]
		}
	}
}

// isScalar reports whether n may be a scalar subquery, which is an aggregation if it is correlated. The rows
// of a table are rarely updated in place, and sorting the other input would not pay off.
func isScalar(n *Node) bool {
	for n.Op == ProjectOp || n.Op == FilterOp {
		n = n.Inputs[0]
	}
	return n.Op == AggregateOp || n.Op == TopOp || n.AtMostOneRow()
}

// onlyCompares reports whether the condition of a join, apart from its keys, consists of inequalities.
func onlyCompares(join *Node) bool {
	_, residual := joinKeys(join)
	return len(residual) > 0 &&
		!slices.ContainsFunc(splitBetween(residual), func(e plan.Expr) bool { return !compares(e, join) })
}

// compares reports whether e is an inequality with an operand from each input of a join.
func compares(e plan.Expr, join *Node) bool {
	return e.IsInequality() && slices.ContainsFunc([]int{0, 1}, func(i int) bool {
		return readsOnly(e.Args[i], join.Inputs[0]) && readsOnly(e.Args[1-i], join.Inputs[1])
	})
}

// passesOn reports whether any column of an input of a join is used after it.
func passesOn(join *Node, side int, parents []*Node) bool {
	if side == 1 && join.testsExistence() {
		return false
	}
	return len(parents) == 0 || slices.ContainsFunc(parents, func(n *Node) bool {
		return n.Op != ProjectOp || slices.ContainsFunc(n.reads(), func(c string) bool { return join.Inputs[side].Has(c) })
	})
}

// comparesWithScalar reports whether a left join adds a scalar subquery, which always has a row, and one of
// the conditions after it compares the two inputs.
func comparesWithScalar(join *Node, conditions []plan.Expr) bool {
	scalar := join.Inputs[1]
	for scalar.Op == ProjectOp {
		scalar = scalar.Inputs[0]
	}
	if len(join.Exprs) > 0 || scalar.Op != AggregateOp || len(scalar.Keys) > 0 {
		return false
	}
	return slices.ContainsFunc(splitBetween(conditions), func(e plan.Expr) bool { return compares(e, join) })
}

// separateBounds splits each BETWEEN that reads a scalar subquery, whose other bound may need another join.
func separateBounds(conditions []plan.Expr, inputs []*Node) (out []plan.Expr) {
	for _, e := range conditions {
		isScalarBound := func(in *Node) bool {
			return in.AtMostOneRow() && (readsOnly(e.Args[1], in) || readsOnly(e.Args[2], in))
		}
		if isBetween(e) && slices.ContainsFunc(inputs, isScalarBound) {
			out = append(out, splitBetween([]plan.Expr{e})...)
		} else {
			out = append(out, e)
		}
	}
	return out
}

func isBetween(e plan.Expr) bool { return e.Operation() == "between" && len(e.Args) == 3 }

// splitBetween returns conditions with each x BETWEEN a AND b as two comparisons, which is how SQL defines it.
func splitBetween(conditions []plan.Expr) (out []plan.Expr) {
	for _, e := range conditions {
		if isBetween(e) {
			out = append(out, e.Args[0].Ge(e.Args[1]), e.Args[0].Le(e.Args[2]))
		} else {
			out = append(out, e)
		}
	}
	return out
}
