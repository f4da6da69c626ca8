package startup

import (
	"context"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/dryrun"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/worker/lane"
	"github.com/sabot-stream/sabot/objstore"
)

// Start is a decision whose actions have been performed.
type Start struct {
	Last     checkpoint.Head // the head that the first commit replaces
	Plan     *plan.Plan      // as in Decision
	Graph    *planner.Graph
	Manifest *pb.Manifest // to commit; nil if the job has finished

	StartsOver bool // as in Intent
	MustCommit bool // as in Decision
	MoreInput  bool // new input must wait until the closing job has finished
	// MoreRequests is set if requests wait for another start, which should follow at once.
	MoreRequests bool
	// MissingIn names the sources whose listing lacks a split that the job has not read to its end.
	MissingIn []string

	mirrors []plannedMirror // for the Amender
}

// Resumes reports whether an unfinished run continues with the same graph.
func (s Start) Resumes() bool {
	last := s.Last.Manifest
	unfinished := last != nil && last.FinishedUs == 0
	return unfinished && last.Run == s.Manifest.Run && last.Fingerprint == s.Manifest.Fingerprint
}

// Apply performs the actions of a decision that has a course. They complete the decision's manifest in
// place, so a decision can be applied only once. If Apply fails, the job's last checkpoint is intact,
// and the caller may decide again.
func Apply(ctx context.Context, env *Env, d Decision) (Start, error) {
	a := newApplier(env, d)
	var used resources
	if d.Manifest != nil { // first, because the checks of sinks may create and alter tables
		var err error
		if used, err = claimResources(ctx, env, d); err != nil {
			return Start{}, &ConnectorError{Err: err, First: d.last.Manifest == nil}
		}
	}
	for _, action := range d.Actions {
		var err error
		switch action.Kind {
		case StoreScript:
			err = storeScript(ctx, env.Store, d)
		case SaveState:
			err = env.Store.WriteCopy(ctx, d.saved.manifest, d.saved.pin)
		case CheckBucket:
			err = checkBucket(ctx, env)
		case ClaimOutputs:
			err = a.claimOutputs(ctx)
			if err != nil && d.Intent.repairs.deletesOutput() && objstore.IsTransient(err) {
				err = interrupted{err}
			}
		default:
			if err = a.prepareJob(ctx, action); err != nil {
				err = &ConnectorError{Err: err, First: d.last.Manifest == nil}
			}
		}
		if err != nil {
			return Start{}, err
		}
	}
	if d.Manifest == nil {
		return a.start, nil
	}
	env.warnOfFileOrder(d.Manifest, d.Plan)
	a.start.MoreRequests = d.Intent.clients.deferred || d.Intent.repairs.deferred
	a.handOver(ctx)
	a.recordInstance(ctx, used)
	if checkpoint.FilesSetAside(d.Manifest) < checkpoint.FilesSetAside(d.last.Manifest) {
		a.start.MustCommit = true // or the page would keep reporting a file that has been deleted
	}
	return a.start, nil
}

// applier carries the results of earlier actions to later actions.
type applier struct {
	env   *Env
	d     Decision
	sinks *sinkChecker
	start Start
}

func newApplier(env *Env, d Decision) *applier {
	return &applier{
		env:   env,
		d:     d,
		sinks: newSinkChecker(env, d.basis, d.Graph, d.Manifest),
		start: Start{Last: d.last, Plan: d.Plan, Graph: d.Graph, Manifest: d.Manifest, MustCommit: d.MustCommit,
			StartsOver: d.Intent.StartOver, mirrors: d.mirrors},
	}
}

// prepareJob performs an action on the job's state, sources or sinks, and shows its notices.
func (a *applier) prepareJob(ctx context.Context, action Action) (err error) {
	switch action.Kind {
	case CheckChangedSinks:
		err = a.sinks.check(ctx, action.Changed)
	case CheckSinks:
		// A check may create its destination, which would stay behind if another sink were refused.
		if a.d.last.Manifest == nil && len(a.sinks.checks(nil)) > 1 {
			err = a.sinks.check(dryrun.With(ctx, nil), nil)
		}
		if err == nil {
			err = a.sinks.check(ctx, nil)
		}
	case RecheckSinks:
		err = a.sinks.recheck(ctx)
		if a.sinks.hasMissed.Load() && a.sinks.resumed != nil {
			checkpoint.SkipNumbers(a.d.Manifest, a.sinks.resumed, a.env.Clock.Now())
		}
	case DiscoverSplits:
		r := refresher{Lister: NewLister(a.env, a.d.Plan), basis: a.d.basis, manifest: a.d.Manifest}
		err = r.refresh(ctx)
		lane.FlowOf(a.d.Graph).Reopen(a.d.Manifest)
		a.start.MustCommit = a.start.MustCommit || r.mustCommit
		a.start.MoreInput = r.moreInput
		a.start.MissingIn = r.missingIn
	}
	if err != nil {
		return err
	}
	for _, text := range action.Notices {
		a.env.Notice(text)
	}
	return nil
}

// claimOutputs records the findings of the sink checks, makes their destinations consistent with
// the state, and takes ownership of them.
func (a *applier) claimOutputs(ctx context.Context) error {
	a.recordSinks()
	deletions, err := a.reconcile(ctx)
	if err != nil {
		return err
	}
	if a.d.Intent.AllowStateLoss && acceptForeignRows(ctx, a.env, a.d.Plan, a.d.Manifest) {
		a.start.MustCommit = true
	}
	deletions = append(deletions, a.replacedTables()...)
	deletions = append(deletions, a.sinks.outgrownTables()...)
	err = claim(ctx, a.env, a.d.Intent, a.d.Plan, a.d.last.Manifest, a.d.Manifest, deletions, a.sinks.recreateTables)
	if err != nil {
		return err
	}
	err = a.prepareTables(ctx)
	a.recordSinks()
	return err
}

func (a *applier) recordSinks() {
	if a.sinks.record() {
		a.start.MustCommit = true
	}
}

func (a *applier) reconcile(ctx context.Context) ([]removal, error) {
	c := reconciler{env: a.env, intent: a.d.Intent, inspected: a.sinks.inspected, graph: a.d.Graph,
		old: a.d.last.Manifest, stored: a.d.basis.stored, manifest: a.d.Manifest}
	return c.reconcile(ctx)
}

// storeScript commits the manifest of a finished run with another text of its SQL, and with the
// refusals of repairs.
func storeScript(ctx context.Context, store *checkpoint.Store, d Decision) error {
	finished := d.last
	p, err := checkpoint.PlanOf(finished.Manifest)
	if err != nil {
		return err
	}
	p = new(*p)
	p.Script, p.Relations = d.Plan.Script, d.Plan.Relations
	next := checkpoint.TakeOver(finished.Manifest)
	request.Owner.Settle(next.Instance, d.Intent.repairs.refused)
	if next.Plan, err = p.Encode(); err != nil {
		return err
	}
	if _, err := store.Commit(ctx, next, finished.Version); err != nil {
		return err
	}
	if err := store.WriteBackup(ctx, next); err != nil {
		return err
	}
	_, _, err = store.Sweep(ctx, func() *pb.Manifest { return next }) // deletes the previous text
	return err
}
