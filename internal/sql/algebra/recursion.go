package algebra

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// FailUnlessEmpty returns the rows of n, in a plan that fails with a message while excess has rows; see plan.Assert.
func (c *Columns) FailUnlessEmpty(n, excess *Node, message string) *Node {
	// No condition is pushed through an aggregation without keys. So the first keeps the assertion in place,
	// and the second keeps the conditions of the enclosing query from hiding it.
	found, passed := c.New("excess", types.Int64), c.New("passed", types.Int64)
	none := excess.Aggregate(nil, plan.Agg{Func: plan.CountAgg, Name: found}).
		Filter(plan.Call(plan.Assert, plan.Col(found).Eq(0), message, string(sqlstate.LimitExceeded))).
		Aggregate(nil, plan.Agg{Func: plan.CountAgg, Name: passed}).
		Filter(plan.Col(passed).Lt(0))
	var nulls []plan.Expr
	for _, column := range n.Columns() {
		nulls = append(nulls, plan.Cast(nil, c.Type(column)).As(column))
	}
	return Union(n, none.Project(nulls...))
}

// IsRowWise reports whether no operator between input and n combines or ranks several rows.
func IsRowWise(n, input *Node) bool {
	reads := map[*Node]bool{input: true}
	for _, n := range Postorder(n) {
		if !slices.ContainsFunc(n.Inputs, func(in *Node) bool { return reads[in] }) {
			continue
		}
		reads[n] = true
		if len(n.Aggs) > 0 || len(n.Order) > 0 || n.Op == TopOp || n.Op == MatchOp || n.Op == ProcessOp ||
			n.Window != nil {
			return false
		}
	}
	return true
}
