package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// stamper replaces ProcTime with a column. An ArrivalOp computes it where a row comes into being:
// after a scan, or after an operator that combines rows. All uses of proctime() over one row
// therefore agree.
type stamper struct {
	*Columns
	stamped map[*Node]stampedNode
}

// stampedNode is a node that has the processing time in a column.
type stampedNode struct {
	node   *Node
	column string
}

// stampArrivals returns a plan that does not read ProcTime.
func (c *Columns) stampArrivals(root *Node) *Node {
	if !root.Free()[ProcTime] {
		return root
	}
	s := stamper{c, map[*Node]stampedNode{}}
	rewritten := map[*Node]*Node{}
	for _, original := range Postorder(root) {
		n := original.with()
		for _, in := range original.Inputs {
			n.Inputs = append(n.Inputs, rewritten[in])
		}
		if slices.Contains(n.reads(), ProcTime) {
			s.replace(n)
		}
		rewritten[original] = n
	}
	return rewritten[root]
}

// replace makes n read the processing time from its first input.
func (s stamper) replace(n *Node) {
	in := s.stamp(n.Inputs[0])
	definitions := map[string]plan.Expr{ProcTime: plan.Col(in.column)}
	exprs := Substitute(n.Exprs, definitions)
	for i := range exprs {
		exprs[i].Name = n.Exprs[i].Name
	}
	n.Inputs[0], n.Exprs, n.Aggs = in.node, exprs, slices.Clone(n.Aggs)
	for i, a := range n.Aggs {
		if a.Filter != nil {
			n.Aggs[i].Filter = &Substitute([]plan.Expr{*a.Filter}, definitions)[0]
		}
	}
}

// stamp returns the rows of n with their processing time.
func (s stamper) stamp(n *Node) stampedNode {
	if known, ok := s.stamped[n]; ok {
		return known
	}
	var out stampedNode
	switch n.Op {
	case ProjectOp, FilterOp, UnnestOp, TopOp, WindowOp, TimeWindowOp, AsOfOp, LookupOp:
		in := s.stamp(n.Inputs[0])
		out = stampedNode{n.with(slices.Concat([]*Node{in.node}, n.Inputs[1:])...), in.column}
		if n.Op == ProjectOp {
			out.column = s.New("proctime", types.TimestampTZ) // the input may be shared, and joined with itself
			out.node.Exprs = append(slices.Clip(n.Exprs), plan.Col(in.column).As(out.column))
		}
	default:
		out.column = s.New("proctime", types.TimestampTZ)
		out.node = &Node{Op: ArrivalOp, Inputs: []*Node{n}, Position: out.column}
	}
	s.stamped[n], s.stamped[out.node] = out, out
	return out
}
