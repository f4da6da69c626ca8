package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/startup/teardown"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// anyTerm lets an invocation mark any manifest as failing. It has committed no term yet, and would
// have taken the job over with its first commit.
const anyTerm = math.MaxUint64

// recorder stores the outages of a process and the failure or recovery of its job in the bucket.
// The process must be an invocation or hold the leadership.
type recorder struct {
	host    *host
	starter *starter
	flags   startup.Flags
	until   time.Time // when it must stop writing; zero: never

	unstored *pb.Incident // the failure of the run, if it could not be stored
}

// record calls run, and stores how the job fares.
func (r *recorder) record(ctx context.Context, run func() (Outcome, error)) (Outcome, error) {
	h, monitor := r.host, &r.host.activity.monitor
	log, began := health.Log{Store: *h.store}, h.Clock.Now()
	polling, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	var poller sync.WaitGroup
	monitor.Invocation = r.flags.Invocation
	poller.Go(func() { monitor.Run(polling, log, h.activity.status) })
	outcome, err := run()
	stop()
	poller.Wait()
	after, cancel := r.afterRun(ctx)
	defer cancel()
	err = r.starter.followRemoval(after, outcome.Manifest, err)
	if errors.Is(err, ErrAborted) || errors.Is(err, teardown.ErrRemoved) || base.KindOf(err) == base.Fenced {
		return outcome, err
	}
	// The user sees the error of a local job. A deployment that has never started must show in the bucket.
	if isDeployed := r.flags.Invocation || r.flags.Cluster; !isDeployed && r.starter.hasNeverStarted() {
		return outcome, err
	}

	var storeErr error
	if d := h.activity.driver.Load(); d != nil && d.Manifest().GetBuild().GetStarts() > 0 {
		if err := log.Survive(after, r.ownTerm()); err != nil {
			h.Log.Warn("could not record that the process has not crashed", "error", err)
		}
	}
	wasFailing := !r.starter.failingSince.IsZero()
	if failure := r.failureOf(ctx, err); failure != nil {
		since := cmp.Or(r.starter.failingSince, began)
		if now := h.Clock.Now(); since.After(now) { // the run began with a clock that was ahead
			since = now
		}
		outcome.Stalled = h.Clock.Now().Sub(since)
		if storeErr = log.Fail(after, failure, r.ownTerm(), since); storeErr != nil {
			r.unstored = failure
		}
	} else if outcome.AlreadyFinished && (!r.flags.Invocation || wasFailing) {
		storeErr = log.Resolve(after, anyTerm) // a finished job makes no commit that could resolve a failure
	} else if wasFailing {
		storeErr = log.Resolve(after, r.ownTerm())
	}
	if d := h.activity.driver.Load(); d != nil {
		endsWhenIdle := r.flags.UntilIdle && !r.flags.Cluster
		caughtUp := err == nil && endsWhenIdle && !outcome.StopRequested
		storeErr = errors.Join(storeErr, monitor.End(after, log, d.Manifest(), caughtUp))
	}
	if storeErr != nil {
		h.Log.Warn("could not store the job's health in the bucket", "error", storeErr)
	}
	monitor.Flush(after, log)
	return outcome, err
}

// afterRun returns a context that outlives a shutdown signal, but not an invocation's deadline.
func (r *recorder) afterRun(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx = context.WithoutCancel(ctx)
	if r.until.IsZero() {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, r.until)
}

// ownTerm returns the highest term whose manifest this process may rewrite, or 0.
func (r *recorder) ownTerm() uint64 {
	if d := r.host.activity.driver.Load(); d != nil && d.Manifest() != nil {
		return d.Manifest().Term
	}
	if a := r.starter.admission; a != nil && a.await() == nil {
		return anyTerm
	}
	return 0
}

// failureOf returns the incident for a run's error, or nil if the job has not failed.
func (r *recorder) failureOf(ctx context.Context, err error) *pb.Incident {
	started := r.host.activity.driver.Load() != nil
	_, noInput := errors.AsType[*startup.NoInputError](err)
	switch {
	case errors.Is(err, ErrDeadline) && !started:
		err = fmt.Errorf("the job could not start: %w", errors.Join(err, r.starter.retrier.last))
	case err == nil, err == context.Cause(ctx) && !errors.Is(err, errOutage), noInput && r.flags.Invocation:
		return nil
	case r.starter.next.Own.StartOver && !started:
		return nil // the existing run is unaffected, and the user may have declined
	}
	if cause, _ := r.host.activity.watch.Outage(r.host.Clock.Now()); cause != "" && ctx.Err() != nil {
		err = fmt.Errorf("%w\nbucket: %s", err, cause)
	}
	failure := newFailure(err, started, r.host.Clock.Now())
	takesNoActions := r.flags.Invocation || r.flags.Cluster
	if takesNoActions && base.KindOf(err) == base.Invalid {
		failure.Remedy += " If the error asks for --resnapshot or --fresh, request that with sabot repair."
	}
	if r.host.activity.serves {
		failure.Remedy += " If the process is still serving clients, it retries by itself, and accepts sabot repair."
	}
	return failure
}

func newFailure(err error, started bool, now time.Time) *pb.Incident {
	x := checkpoint.NewIncident(pb.Incident_FAILURE, "", err.Error(), now)
	switch kind := base.KindOf(err); {
	case errors.Is(err, ErrDeadline):
		x.Remedy = "Check that the bucket, sources and sinks respond. If they do, raise the function's timeout or memory."
	case kind == base.Corrupt:
		x.Remedy = "Run sabot recover, which finds the damaged objects and the newest intact state."
	case kind == base.Retry:
		x.Remedy = "The cause may be temporary. Start the job again: it resumes from its last checkpoint."
	case !started:
		x.Remedy = "Fix the cause and start the job again, or go back to the previous version. No state has changed."
	default:
		x.Remedy = "Fix the cause and start the job again. It resumes from its last checkpoint."
	}
	return x
}

// recordUnopened stores why a process that would lead could not open its job, so that a broken
// deployment shows. It returns the failure if it has not stored it.
func recordUnopened(ctx context.Context, p Process, flags startup.Flags, cause error) (unstored *pb.Incident) {
	failure := newFailure(cause, false, p.Clock.Now())
	if checkpoint.CheckName(p.Job.Name) != nil {
		return failure
	}
	ctx, cancel := context.WithTimeout(ctx, firstResponseTimeout)
	defer cancel()
	store := checkpoint.Store{Bucket: p.Store, Paths: checkpoint.NewPaths(p.Job.Name), Clock: p.Clock}
	if p.Store == nil {
		var err error
		if store.Bucket, err = bucketurl.OpenExisting(ctx, p.Bucket); err != nil {
			return failure
		}
		defer store.Bucket.Close()
	}
	term := uint64(0)
	if flags.Invocation {
		term = anyTerm
	} else if _, _, err := store.ReadBare(ctx); err != nil && !flags.Cluster {
		return failure // a typo in a local job that has never run leaves nothing behind
	}
	if err := (health.Log{Store: store}).Fail(ctx, failure, term, p.Clock.Now()); err != nil {
		p.Log.Warn("could not store the job's health in the bucket", "error", err)
		return failure
	}
	return nil
}
