package startup

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
)

// recordResults brings the records of the results in the first manifest up to date.
func (a *analysis) recordResults() error {
	checkpoint.RecordResults(a.Manifest, a.Graph.Plan)
	checkpoint.PlanSwaps(a.Manifest, a.Graph.Plan)
	last := a.facts.Last.Manifest
	unbound := a.unboundResults()
	if !a.intent.continuesFailures(last) {
		checkpoint.RecordFailures(a.Manifest, last, unbound)
		return nil
	}
	failed, err := newFailures(a.facts.Outline, a.intent, last)
	if err != nil {
		return err
	}
	for _, text := range checkpoint.FailureWarnings(failed) {
		a.thenNotice("%s", text)
	}
	for _, r := range checkpoint.FailedResults(last) {
		if r.Mirror != "" { // it has neither rows nor input to keep
			failed = append(failed, r)
			continue
		}
		if _, isUnbound := a.facts.Unbound[r.Name]; isUnbound && !r.Sink {
			continue // it has a new record
		}
		n := a.successorOf(r)
		if n == nil && isRedefined(r, a.facts.Outline) {
			continue // an edit has removed it
		}
		if err := a.requireInputs(r, n); err != nil {
			return err
		}
		if a.isDamaged() && r.Rows != nil {
			r = proto.CloneOf(r)
			r.Rows.Stage = nil
		}
		failed = append(failed, r)
	}
	checkpoint.RecordFailures(a.Manifest, last, append(failed, unbound...))
	return nil
}

// successorOf returns the view or sink of the plan that has the name of a failed one, or nil.
func (a *analysis) successorOf(failed *pb.Result) *plan.Node {
	for _, r := range a.Manifest.Results {
		if r.Name == failed.Name && r.Sink == failed.Sink {
			return a.Graph.Plan.Node(r.Operator)
		}
	}
	return nil
}

// requireInputs refuses to build a failed result again as n, which may be nil, if input of its
// earlier rows has vanished since the failure. Otherwise the build goes on to watch that input.
func (a *analysis) requireInputs(failed *pb.Result, n *plan.Node) error {
	if n == nil || a.intent.AllowStateLoss {
		return nil
	}
	build := a.Manifest.Build
	for _, source := range a.Graph.Plan.SourcesOf(n) {
		isSame := func(in *pb.RequiredInput) bool { return in.Location == plan.Hash(source.Source.Identity) }
		i := slices.IndexFunc(failed.Failure.Inputs, isSame)
		if i < 0 || !slices.Contains(build.GetSources(), source.Name) {
			continue
		}
		isListed := map[string]bool{}
		for _, s := range checkpoint.SourceOf(a.Manifest, source.Name).GetSplits() {
			isListed[s.Id] = true
		}
		for _, id := range failed.Failure.Inputs[i].Splits {
			if !isListed[id] {
				return a.facts.cannotResume([]string{fmt.Sprintf("the %s %q is built again, and may lack the rows of %s, "+
					"which is no longer among its inputs", checkpoint.KindOfResult(failed), failed.Name, id)}, LossHelp)
			}
		}
		if !slices.Contains(build.Whole, source.Name) {
			build.Whole = append(build.Whole, source.Name)
		}
	}
	return nil
}
