package algebra

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// Many queries end in an aggregation, followed only by projections and filters. Its state then determines
// all columns that can be computed from its keys and aggregates, also those that an edit adds.

// finalAggregation returns that aggregation and the nodes above it, from the root down. It returns nil if the
// plan has none.
func finalAggregation(root *Node) (aggregation *Node, above []*Node) {
	for ; root.Op == ProjectOp || root.Op == FilterOp; root = root.Inputs[0] {
		above = append(above, root)
	}
	if root.Op != AggregateOp || root.Window != nil {
		return nil, nil
	}
	return root, above
}

// StoredAggregates returns those columns of the query's final aggregation that its optimized plan still has, and
// that aggregation. It returns nil if the plan has none.
func (id Identity) StoredAggregates(optimized *Node) (map[string]plan.Value, *Node) {
	aggregation, _ := finalAggregation(optimized)
	if aggregation == nil {
		return nil, nil
	}
	stored := map[string]plan.Value{}
	for _, name := range aggregation.Columns() {
		if value, ok := id.aggregated[name]; ok {
			stored[name] = value
		}
	}
	return stored, aggregation
}

// Tolerates reports whether the query has each of the aggregates whose argument may fail. Such a failure omits
// its row from all others.
func (id Identity) Tolerates(stored map[string]plan.Value) bool {
	own := slices.Collect(maps.Values(id.aggregated))
	return !slices.ContainsFunc(slices.Collect(maps.Values(stored)), func(v plan.Value) bool {
		return v.MayFail && !slices.Contains(own, v)
	})
}

// Derive expresses a column of a bound query in terms of the aggregates of another one with the same
// Identity.Rows. It returns false if one is missing.
func (id Identity) Derive(root *Node, column string, stored map[string]plan.Value) (plan.Expr, bool) {
	aggregation, above := finalAggregation(root)
	if aggregation == nil {
		return plan.Expr{}, false
	}
	exprs := []plan.Expr{plan.Col(column)}
	for _, n := range above {
		if n.Op == ProjectOp {
			exprs = Substitute(exprs, definitionsOf(n))
		}
	}
	renamed, names := map[string]plan.Expr{}, slices.Sorted(maps.Keys(stored))
	for _, name := range ColumnsOf(exprs...) {
		i := slices.IndexFunc(names, func(other string) bool { return stored[other] == id.aggregated[name] })
		if i < 0 {
			return plan.Expr{}, false
		}
		renamed[name] = plan.Col(names[i])
	}
	return Substitute(exprs, renamed)[0], !exprs[0].CallsExternal() // a replay cannot call functions
}
