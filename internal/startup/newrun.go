package startup

import (
	"cmp"
	"fmt"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// newRun starts a run with empty state.
func (a *analysis) newRun(run string) error {
	last := a.facts.Last.Manifest
	graph, err := a.bind(a.input.Schemas())
	if err != nil {
		return err
	}
	if a.intent.StartOver {
		a.replaced = last
	}
	a.then(CheckSinks)
	a.warnUnbounded(graph)
	manifest, err := a.firstManifest(last, graph, run)
	if err != nil {
		return err
	}
	a.Mode, a.Graph, a.Manifest = NewRun, graph, manifest
	if IsEmptied(last) && !a.intent.StartOver {
		a.Mode = Refill
		a.refill(manifest)
	}
	setComponents(manifest, a.Plan)
	assumeTruncated(manifest, a.Plan)
	orderSplits(manifest, a.Plan)
	return nil
}

// firstManifest returns the first manifest of a new run.
func (a *analysis) firstManifest(old *pb.Manifest, graph *planner.Graph, run string) (*pb.Manifest, error) {
	encoded, err := graph.Plan.Encode()
	if err != nil {
		return nil, err
	}
	s := checkpoint.Start{
		Job:         a.Plan.Job,
		Run:         run,
		Plan:        encoded,
		Fingerprint: graph.Fingerprint(),
		Now:         a.facts.Now,
	}
	s.Sources = a.input.entries(a.intent)
	if s.Tables, err = graph.Tables(); err != nil {
		return nil, err
	}
	for _, st := range graph.Stages {
		if st.Keyed() {
			out := checkpoint.NewStage(uint32(st.ID), a.intent.partitions(), checkpoint.TargetEntries(a.intent.Lanes))
			out.Imports = st.Imports
			s.Stages = append(s.Stages, out)
		}
	}
	return checkpoint.FreshManifest(old, s), nil
}

// refill completes the first manifest of a run whose state a recovery has discarded.
func (a *analysis) refill(manifest *pb.Manifest) {
	a.thenNotice("Job %q reads its sources from the beginning, as its recovery requires.", a.Plan.Job)
	// The run has had checkpoints, so RecordResults would take the empty tables for results.
	for _, n := range a.Graph.Plan.Nodes {
		if n.View != nil {
			manifest.Results = append(manifest.Results, &pb.Result{Operator: n.Name, Rows: &pb.HeldRows{}})
		}
	}
	// A new snapshot counts as one transaction, so readers of a keyed sink never see a partial table.
	for _, n := range a.Plan.Nodes {
		impl, ok := connectors.AsCapture(n.Impl)
		if ok && n.Source != nil && planner.IsRereadWhole(impl) {
			checkpoint.SourceOf(manifest, n.Name).Splits[0].Position = string(impl.Resnapshot(""))
		}
	}
}

// warnUnbounded warns about operators that wait for the end of an unbounded input, and would
// therefore never emit.
func (a *analysis) warnUnbounded(graph *planner.Graph) {
	unbounded := make([]string, len(graph.Nodes)) // by node: why its input is unbounded
	for i, n := range graph.Nodes {               // in topological order
		switch {
		case n.Spec.Source == nil:
		case DiscovererOf(n.Spec) != nil:
			unbounded[i] = fmt.Sprintf("the source %q never ends", n.Spec.Name)
		case a.intent.live(n.Spec):
			unbounded[i] = "the input does not end in a run with --until-idle"
		}
		for _, in := range n.Spec.Inputs {
			unbounded[i] = cmp.Or(unbounded[i], unbounded[in])
		}
		if n.Out.Delay == base.EndOfTime && unbounded[i] != "" {
			if a.Plan.Script == nil {
				a.thenNotice("Warning: the last row of each key waits in %q for the next row, and windows after it wait for "+
					"the end of the input, but %s. To limit the wait, give its frame a Lookahead.",
					n.Spec.Name, unbounded[i])
			} else { // SQL has no such limit, and puts no window after it
				a.thenNotice("Warning: the last row of each key waits in %q for the next row, but %s. To get results that "+
					"later rows correct, use a materialized view.", n.Spec.Label(), unbounded[i])
			}
		}
		if n.Spec.Kind == plan.KindFinal && n.In[0].Changelog && unbounded[i] != "" {
			a.thenNotice("Warning: the rows of %q are emitted only when the input ends, but %s. To get results "+
				"earlier, replace final = true with changes = true and start over with --fresh, or use a table or a "+
				"compacted topic with a key.",
				n.Spec.Name, unbounded[i])
		}
	}
}
