package startup

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Setting a result aside removes its state from the job. If its input may expire, a later build cannot
// replace that state, so a savepoint keeps it until someone gives it up.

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
	var endangered []*pb.Result
	var reasons []string
	for _, r := range checkpoint.FailedResults(a.Manifest) {
		isSame := func(was *pb.Result) bool { return was.Name == r.Name && was.Sink == r.Sink }
		if !r.Failure.LosesInput || slices.ContainsFunc(checkpoint.FailedResults(last), isSame) {
			continue // It can be built again, or an earlier start has set it aside.
		}
		endangered = append(endangered, r)
		// The author of an edit is present, and can undo it. The edit has checked the requests of clients.
		mustAsk := a.isEditOfScript() || (a.intent.NoSelfHealing && a.intent.clients.applied == nil)
		if r.Failure.Cause == pb.Rejection_UNBOUND && mustAsk {
			reasons = append(reasons, fmt.Sprintf("the %s %q would lose state that may be impossible to "+
				"build again: %s", checkpoint.KindOfResult(r), r.Name, r.Failure.Error))
		}
	}
	if reasons != nil && !a.intent.AllowStateLoss {
		return explained{a.facts.cannotResume(reasons, setAsideHelp)}
	}
	if endangered == nil {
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
