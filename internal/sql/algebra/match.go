package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// MatchInputs returns the columns that a MatchOp stores, in the order in which they break ties.
func (n *Node) MatchInputs() []string {
	reads := setOf(n.reads())
	columns, _ := partition(n.Inputs[0].Columns(), func(c string) bool { return reads[c] })
	return columns
}

// selectsPartitions returns a predicate for the conditions that keep or remove whole partitions of a
// MatchOp. Removing any other row would make its neighbors adjacent.
func (c *Columns) selectsPartitions(n *Node) func(plan.Expr) bool {
	selectsGroups := c.selectsGroups(n.Keys)
	// A condition on the clock would turn the input into a changelog.
	return func(e plan.Expr) bool { return selectsGroups(e) && !slices.Contains(e.Columns(), Now) }
}
