package planner

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/operators"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// trackPositions sets Positioned on each operator that breaks ties by position, and on its paths
// from the sources. Rows that a join or an aggregation has computed have no position.
func (g *Graph) trackPositions() {
	available := make([]bool, len(g.Nodes)) // by node: its output rows can have positions
	for id, n := range g.Nodes {
		if slices.ContainsFunc(n.Spec.Inputs, func(in int) bool { return !available[in] }) {
			continue
		}
		kind, _ := operators.KindOf(n.Spec) // binding has checked it
		_, stateless := kind.(interface{ IsStateless() })
		available[id] = stateless && !n.Out.Late
		if k, ok := kind.(operator.Positional); ok {
			n.Positioned, available[id] = k.Positions(&n.Node)
		}
	}
	for _, n := range slices.Backward(g.Nodes) {
		for _, in := range n.Spec.Inputs {
			g.Nodes[in].Positioned = g.Nodes[in].Positioned || n.Positioned
		}
	}
}
