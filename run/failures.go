package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// anyTerm lets an invocation mark any manifest as failing. It holds no lease, and would have taken
// the job over with its first commit.
const anyTerm = math.MaxUint64

// monitored calls run, and stores its outages and its failure or recovery in the bucket. The caller
// must be an invocation or hold the leadership.
func (r *jobProcess) monitored(ctx context.Context, leader objstore.Leadership,
	run func() (Result, error)) (Result, error) {
	log, began := health.Log{Store: *r.store}, r.opt.Clock.Now()
	if s, ok := leader.(objstore.Successor); ok && !r.opt.TakeOver {
		r.predecessor = s.Predecessor()
	}
	var unstored *pb.Incident
	if r.opt.invocation != nil && r.opt.ownsProcess {
		var file *health.CrashFile
		if file, unstored = health.OpenCrashFile(r.opt.Bucket); file != nil {
			defer func() { file.Close(unstored) }()
		}
		// Store it now, because this invocation may die in the same way.
		if unstored != nil && log.Fail(ctx, unstored, anyTerm, began) == nil {
			unstored = nil
		}
	}
	polling, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	var monitor sync.WaitGroup
	r.monitor.Invocation = r.opt.invocation != nil
	monitor.Go(func() { r.monitor.Run(polling, log, r.status) })
	res, err := run()
	stop()
	monitor.Wait()
	if errors.Is(err, ErrAborted) || sabot.KindOf(err) == sabot.Fenced {
		return res, err
	}

	after, cancel := r.opt.afterRun(ctx)
	defer cancel()
	var storeErr error
	if failure := r.failureOf(ctx, err); failure != nil {
		since := cmp.Or(r.failingSince, began)
		res.Stalled = r.opt.Clock.Now().Sub(since)
		if storeErr = log.Fail(after, failure, r.ownTerm(), since); storeErr != nil {
			unstored = failure
		}
	} else if res.Before && (r.opt.invocation == nil || !r.failingSince.IsZero()) {
		storeErr = log.Resolve(after, anyTerm) // a finished job makes no commit that could resolve a failure
	} else if !r.failingSince.IsZero() {
		storeErr = log.Resolve(after, r.ownTerm())
	}
	if d := r.driver.Load(); d != nil {
		caughtUp := err == nil && r.opt.UntilIdle && r.opt.role == roleStandalone
		storeErr = errors.Join(storeErr, r.monitor.End(after, log, d.Manifest(), caughtUp))
	}
	if storeErr != nil {
		r.opt.Log.Warn("could not store the job's health in the bucket", "error", storeErr)
	}
	r.monitor.Flush(after, log)
	return res, err
}

// afterRun returns a context that outlives a shutdown signal, but not an invocation's deadline.
func (o *Options) afterRun(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx = context.WithoutCancel(ctx)
	if o.invocation == nil || o.invocation.deadline.IsZero() {
		return context.WithCancel(ctx)
	}
	return context.WithDeadline(ctx, o.invocation.deadline.Add(-callerMargin/2))
}

// status returns the coordinator's status or, if it is not running, only the state of the bucket.
func (r *jobProcess) status() (s coord.Status) {
	if d := r.driver.Load(); d != nil && d.Manifest() != nil {
		if s, err := statusOf(d); err == nil {
			return s
		}
	}
	s.BucketError, s.OutageFor = r.watch.Outage(r.opt.Clock.Now())
	return s
}

// ownTerm returns the highest term whose manifest this process may rewrite, or 0.
func (r *jobProcess) ownTerm() uint64 {
	if d := r.driver.Load(); d != nil && d.Manifest() != nil {
		return d.Manifest().Term
	}
	if r.opt.invocation != nil {
		return anyTerm
	}
	return 0
}

// failureOf returns the incident for a run's error, or nil if the job has not failed.
func (r *jobProcess) failureOf(ctx context.Context, err error) *pb.Incident {
	started := r.driver.Load() != nil
	_, noInput := errors.AsType[*startup.NoInputError](err)
	switch {
	case errors.Is(err, errInvocationOver) && !started:
		err = fmt.Errorf("the job could not start: %w", errors.Join(err, r.startError))
	case err == nil, err == context.Cause(ctx), noInput && r.opt.invocation != nil:
		return nil
	case r.opt.Fresh && !r.continuesRun && !started: // the existing run is unaffected, and the user may have declined
		return nil
	}
	if cause, _ := r.watch.Outage(r.opt.Clock.Now()); cause != "" && ctx.Err() != nil {
		err = fmt.Errorf("%w\nbucket: %s", err, cause)
	}
	return newFailure(err, started, r.opt.Clock.Now())
}

func newFailure(err error, started bool, now time.Time) *pb.Incident {
	x := checkpoint.NewIncident(pb.Incident_FAILURE, "", err.Error(), now)
	switch kind := sabot.KindOf(err); {
	case errors.Is(err, errInvocationOver):
		x.Remedy = "Check that the bucket, sources and sinks respond. If they do, raise the function's timeout or memory."
	case kind == sabot.Corrupt:
		x.Remedy = "Run sabot recover, which finds the damaged objects and the newest intact state."
	case kind == sabot.Retry:
		x.Remedy = "The cause may be temporary. Start the job again: it resumes from its last checkpoint."
	case !started:
		x.Remedy = "Fix the cause and start the job again, or go back to the previous version. No state has changed."
	default:
		x.Remedy = "Fix the cause and start the job again. It resumes from its last checkpoint."
	}
	return x
}

// openToLead is like open, but stores the error of an invalid job, so that a broken deployment
// shows. A typo in a local job that has never run leaves nothing behind.
func openToLead(ctx context.Context, job *sabot.Job, o Options) (*jobProcess, func(), error) {
	r, done, cause := open(ctx, job, o)
	if cause == nil || o.defaults() != nil {
		return r, done, cause
	}
	failure := newFailure(cause, false, o.Clock.Now())
	if !o.storeFailure(ctx, cmp.Or(o.As, job.Name()), failure) && o.invocation != nil && o.ownsProcess {
		if file, _ := health.OpenCrashFile(o.Bucket); file != nil {
			file.Close(failure)
		}
	}
	return nil, nil, cause
}

// storeFailure stores the failure of a job that could not be opened, and reports whether it did.
func (o *Options) storeFailure(ctx context.Context, name string, failure *pb.Incident) bool {
	if checkpoint.CheckName(name) != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, firstResponseTimeout)
	defer cancel()
	store := checkpoint.Store{Bucket: o.Store, Paths: checkpoint.NewPaths(name), Clock: o.Clock}
	if o.Store == nil {
		var err error
		if store.Bucket, err = bucketurl.OpenExisting(ctx, o.Bucket, o.Buckets...); err != nil {
			return false
		}
		defer store.Bucket.Close()
	}
	term := uint64(0)
	if o.invocation != nil {
		term = anyTerm
	} else if _, _, err := store.ReadBare(ctx); err != nil && o.role == roleStandalone {
		return false
	}
	err := health.Log{Store: store}.Fail(ctx, failure, term, o.Clock.Now())
	if err != nil {
		o.Log.Warn("could not store the job's health in the bucket", "error", err)
	}
	return err == nil
}
