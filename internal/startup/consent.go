package startup

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Setting a view aside removes its state from the job. If its input may expire, a later build
// cannot replace that state. A view of the script then stops the job, and so does a client view:
// once the cause is fixed, both continue where they were.
//
// However, no client may stop the job. If a client can have caused the failure, the view is set
// aside all the same, and a savepoint keeps its state until someone gives it up. The same applies to
// any result that a stop would not help; see losesChanges.

// savedState is the copy of a savepoint that the action SaveState writes.
type savedState struct {
	manifest *pb.Manifest
	pin      *pb.Pin
}

// protectState applies these rules to the failures that the first manifest records, whichever step
// of the start has found them.
func (a *analysis) protectState() error {
	if a.resumed == nil {
		return nil
	}
	a.releaseSavepoints()
	last := a.facts.Last.Manifest
	affected := a.viewsAffectedByClients()
	var endangered []*pb.Result
	var reasons []string
	for _, r := range checkpoint.FailedResults(a.Manifest) {
		isSame := func(was *pb.Result) bool { return was.Name == r.Name && was.Sink == r.Sink }
		if !r.Failure.LosesInput || slices.ContainsFunc(checkpoint.FailedResults(last), isSame) {
			continue // It can be built again, or an earlier start has set it aside.
		}
		endangered = append(endangered, r)
		if !overlap(r.Failure.Views, affected) && !losesChanges(a.stored, r.Failure.Cause, a.stored.Node(r.Operator)) {
			reasons = append(reasons, fmt.Sprintf("the client view %q would lose state that may be impossible to "+
				"build again: %s", r.Name, r.Failure.Error))
		}
	}
	if reasons != nil && !a.intent.ownerAcceptsLoss {
		return explained{a.facts.cannotResume(reasons, setAsideHelp)}
	}
	if endangered == nil || a.isDamaged() {
		return nil
	}
	id := a.facts.NewRun // random, and otherwise unused in a run that continues
	a.saved.manifest, a.saved.pin = checkpoint.SaveLast(a.Manifest, last, id, "set-aside-"+id, a.facts.Now)
	a.then(SaveState)
	for _, r := range endangered {
		r.Failure.Savepoint = id
		a.thenNotice("The savepoint %q keeps the state of the %s %q.", a.saved.pin.Name, checkpoint.KindOfResult(r), r.Name)
	}
	return nil
}

// viewsAffectedByClients returns the views that clients have changed in this start, or can have
// made fail.
func (a *analysis) viewsAffectedByClients() []string {
	views := slices.Clone(a.intent.clients.touched)
	for _, r := range a.intent.Rejections {
		isInQuery := r.Cause == pb.Rejection_OPERATOR || r.Cause == pb.Rejection_CRASHES
		followsJob := false // a client may have dropped or changed the view of that job
		if n := a.stored.Node(r.Operator); n != nil {
			_, followsJob = n.Follows()
		}
		if !isInQuery && !followsJob {
			continue
		}
		for _, n := range resultsFailedBy(a.stored, a.facts.Last.Manifest, r) {
			if n.View != nil {
				views = append(views, n.View.Name)
			}
		}
	}
	return views
}

// releaseSavepoints removes the savepoints whose failed views a client has dropped or replaced, or
// the owner has given up. If a view goes in any other way, its savepoint stays like one of the
// user's.
func (a *analysis) releaseSavepoints() {
	if len(a.intent.clients.applied) == 0 && !a.intent.AllowStateLoss {
		return
	}
	before, after := checkpoint.FailureSavepoints(a.facts.Last.Manifest), checkpoint.FailureSavepoints(a.Manifest)
	checkpoint.DropPins(a.Manifest, func(p *pb.Pin) bool { return before[p.Id] && !after[p.Id] })
}
