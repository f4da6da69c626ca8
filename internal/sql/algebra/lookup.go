package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// Lookup returns a join with the rows that a table has when each left row arrives. Unless right is a scan
// of a table whose connector has lookups, the job stores its rows.
func Lookup(left, right *Node, on []plan.Expr, keepUnmatched bool) *Node {
	if right.HasConnectorLookups() {
		right = right.with()
		right.Lookup = true
	}
	return &Node{Op: LookupOp, Inputs: []*Node{left, right}, Exprs: Conjuncts(on...), KeepEmpty: keepUnmatched}
}

// HasConnectorLookups reports whether n is a scan of a table whose connector can look rows up.
func (n *Node) HasConnectorLookups() bool { return n.Op == ScanOp && n.Table.Lookup != nil }

// lookUpAfterSessions rewrites an aggregation of session(...) JOIN t FOR SYSTEM_TIME AS OF proctime(), so
// that it looks up each finished session instead of each row, whose bounds may still change. That requires
// one match at most, which is the same for the whole session. It returns any other node unchanged.
func (c *Columns) lookUpAfterSessions(n *Node) *Node {
	if n.Op != AggregateOp {
		return n
	}
	var steps []*Node
	rows := n.Inputs[0]
	for ; rows.Op == ProjectOp || rows.Op == FilterOp || rows.Op == LookupOp; rows = rows.Inputs[0] {
		steps = append(steps, rows)
	}
	isLookup := func(step *Node) bool { return step.Op == LookupOp }
	if rows.Op != TimeWindowOp || rows.Window.Kind != plan.SessionWindow || !slices.ContainsFunc(steps, isLookup) {
		return n
	}
	w := rows.Window
	hasBound := slices.Contains(n.Keys, w.Start) || slices.Contains(n.Keys, w.End)
	if !hasBound || !over(n.Keys)(plan.Expr{Args: Refs(rows.Keys)}) {
		return n
	}
	// Each step goes after the aggregation if it can. Its arguments are computed before it.
	sessions := rows.Aggregate(append(slices.Clip(rows.Keys), w.Start, w.End), n.Aggs...)
	out := sessions
	for _, step := range slices.Backward(steps) {
		if step.Op == ProjectOp {
			rows, out = extendWhereDefined(rows, step.Exprs), extendWhereDefined(out, step.Exprs)
			continue
		}
		out = step.with(append([]*Node{out}, step.Inputs[1:]...)...)
		if !out.Has(step.reads()...) || (isLookup(step) && !c.estimates.joinsOnKeyOf(out, 1)) {
			return n
		}
	}
	sessions.Inputs[0] = rows
	if !rows.Has(sessions.reads()...) || !out.Has(n.Keys...) {
		return n
	}
	return out.Project(Refs(n.Columns())...)
}

// extendWhereDefined appends those of some columns that n lacks and can compute.
func extendWhereDefined(n *Node, columns []plan.Expr) *Node {
	added, _ := partition(columns, func(e plan.Expr) bool { return !n.Has(e.Name) && n.Has(e.Columns()...) })
	return n.Extend(added...)
}
