package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// identifyLookupRows makes each lookup from rows that may change read their unique key, as its
// Keys. Without it, the retraction of one row could take back what another row with the same values
// has found.
func (c *Columns) identifyLookupRows(n *Node) *Node {
	mayChange := func(n *Node) bool {
		return (n.Op == ScanOp && n.Table.Changing) || n.Op == AggregateOp || n.Op == TopOp
	}
	if n.Op != LookupOp || !slices.ContainsFunc(Postorder(n.Inputs[0]), mayChange) {
		return n
	}
	if unique := c.estimates.uniqueKeys(n.Inputs[0]); len(unique) > 0 {
		n.Keys = unique[0]
	}
	return n
}

// ExactKey returns a value that can be a key, and that differs whenever the values of a column are
// distinguishable.
func (c *Columns) ExactKey(column string) plan.Expr { return c.bindingOf(column) }
