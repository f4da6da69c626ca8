package startup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// Attempt is everything but the flags that a start takes into account. If an attempt fails, After
// returns the next one. The zero value is the plain first start of a process.
type Attempt struct {
	// Own is the action on the command line. Its author is present, so it is never refused: if it
	// cannot be carried out, the start fails.
	Own request.Action
	// StandbyOf is the fingerprint of the committed graph when the process became a standby. It is
	// empty if the process has not been one.
	StandbyOf string
	// IsAutomatic is set if a process starts its failed job again. Unlike a restart by the user, that
	// is no sign that the causes of failed results are gone, so they are not built again.
	IsAutomatic bool
	// Failed lists the errors with which results have ended the previous term.
	Failed []*pb.Rejection

	areVital     bool // the results of Failed cannot be set aside
	isLaterTerm  bool
	isNewScript  bool            // set only if requests of the owner are pending
	failedBefore []*pb.Rejection // in the term before that

	// ReadStart sets these fields.
	ofOwner, ofClients []request.Request
	unreadable         error // why the manifest is only good for starting over

	retry      []string                 // see Intent.Retry
	due        []*pb.Result             // see dueInTerm
	refusals   map[string]*plan.Refusal // of the statements of clients, by id
	oneRequest bool                     // apply at most one of these, to find out which is to blame
	only       []string                 // the ids of the requests of clients to settle; nil: all
	defaults   *connectors.Defaults     // nil: those of the stored plan; see changedDefaults
	blamed     []blamedRepair
	findings   findings
	misfits    map[planner.Result]string // see Intent.misfits
}

// findings are the conclusions of earlier attempts about failed results. They depend on the repairs
// and retries of those attempts, and are dropped along with them.
type findings struct {
	rejected rejected // replaces Attempt.Failed, unless it is empty
	futile   remedy   // this remedy and the earlier ones have not worked
}

// A remedy avoids setting failed results aside. They are tried in this order.
type remedy int

const (
	noRemedy     remedy = iota
	newSources          // like newSnapshots, but only for the readers of a changed column
	newSnapshots        // read the tables again that a migration has changed
	undoRequests        // revert the statements whose views have failed in their first build
)

func (r remedy) readsTables() bool { return r == newSources || r == newSnapshots }

// NextTerm returns the first attempt of the start that follows a term. failed lists the errors that
// have ended the term, c has its plan, and last is its last manifest.
func (a Attempt) NextTerm(failed []*pb.Rejection, c Containment, last *pb.Manifest) Attempt {
	mayRecover := slices.ContainsFunc(failed, func(r *pb.Rejection) bool { return c.hasRemedy(last, r) })
	areVital := mayRecover && !c.CanSetAside(last, failed)
	return Attempt{Failed: failed, areVital: areVital, failedBefore: a.Failed, isLaterTerm: true}
}

// Begin starts the job from head, up to its first commit. The attempt and the head must stem from
// ReadStart. Even with an error, Begin returns the last decision as far as it has come.
func Begin(ctx context.Context, env *Env, flags Flags, a Attempt, head checkpoint.Head) (Decision, Start, error) {
	return begin(ctx, env, flags, a, head, func(Decision, error) {})
}

// begin is like Begin, but also passes the result of each attempt to observe.
func begin(ctx context.Context, env *Env, flags Flags, a Attempt, head checkpoint.Head,
	observe func(Decision, error)) (Decision, Start, error) {
	began := env.Clock.Now()
	survived := func() {}
	if !a.isLaterTerm {
		a.isNewScript = len(request.Owner.Pending(a.ofOwner, head.Manifest)) > 0 && bringsNewScript(env, head.Manifest)
		a, survived = countAttempt(ctx, env, a, head.Manifest)
		if !a.IsAutomatic {
			a.retry = dueForRetry(Intent{Flags: flags, StandbyOf: a.StandbyOf}, head.Manifest, env.Clock.Now())
		}
	} else if a.Failed == nil {
		a.due = dueInTerm(flags, head.Manifest, env.Clock.Now())
		a.retry = namesToRetry(a.due)
	}
	var start Start
	defer func() {
		if !start.MoreRequests { // Otherwise the next start follows at once.
			env.outages.Clear()
		}
	}()
	apply := func(d Decision) (err error) {
		if err := checkNotCanceled(ctx, env, d.Intent.clients, began); err != nil {
			return err
		}
		start, err = Apply(ctx, env, d)
		return err
	}
	d, err := search(ctx, env, a, func(a Attempt) (Decision, error) {
		d, err := try(ctx, env, flags, a, head, apply)
		observe(d, err)
		return d, err
	})
	if err != nil {
		survived()
		return d, start, err
	}
	if head.Manifest == nil {
		request.Owner.Skip(start.Manifest.Instance, a.ofOwner)
		request.Clients.Skip(start.Manifest.Instance, a.ofClients)
	}
	d.Intent.repairs.notice(env)
	d.Intent.clients.noticeRefusals(env)
	return d, start, nil
}

// decideOnly is like Begin, but ignores the requests in the bucket, and performs no actions.
func decideOnly(ctx context.Context, env *Env, intent Intent, last *pb.Manifest) (Decision, error) {
	first := Attempt{Own: intent.Action, StandbyOf: intent.StandbyOf}
	return search(ctx, env, first, func(a Attempt) (Decision, error) {
		return try(ctx, env, intent.Flags, a, checkpoint.Head{Manifest: last}, func(Decision) error { return nil })
	})
}

// search makes attempts until one succeeds, or nothing is left to try.
func search(ctx context.Context, env *Env, a Attempt, attempt func(Attempt) (Decision, error)) (Decision, error) {
	for {
		d, err := attempt(a)
		next, ok := a.After(err)
		if !ok || ctx.Err() != nil {
			return d, a.explain(err)
		}
		if len(next.retry) < len(a.retry) || next.findings.futile > a.findings.futile { // no outcome records these
			env.Log.Warn("could not build the failed results again", "error", err)
		}
		a = next
	}
}

// failure is the error of an attempt, with its intent and its remedy.
type failure struct {
	error
	intent     Intent
	remedy     remedy
	wasDecided bool // an action of the decision has failed
}

func (f failure) Unwrap() error { return f.error }

// try makes one attempt. Its error is a failure, unless no other attempt can succeed.
func try(ctx context.Context, env *Env, flags Flags, a Attempt, head checkpoint.Head,
	apply func(Decision) error) (Decision, error) {
	last := head.Manifest
	env.Identify(last)
	intent := a.intent(flags, last, env.Clock.Now())
	d := Decision{Plan: env.Job.Outline, Intent: intent}
	if a.unreadable != nil && !intent.StartOver {
		return d, failure{error: a.unreadable, intent: intent}
	}
	var err error
	if intent.clients, err = storedClients(env, intent, last); err != nil {
		return d, failure{error: err, intent: intent}
	}
	intent, tried := a.withRemedy(intent, env.Job.Outline, last)
	if err := a.checkMaySetAside(intent, last, tried); err != nil {
		return d, err
	}
	intent = a.withStatements(intent, env.Job.Outline, last)
	if d, err = prepare(ctx, env, intent, head); err != nil {
		return d, failure{error: &ConnectorError{Err: err, First: last == nil}, intent: intent, remedy: tried}
	}
	if err := apply(d); err != nil {
		return d, failure{error: err, intent: intent, wasDecided: true}
	}
	return d, nil
}

// checkMaySetAside fails if a rejection that a remedy has left over may concern a vital result.
// CanContinue has approved only the rejections that no snapshot was expected to remedy.
func (a Attempt) checkMaySetAside(in Intent, last *pb.Manifest, tried remedy) error {
	if !a.rejected().areVital {
		return nil
	}
	for _, r := range in.Rejections {
		if wait := checkpoint.CopyWait(last, in.rejectedAt); wait > 0 && r.Cause == pb.Rejection_LOST_LOG {
			return base.WithKind(base.Invalid, fmt.Errorf("%s\n%s", r.Error, explainCopyWait(wait)))
		}
		if !tried.readsTables() || (isRepeated(r, a.failedBefore) && r.Cause != pb.Rejection_LOST_LOG) {
			return base.WithKind(base.Invalid, errors.New(r.Error))
		}
	}
	return nil
}

func explainCopyWait(wait time.Duration) string {
	return fmt.Sprintf("The job has had to copy its tables several times recently. To spare the database, it does "+
		"not begin another copy by itself for %s", max(time.Second, wait.Round(time.Second)))
}

// intent combines the flags, the requests of the owner and the failures of the previous term.
func (a Attempt) intent(flags Flags, last *pb.Manifest, now time.Time) Intent {
	in := Intent{Flags: flags}
	if a.isLaterTerm {
		in = LaterIntent(flags)
	}
	in.Action = a.Own
	in.StandbyOf = a.StandbyOf
	in.Retry = a.retry
	in.misfits = a.misfits
	in = a.withRepairs(in, last)
	if in.StartOver {
		return in
	}
	in.due, in.rejectedAt = a.due, now
	if i := slices.IndexFunc(a.Failed, isDamage); i >= 0 {
		in.damage = a.Failed[i]
	}
	for _, r := range a.rejected().all {
		if !isDamage(r) {
			in.Rejections = append(in.Rejections, r)
		}
	}
	return in
}

// LaterIntent returns the intent of a start between two terms of a process, without any request.
// No user is present to accept a loss, so the start may drop only the state of mirrored tables and
// failed results.
func LaterIntent(flags Flags) Intent {
	in := Intent{Flags: flags, isLaterTerm: true}
	in.AllowStateLoss = false
	in.Existing = ""
	return in
}

func (a Attempt) rejected() rejected {
	if a.findings.rejected.all != nil {
		return a.findings.rejected
	}
	return rejected{a.Failed, a.areVital}
}

// withRemedy adds the first remedy that may still work.
func (a Attempt) withRemedy(in Intent, outline *plan.Plan, last *pb.Manifest) (Intent, remedy) {
	for how := a.findings.futile + 1; how.readsTables(); how++ {
		if again, ok := in.withNewCopies(how, outline, last, a.failedBefore); ok {
			if !a.rejected().areVital { // Otherwise an undo that fails would stop the job.
				again.clients, _ = in.clients.undoFailedBuilds(again, last)
			}
			return again, how
		}
	}
	if reverted, ok := in.clients.undoFailedBuilds(in, last); ok && a.findings.futile < undoRequests {
		in.clients = reverted
		return in, undoRequests
	}
	return in, noRemedy
}

// After returns the attempt that follows the error of this one, and reports whether there is any.
// It does no I/O, and does not modify the receiver.
//
// Each step gives something up. If a request is not the cause of the error, the attempt without it
// fails too. Nothing is committed then, so the request stays pending.
func (a Attempt) After(err error) (Attempt, bool) {
	f, ok := errors.AsType[failure](err)
	_, isInterrupted := errors.AsType[interrupted](err)
	if !ok || isInterrupted || base.KindOf(err) == base.Fenced {
		return a, false
	}
	found, isRejected := errors.AsType[rejected](err)
	unfit, isMisfit := errors.AsType[misfit](err)
	changed, hasNewDefaults := errors.AsType[changedDefaults](err)
	repair, hasRepair := f.intent.repairs.suspect()
	hasRepair = hasRepair && !a.Own.IsRepair()
	switch {
	case hasNewDefaults:
		a.defaults = &changed.now
	case f.remedy.readsTables() && base.KindOf(err) == base.Retry:
		return a, false // An outage must not set views aside.
	case isRejected:
		a.findings = findings{rejected: found}
	case f.remedy.readsTables() && a.retry != nil:
		a.retry = nil // A result that still fails must not take the table's readers with it.
	case f.remedy == newSources, f.remedy != noRemedy && !a.rejected().areVital:
		a.findings.futile = f.remedy
	case f.intent.clients.applied != nil:
		return a.blameStatements(f.intent.clients, err), true
	case a.retry != nil && (hasRepair || !f.wasDecided || a.isLaterTerm):
		a.retry = nil // These retries are automatic, so they must not fail the start.
		a.findings = findings{}
	case isMisfit && !hasRepair:
		a.misfits = unfit.results
		a.findings = findings{} // The remedies and requests may have failed only because of these results.
		a.refusals = nil
	case hasRepair:
		a.blamed = append(slices.Clip(a.blamed), blamedRepair{repair, f.error, f.intent.repairs.withholdsConsent})
		a.findings = findings{}
	default:
		return a, false
	}
	return a, true
}

// explain adds the earlier causes to the error of the last attempt. The error may be nil.
func (a Attempt) explain(err error) error {
	f, ok := errors.AsType[failure](err)
	if !ok {
		return err
	}
	if err = f.error; base.KindOf(err) == base.Fenced {
		return err
	}
	_, isExplained := errors.AsType[explained](err)
	lacksCause := len(f.intent.Rejections) > 0 && !isExplained && !f.wasDecided
	if f.intent.damage != nil && base.KindOf(err) == base.Invalid {
		err = base.Damaged(fmt.Errorf("%s\nThe job cannot replace this state by itself: %v", f.intent.damage.Error, err))
	} else if f.remedy.readsTables() && base.KindOf(err) == base.Invalid {
		err = fmt.Errorf("%s\nThe job cannot follow this change by itself: %w", f.intent.remedied[0].Error, err)
	} else if lacksCause && base.KindOf(err) == base.Invalid {
		err = fmt.Errorf("%s\nThe job cannot continue without the results that this concerns: %w",
			f.intent.Rejections[0].Error, err)
	}
	for _, b := range slices.Backward(a.blamed) {
		if base.KindOf(b.err) == base.Retry { // After the outage, the repair may let the job start.
			return b.err
		}
		if b.isPostponed {
			b.err = fmt.Errorf("%w\nA repair and a new script each need their own --allow-state-loss", b.err)
		}
		err = fmt.Errorf("the requested repair (%s) has failed: %v\nIt stays pending, unless you withdraw it with "+
			"sabot repair --cancel. The job cannot start without it either: %w", b.Request, b.err, err)
	}
	return err
}
