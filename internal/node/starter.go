package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/edit"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/objstore"
)

// maxInputPoll is the longest interval between polls for a job's first input.
const maxInputPoll = 5 * time.Second

// rehearsalTimeout bounds the time that a rehearsal adds to a start.
const rehearsalTimeout = 30 * time.Second

// starter obtains the first manifest of each term of a process, and remembers what the starts have
// found.
type starter struct {
	host      *host
	env       *startup.Env
	retrier   *retrier
	admission *admission // nil unless the process is an invocation
	flags     startup.Flags
	metrics   io.Writer // receives CloudWatch metrics; may be nil

	next         startup.Attempt // with which the next start begins
	first        *counts         // at the first start that succeeded; nil until then
	found        *pb.Manifest    // the manifest from which that start has resumed; may be nil
	foundAt      time.Time       // when that start has ended
	failingSince time.Time       // from the manifest that a start has found; zero if the job was healthy
	isNew        bool            // the latest start has found no manifest
}

// newStarter returns a starter, which the caller must close.
func newStarter(h *host, c Coordination, p patience) *starter {
	env := &startup.Env{Job: h.program, Bucket: h.Bucket, Store: h.store, Relist: c.Relist, Clock: h.Clock, Log: h.Log,
		Notice: h.Notice, Confirm: c.Confirm, Home: c.Home, Reconnectors: c.Reconnectors}
	return &starter{host: h, env: env, flags: c.Flags, next: startup.Attempt{Own: c.Action},
		retrier: &retrier{patience: p, process: h.Process}}
}

func (s *starter) close() {
	if err := s.env.Close(); err != nil {
		s.host.Log.Warn("could not close the source clients", "error", err)
	}
}

// hasNeverStarted reports whether the job is known to have no manifest, and this process has not tried to commit one.
func (s *starter) hasNeverStarted() bool { return s.isNew && s.host.activity.driver.Load() == nil }

// rehearse fails if this process would refuse to resume the job. It runs before a takeover and
// before standing by, so that a bad version fails while the old one still leads.
func (s *starter) rehearse(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, rehearsalTimeout)
	defer cancel()
	old, _, err := s.host.store.Read(ctx)
	if err := s.host.clock.check(ctx); base.KindOf(err) == base.Invalid {
		return err
	}
	if err != nil || s.next.Own.StartOver || old.Instance.GetRemoving() {
		return nil // the start reports errors
	}
	requests, err := request.Owner.Read(ctx, s.host.store)
	changesStart := func(r request.Request) bool { return !r.IsEmpty() && !r.HasOnlyRows() }
	if err != nil || slices.ContainsFunc(request.Owner.Pending(requests, old), changesStart) {
		return nil // the repair may be what lets this version resume
	}
	d, err := startup.Rehearse(ctx, s.env, startup.Intent{Flags: s.flags, Action: s.next.Own}, old)
	if err != nil && s.host.hasRemovalBegun(ctx) {
		return nil // the rehearsal may have missed a slot or an object that has just been deleted
	}
	_, refused := errors.AsType[*startup.ResumeError](err)
	if !refused && base.KindOf(err) == base.Invalid && !errors.Is(err, connectors.ErrNoInput) && ctx.Err() == nil {
		return err // as for a script that does not compile
	}
	if !refused || d == nil || d.Verdict() == edit.Drain {
		return nil // the leader may yet be drained
	}
	return startup.ExplainStartOver(ctx, s.env, s.env.Job.Outline, old, err)
}

// start prepares the first manifest to commit, retrying through outages. If the job has already
// finished, it returns no manifest, but the job's outcome.
func (s *starter) start(ctx context.Context, t tenure) (start startup.Start, before Outcome, err error) {
	s.next.StandbyOf = t.standbyOf
	for err == nil {
		err = s.retrier.retry(ctx, func() (err error) {
			start, before, err = s.try(ctx)
			return err
		})
		none, ok := errors.AsType[*startup.NoInputError](err)
		if !ok || !shouldAwaitInput(s.flags, none) {
			break
		}
		err = s.awaitInput(ctx, t, none)
	}
	if err != nil || start.Manifest == nil || s.first != nil {
		return start, before, err
	}
	s.first = new(countsOf(start.Manifest))
	if s.flags.Invocation { // A process would keep it in memory for good.
		s.found, s.foundAt = start.Last.Manifest, time.Now()
	}
	if t.predecessor != "" {
		killed := checkpoint.NewIncident(pb.Incident_KILLED, "", t.predecessor, s.host.Clock.Now())
		start.Manifest.Incidents = checkpoint.AddIncident(start.Manifest.Incidents, killed)
	}
	return start, before, nil
}

func (s *starter) try(ctx context.Context) (start startup.Start, before Outcome, err error) {
	head, attempt, err := startup.ReadStart(ctx, s.env, s.flags, s.next)
	if a := s.admission; a != nil && s.first == nil {
		if refusal := a.await(); refusal != nil {
			before = s.outcome(s.env.Job.Outline, head.Manifest)
			before.Stalled = a.stalled(head.Manifest)
			return start, before, refusal
		}
		if a.hasWaited {
			head, attempt, err = startup.ReadStart(ctx, s.env, s.flags, s.next)
		}
	}
	if hasRefused, err := s.serveRemoval(ctx, attempt.OwnerLog(), head); err != nil {
		return start, before, err
	} else if hasRefused {
		return s.try(ctx)
	}
	if err != nil {
		return start, before, fmt.Errorf("read the job's last checkpoint: %w", err)
	}
	last := head.Manifest
	s.isNew = last == nil
	if err := s.host.clock.check(ctx); err != nil {
		return start, before, err
	}
	if us := last.GetFailingSinceUs(); us != 0 {
		s.failingSince = time.UnixMicro(us)
	}
	if previous := s.host.activity.driver.Load(); previous != nil && last.GetTerm() > previous.Manifest().GetTerm() {
		attempt.Failed = nil // another invocation has run since, perhaps with another plan
	}
	d, start, err := startup.Begin(ctx, s.env, s.flags, attempt, head)
	if inbox := connectors.InboxFrom(ctx); inbox != nil && err == nil {
		inbox.MarkOffered()
	}
	_, preparing := errors.AsType[*startup.ConnectorError](err)
	lacksState := preparing && errors.Is(err, objstore.ErrNotFound) && last != nil
	if lacksState {
		err = s.rootCause(ctx, d.Intent.StartOver, head.Version, last, err)
	}
	if d.Mode == startup.Finished {
		before = s.outcome(d.Plan, last)
		before.AlreadyFinished = true
		before.StartOverDeletes = startup.StartOverDeletes(ctx, s.env, d.Plan, last)
		return start, before, err
	}
	if err == nil && s.isNew {
		return start, before, s.recheckRemoval(ctx, start.Manifest)
	} else if err == nil {
		return start, before, nil
	}
	return start, s.outcome(d.Plan, last), startup.ExplainStartOver(ctx, s.env, d.Plan, last, err)
}

// rootCause replaces an error of an invocation that is only a symptom. An invocation reads state
// before it has committed a term or compared CURRENT with its backup. That state is gone if CURRENT
// is outdated, or if another process has committed since version began. last is this invocation's
// last manifest.
func (s *starter) rootCause(ctx context.Context, startsOver bool, began objstore.Version, last *pb.Manifest,
	err error) error {
	if !s.flags.Invocation || err == nil || base.KindOf(err) == base.Fenced || ctx.Err() != nil {
		return err
	}
	now, version, readErr := s.host.store.FindNewest(ctx)
	if base.KindOf(readErr) == base.Corrupt && !startsOver {
		return readErr
	}
	if readErr == nil && version != began && now.Nonce != last.GetNonce() {
		return base.WithKind(base.Fenced, fmt.Errorf("%w: %w", takenOver(s.host.Job.Name), err))
	}
	return err
}

// endTerm prepares the next start. replan is nil unless the term has ended for a new plan.
func (s *starter) endTerm(replan *coord.Replan, p *plan.Plan, last *pb.Manifest) {
	var failed []*pb.Rejection
	if replan != nil {
		failed = replan.Rejections
	}
	s.next = s.next.NextTerm(failed, startup.Containment{Plan: p, NoSelfHealing: s.flags.NoSelfHealing}, last)
}

// outcome returns the Outcome of a committed manifest, which may be nil.
func (s *starter) outcome(p *plan.Plan, manifest *pb.Manifest) Outcome {
	o := Outcome{Manifest: manifest, Rolls: rollPolicies(p),
		SlowSinks: slowSinks(checkpoint.Backlogs(manifest, s.host.Clock.Now()))}
	if now := countsOf(manifest); s.first != nil && s.first.run == now.run {
		o.NewLate, o.NewDead = max(0, now.late-s.first.late), max(0, now.dead-s.first.dead)
	}
	return o
}

// shouldAwaitInput reports whether the process should wait for the missing input. If a bounded
// source has none, its path is probably wrong.
func shouldAwaitInput(flags startup.Flags, none *startup.NoInputError) bool {
	bounded := func(source *plan.Node) bool { return startup.DiscovererOf(source) == nil }
	return !flags.UntilIdle && !flags.Drain && !slices.ContainsFunc(none.Sources, bounded)
}

// awaitInput polls until no source reports missing input. The process is healthy meanwhile, because
// jobs are usually deployed before their first file arrives.
func (s *starter) awaitInput(ctx context.Context, t tenure, none *startup.NoInputError) error {
	h := s.host
	h.activity.started.Store(true)
	h.activity.awaitsInput.Store(true)
	defer h.activity.awaitsInput.Store(false)
	h.Notice("The job is waiting for its first input: " + none.Error())
	if h.OnWait != nil {
		h.OnWait()
	}
	h.activity.releaseWorkers(ctx)
	req := none.Request
	req.Notice = func(string) {} // the next attempt to start shows them
	reasons := map[string]string{}
	empty := func(n *plan.Node) bool {
		source := n.Name
		_, _, err := n.Impl.(connectors.Source).Describe(ctx, req)
		if !errors.Is(err, connectors.ErrNoInput) {
			return false
		}
		if last := reasons[source]; last != "" && last != err.Error() { // for example, the first file is unreadable
			h.Notice(fmt.Sprintf("Source %q still has no input: %v", source, err))
		}
		reasons[source] = err.Error()
		return true
	}
	var reported time.Time
	polled := h.Clock.Now()
	for wait := minBackoff; ; wait = min(2*wait, maxInputPoll) {
		if now := h.Clock.Now(); s.metrics != nil && now.Sub(reported) >= reportInterval {
			reportWaiting(h, s.metrics, now)
			reported = now
		}
		if h.Clock.Sleep(ctx, wait) != nil {
			return context.Cause(ctx)
		}
		select {
		case <-h.Abort:
			return ErrAborted
		case <-t.lost:
			return takenOver(h.Job.Name)
		default:
		}
		if now := h.Clock.Now(); now.Sub(polled) >= removalPoll {
			polled = now
			if h.hasPendingRemoval(ctx) {
				return nil
			}
		}
		if !slices.ContainsFunc(none.Sources, empty) {
			return nil
		}
	}
}
