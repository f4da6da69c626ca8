package planner

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/operators/window"
	"github.com/sabot-stream/sabot/plan"
)

// push notes in each node how the next ones use its rows, so that it can save work.
func (g *Graph) push() {
	next := make([][]*Node, len(g.Nodes))
	for _, n := range g.Nodes {
		for _, in := range n.Spec.Inputs {
			next[in] = append(next[in], n)
		}
	}
	for i, n := range g.Nodes {
		if n.Spec.Source != nil {
			n.Where = anyOf(next[i])
		}
		if len(next[i]) != 1 {
			continue
		}
		switch to := next[i][0]; {
		case n.Shuffles() && !slices.ContainsFunc(next[to.Spec.ID], func(n *Node) bool { return n.Out.Late }):
			n.Behind = &to.Node
		case to.Spec.Key != nil:
			if top := next[to.Spec.ID]; len(top) == 1 && top[0].Spec.Top != nil {
				n.Limit = window.LimitOf(&n.Node, to.Spec.Key, top[0].Spec.Top)
			}
		}
	}
}

// anyOf returns the condition that at least one of the nodes keeps a row, or nil if one of them is not a filter.
func anyOf(filters []*Node) (where *plan.Expr) {
	for _, f := range filters {
		switch {
		case f.Spec.Filter == nil:
			return nil
		case where == nil:
			where = f.Spec.Filter
		default:
			either := where.Or(*f.Spec.Filter)
			where = &either
		}
	}
	return where
}
