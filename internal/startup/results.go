package startup

import (
	"cmp"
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
		a.recordFailures(unbound)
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
		if _, isUnbound := a.facts.Unbound[resultOf(r)]; isUnbound {
			continue // it has a new record
		}
		n := a.successorOf(r)
		if n == nil && isRedefined(r, a.facts.Outline) {
			continue // an edit has removed it
		}
		if err := a.requireInputs(r, n); err != nil {
			return err
		}
		failed = append(failed, r)
	}
	a.recordFailures(append(failed, unbound...))
	return nil
}

// recordFailures adds the records of failed results to the first manifest.
func (a *analysis) recordFailures(failed []*pb.Result) {
	last := a.facts.Last.Manifest
	exposing := a.readersOfExcludedColumns()
	for i, r := range failed {
		showsSecret := r.Rows != nil && slices.ContainsFunc(exposing, func(n *plan.Node) bool { return n.Name == r.Operator })
		if showsSecret || checkpoint.HasDamagedRows(last, r, a.badObjects()) {
			failed[i] = proto.CloneOf(r)
			failed[i].Rows.Stage = nil
		}
	}
	checkpoint.RecordFailures(a.Manifest, last, failed)
	// A retry that has not even begun a build counts as a failure too, or it would be due again at once.
	for _, r := range checkpoint.FailedResults(a.Manifest) {
		if slices.ContainsFunc(a.intent.due, func(due *pb.Result) bool { return resultOf(due) == resultOf(r) }) {
			r.Failures++
			r.FailedUs = a.facts.Now.UnixMicro()
		}
	}
}

// readersOfExcludedColumns returns the results of the stored plan that read a column which a mirror has
// excluded since. If they fail, their last rows must not keep showing its values.
func (a *analysis) readersOfExcludedColumns() (results []*plan.Node) {
	if a.stored == nil {
		return nil
	}
	for _, source := range a.stored.Nodes {
		if source.Source == nil || source.Mirror == nil {
			continue
		}
		for _, column := range excludedFrom(a.Graph.Plan, source) {
			if source.ColumnIndex(column.Name) >= 0 {
				readers := readersOfColumn(a.stored, a.resumed, source.Name, column.Name)
				results = append(results, resultsAfter(a.stored, readers...)...)
			}
		}
	}
	return results
}

// recordIncidents notes in the first manifest the unasked copies and the failed results of a start.
func (a *analysis) recordIncidents() {
	if a.resumed == nil {
		return
	}
	last, in := a.facts.Last.Manifest, a.intent
	isNoted := map[[2]string]bool{}
	note := func(kind pb.Incident_Kind, subject, cause string) {
		if key := [2]string{kind.String(), subject}; !isNoted[key] {
			isNoted[key] = true
			incident := checkpoint.NewIncident(kind, subject, cause, a.facts.Now)
			a.Manifest.Incidents = checkpoint.AddIncident(a.Manifest.Incidents, incident)
			a.MustCommit = true
		}
	}
	for _, r := range in.remedied {
		note(pb.Incident_NEW_COPY, nameOfTable(a.facts.Stored, subjectOfCopy(a.facts.Stored, r)), cmp.Or(r.Change, r.Error))
	}
	for _, table := range in.damagedTables {
		note(pb.Incident_NEW_COPY, nameOfTable(a.facts.Stored, table), "the job's state is damaged: "+checkpoint.DescribeBad(a.badObjects()))
	}
	for _, r := range in.Rejections {
		if r.Cause == pb.Rejection_CHANGED_DESTINATION {
			note(pb.Incident_NEW_COPY, checkpoint.RecordOf(last, r.Operator).GetName(), r.Error)
		}
	}
	for _, r := range checkpoint.FailedResults(a.Manifest) {
		hasFailedBefore := func(was *pb.Result) bool { return was.Name == r.Name && was.Sink == r.Sink }
		if !checkpoint.IsDeclined(r) && !slices.ContainsFunc(checkpoint.FailedResults(last), hasFailedBefore) {
			note(pb.Incident_FAILED_RESULT, r.Name, checkpoint.FailureReason(r))
		}
	}
	losesLog := func(r *pb.Rejection) bool { return r.Cause == pb.Rejection_LOST_LOG }
	if in.damagedTables != nil || slices.ContainsFunc(slices.Concat(in.remedied, in.Rejections), losesLog) {
		checkpoint.CountLoss(a.Manifest, last, a.facts.Now)
	}
}

// nameOfTable returns the name by which users know a table, given that of its first source.
func nameOfTable(p *plan.Plan, table string) string {
	for _, n := range p.Nodes {
		if n.Source != nil && n.TableName() == table && n.Mirror != nil && !n.IsMirrorCatalog() {
			return n.Mirror.Name + "." + n.Mirror.Schema + "." + n.Mirror.Table
		}
	}
	return table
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
		isListed, whole := map[string]bool{}, wholeOf(source)
		for _, s := range checkpoint.SourceOf(a.Manifest, source.Name).GetSplits() {
			isListed[whole(s.Id)] = true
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
