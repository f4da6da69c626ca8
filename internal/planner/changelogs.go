package planner

import (
	"slices"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// NetColumn returns the column with the kind of change if a sink writes the changes of a result that
// combines rows, and otherwise "". While such a result processes a source transaction, it passes
// through rows that no committed input explains, so the sink should get only net changes. In a log of
// a source's own rows, in contrast, every change has happened.
func (g *Graph) NetColumn(sink *Node) string {
	if len(connectors.OfSink(sink.Spec.Impl).Key) > 0 { // a delete is then the last row of its key
		return ""
	}
	log := g.Nodes[sink.Spec.Inputs[0]]
	if log.Spec.Changes == nil || log.Spec.Changes.Key != nil || !g.combinesRows(log) {
		return ""
	}
	return log.Spec.Changes.Op
}

// combinesRows reports whether an input of n has retractions of rows that depend on several rows.
func (g *Graph) combinesRows(n *Node) bool {
	return slices.ContainsFunc(n.Spec.Inputs, func(id int) bool {
		in := g.Nodes[id]
		if !in.Out.Changelog {
			return false
		}
		switch in.Spec.Kind {
		case plan.KindJoin, plan.KindJoined, plan.KindAggregate, plan.KindTop, plan.KindOver, plan.KindMatch:
			return true
		}
		return g.combinesRows(in)
	})
}
