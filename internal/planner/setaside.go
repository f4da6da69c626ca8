package planner

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// ViewPart is a Part that may create a materialized view.
type ViewPart interface {
	Part
	// View returns the name of that view, or "" if the part creates none.
	View() string
}

// WithoutResults returns an outline that compiles as if the program lacked some views and sinks. It
// names the views as users do, and the sinks by their nodes. A view is still compiled if another
// statement reads it.
//
// The result needs Compile, which removes the operators that only these results have read.
func WithoutResults(outline *plan.Plan, views, sinks []string) *plan.Plan {
	out := new(*outline)
	out.Nodes = slices.Clone(outline.Nodes)
	out.Omitted = slices.Concat(outline.Omitted, views) // client views have no nodes in the outline
	consumers := make([]int, len(outline.Nodes))
	for _, n := range outline.Nodes {
		for _, in := range n.Inputs {
			consumers[in]++
		}
	}
	// Parts refer to the nodes of the outline by their positions, so the omitted nodes keep their
	// places.
	omit := func(n *plan.Node) {
		out.Nodes[n.ID] = &plan.Node{ID: n.ID, Name: n.Name, Kind: plan.KindDeferred, Impl: omittedPart{}}
	}
	for _, n := range outline.Nodes {
		part, isPart := n.Impl.(ViewPart)
		switch {
		case isPart && slices.Contains(views, part.View()), n.View != nil && slices.Contains(views, n.View.Name):
			omit(n)
		case n.Sink != nil && slices.Contains(sinks, n.Name):
			omit(n)
			if query := outline.Nodes[n.Inputs[0]]; query.Kind == plan.KindDeferred && consumers[query.ID] == 1 {
				omit(query)
			}
		}
	}
	return out
}

// omittedPart replaces a node that WithoutResults has removed.
type omittedPart struct{}

// Build implements Part.
func (omittedPart) Build(*Compilation) *plan.Node { return nil }
