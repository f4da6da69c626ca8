package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// VersionJoin returns an as-of join with the plan.Versions of a table. change is its
// plan.ChangeColumn. compare and the equalities, which are those of the table's key, are as for
// AsOf, but their operands may be expressions.
func VersionJoin(left, versions *Node, compare plan.Expr, equalities []plan.Expr, change string,
	keepUnmatched bool) *Node {
	return &Node{Op: AsOfOp, Inputs: []*Node{left, versions}, Exprs: slices.Insert(equalities, 0, compare),
		Change: change, KeepEmpty: keepUnmatched}
}

// Selection is a chain of projections and filters, in terms of the columns of its input.
type Selection struct {
	Input      *Node
	Conditions []plan.Expr
	Columns    map[string]plan.Expr // by output column
}

// SelectionOf returns the projections and filters with which n ends.
func SelectionOf(n *Node) Selection {
	if n.Op != ProjectOp && n.Op != FilterOp {
		return Selection{Input: n, Columns: definitionsOf(&Node{Exprs: Refs(n.Columns())})}
	}
	s := SelectionOf(n.Inputs[0])
	if n.Op == FilterOp {
		s.Conditions = append(s.Conditions, Substitute(n.Exprs, s.Columns)...)
		return s
	}
	columns := definitionsOf(n)
	for name, e := range columns {
		columns[name] = Substitute([]plan.Expr{e}, s.Columns)[0]
	}
	s.Columns = columns
	return s
}

// Replace substitutes expressions for some columns of the input.
func (s *Selection) Replace(definitions map[string]plan.Expr) {
	s.Conditions = Substitute(s.Conditions, definitions)
	for name, e := range s.Columns {
		s.Columns[name] = Substitute([]plan.Expr{e}, definitions)[0]
	}
}
