package algebra

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// Withhold removes some columns of scans from a plan, with every column that is computed from them. If the
// columns in keep or the set of rows depend on one of them, it returns that column instead.
//
// The plan must not be correlated. The analysis is conservative: a condition, a key or an order that reads such a
// column counts even if it happens to change nothing.
func Withhold(root *Node, keep []string, isWithheld func(column string) bool) (_ *Node, needed string) {
	rewritten := map[*Node]*Node{}
	lacking := map[*Node]causes{}
	for _, original := range Postorder(root) {
		n, inInputs := original.with(), causes{}
		for _, in := range original.Inputs {
			n.Inputs = append(n.Inputs, rewritten[in])
			maps.Copy(inInputs, lacking[in])
		}
		lost := n.dropDependents(inInputs, isWithheld)
		if n.Op == WindowOp && len(n.Aggs) == 0 {
			n = n.Inputs[0]
		} else if cause := inInputs.of(n.reads()); cause != "" {
			return nil, cause
		}
		defined := setOf(original.defines())
		for _, column := range original.Columns() {
			if inInputs[column] != "" && !defined[column] {
				lost[column] = inInputs[column]
			}
		}
		if n.Op == UnionOp && len(lost) > 0 { // The other inputs must lose the same columns.
			remaining, _ := partition(original.Columns(), func(c string) bool { return lost[c] == "" })
			for i, in := range n.Inputs {
				n.Inputs[i] = in.Project(Refs(remaining)...)
			}
		}
		rewritten[original], lacking[original] = n, lost
	}
	if cause := lacking[root].of(keep); cause != "" {
		return nil, cause
	}
	return rewritten[root], ""
}

// causes maps columns to a withheld column on which they depend.
type causes map[string]string

// of returns the cause of the first column that has one, or "".
func (c causes) of(columns []string) string {
	for _, column := range columns {
		if c[column] != "" {
			return c[column]
		}
	}
	return ""
}

// dropDependents removes and returns the columns that n computes from those that its inputs lack.
func (n *Node) dropDependents(lacking causes, isWithheld func(column string) bool) causes {
	lost := causes{}
	switch n.Op {
	case ScanOp:
		for _, e := range n.Exprs {
			if isWithheld(e.Name) {
				lost[e.Name] = e.Name
			}
		}
	case ProjectOp:
		for _, e := range n.Exprs {
			if cause := lacking.of(e.Columns()); cause != "" {
				lost[e.Name] = cause
			}
		}
	case AggregateOp, WindowOp:
		var frame []string // A window neither adds nor removes rows, so only its functions need these.
		if n.Op == WindowOp {
			frame = (&Node{Op: WindowOp, Keys: n.Keys, Order: n.Order}).reads()
		}
		for _, a := range n.Aggs {
			if cause := lacking.of(slices.Concat(a.Columns(), frame)); cause != "" {
				lost[a.Name] = cause
			}
		}
	}
	if len(lost) > 0 {
		n.Exprs, _ = partition(n.Exprs, func(e plan.Expr) bool { return lost[e.Name] == "" })
		n.Aggs, _ = partition(n.Aggs, func(a plan.Agg) bool { return lost[a.Name] == "" })
	}
	return lost
}
