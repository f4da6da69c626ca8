package planner

import (
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// ViewPart is a Part that may create a materialized view.
type ViewPart interface {
	Part
	// View returns the name of that view, or "" if the part creates none.
	View() string
}

// Result identifies a view by the name that users know, or a sink by the name of its node.
type Result struct {
	Name   string
	IsSink bool
}

// ResultOf returns the result that a node of a plan or an outline is, and reports whether it is one.
func ResultOf(n *plan.Node) (Result, bool) {
	if part, ok := n.Impl.(ViewPart); ok && part.View() != "" {
		return Result{Name: part.View()}, true
	}
	if n.View != nil {
		return Result{Name: n.View.Name}, true
	}
	return Result{Name: n.Name, IsSink: true}, n.Sink != nil
}

// ProgramErrors is the error of Compile for the mistakes in a job's own program.
type ProgramErrors struct {
	error
	// ByResult has the first mistake of each result that has one, or depends on a part that has one.
	ByResult map[Result]error
}

func (e *ProgramErrors) Unwrap() error { return e.error }

// ExcerptError is a mistake in SQL, followed by the text in which it occurs.
type ExcerptError struct {
	Err     error
	Excerpt string
}

func (e *ExcerptError) Error() string { return e.Err.Error() + "\n" + e.Excerpt }

// Unwrap returns the mistake without the excerpt.
func (e *ExcerptError) Unwrap() error { return e.Err }

// failedResults returns ProgramErrors.ByResult.
func (c *Compilation) failedResults() map[Result]error {
	failed := map[Result]error{}
	mistakes := make([]error, len(c.Outline.Nodes))
	for id, n := range c.Outline.Nodes { // a node follows its inputs
		mistakes[id] = c.mistakes[n]
		for _, in := range n.Inputs {
			mistakes[id] = cmp.Or(mistakes[id], mistakes[in])
		}
		if result, ok := ResultOf(n); ok && mistakes[id] != nil {
			failed[result] = mistakes[id]
		}
	}
	return failed
}

// WithoutResults returns an outline that compiles as if the program lacked some views and sinks. A
// statement that reads such a view does not compile.
//
// The result needs Compile, which removes the operators that only these results have read.
func WithoutResults(outline *plan.Plan, results []Result) *plan.Plan {
	out := new(*outline)
	out.Nodes = slices.Clone(outline.Nodes)
	out.Omitted = slices.Clone(outline.Omitted)
	for _, r := range results {
		// Client views and the sinks of copied views have no nodes in the outline.
		if !r.IsSink || outline.Node(r.Name) == nil {
			out.Omitted = append(out.Omitted, r.Name)
		}
	}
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
		result, isResult := ResultOf(n)
		if !isResult || !slices.Contains(results, result) {
			continue
		}
		omit(n)
		if result.IsSink {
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
