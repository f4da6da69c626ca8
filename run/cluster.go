package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/worker"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/plan"
)

const (
	// settleTime debounces worker connections, so that a starting cluster is not rebalanced once
	// per worker.
	settleTime = 500 * time.Millisecond
	// heartbeatTimeout is how long a worker may be unresponsive before its work is reassigned.
	heartbeatTimeout = 5 * time.Second
	// Bounds of the exponential backoff between attempts to reach a coordinator.
	minRedial = 20 * time.Millisecond
	maxRedial = 500 * time.Millisecond
	// stopTimeout is how long a stopping worker tries to reach a coordinator for a handoff.
	stopTimeout = 2 * time.Second
	// upgradeTimeout is how long a worker tolerates a graph mismatch by default. The coordinator
	// may be about to commit the worker's graph.
	upgradeTimeout = 3 * time.Second
)

// acceptFunc attaches connecting workers to the driver until ctx is canceled. The leadership is nil
// if the bucket is private to this process.
type acceptFunc func(context.Context, *coord.Driver, objstore.Leadership) error

// dialFunc connects a worker to its job's coordinator.
type dialFunc func(context.Context) (workerConn, error)

type workerConn interface {
	worker.Coordinator
	Close() error
}

var errDrainCluster = sabot.WithKind(sabot.Invalid,
	errors.New("--drain is for a job that runs in one process: start the program without a role; "+
		"to drain a running cluster, use sabot stop --drain"))

// open validates the job, opens its bucket and starts telemetry. The caller must call the returned
// function to release these resources.
func open(ctx context.Context, job *sabot.Job, o Options) (*jobProcess, func(), error) {
	if err := o.defaults(); err != nil {
		return nil, nil, err
	}
	j, err := startupJob(job, o.As)
	if err != nil {
		return nil, nil, err
	}
	name := j.Outline.Job
	o.MaxBad = cmp.Or(o.MaxBad, job.MaxBadFraction(), defaultMaxBad)
	// The name becomes part of every object path, so check it after Options.As has replaced it.
	if err := checkpoint.CheckName(name); err != nil {
		return nil, nil, err
	}
	done := func() {}
	bucket := o.Store
	if bucket == nil {
		if bucket, err = bucketurl.Open(ctx, o.Bucket); err != nil {
			return nil, nil, err
		}
		done = func() { _ = bucket.Close() } // all writes have completed
	}
	r := &jobProcess{opt: o, job: job, plan: j.Outline, env: o.startEnv(j), bucket: bucket,
		paths: checkpoint.NewPaths(name)}
	stop, err := r.observe(ctx)
	if err != nil {
		done()
		return nil, nil, err
	}
	// The store must be created after observe, which may wrap r.bucket with instrumentation.
	r.store = &checkpoint.Store{Bucket: r.bucket, Paths: r.paths, Clock: o.Clock, Log: o.Log, Timeout: -1, Cache: o.Plans}
	r.env.Store = r.store
	return r, func() {
		if err := r.env.Close(); err != nil {
			o.Log.Warn("could not close the source clients", "error", err)
		}
		stop()
		done()
	}, nil
}

// runCoordinator runs a coordinator until the job finishes, ctx is canceled or an error occurs.
func runCoordinator(ctx context.Context, job *sabot.Job, o Options, listen acceptFunc) (Result, error) {
	if o.Drain {
		return Result{}, errDrainCluster
	}
	o.role = roleCoordinator
	ctx = o.withBuckets(ctx)
	r, done, err := openToLead(ctx, job, o)
	if err != nil {
		return Result{}, err
	}
	defer done()
	// Become the leader before reading the manifest, or two coordinators would keep fencing each
	// other.
	leader, err := r.lead(ctx)
	if err != nil {
		return Result{}, err
	}
	if leader != nil {
		defer func() { _ = leader.Release() }() // on failure, the lease simply expires
	}
	return r.monitored(ctx, leader, func() (Result, error) { return r.coordinate(ctx, leader, listen) })
}

// coordinate runs one term as the leader of a cluster.
func (r *jobProcess) coordinate(ctx context.Context, leader objstore.Leadership, listen acceptFunc) (Result, error) {
	start, before, err := r.start(ctx, r.opt.startFlags())
	if err != nil || start.Manifest == nil {
		return before, err
	}
	if start.Manifest.FailingSinceUs != 0 {
		health.Log{Store: *r.store}.CopyFailure(ctx, start.Manifest)
	}
	driver := r.newDriver(start)

	// The driver, listener and autoscaler all run under work. supervise cancels it when ctx is
	// canceled or the leadership is lost.
	work, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stop(nil)
	var background sync.WaitGroup
	if r.scale != nil {
		background.Go(func() { r.scale.run(work, driver) })
	}
	if r.opt.metrics != nil {
		background.Go(func() { r.reportMetrics(work, driver) })
	}
	background.Go(func() {
		if err := listen(work, driver, leader); err != nil {
			stop(err)
		}
	})
	go r.supervise(ctx, work, leader, driver, stop)
	last, err := driver.Run(work, start.Manifest, start.Last.Version)
	cause := context.Cause(work)
	stop(nil)
	background.Wait()
	res, err := r.finish(ctx, start.Plan, last, cause, err)
	if err == nil && res.Finished && start.MoreInput {
		r.opt.Notice("There is more input: start the coordinator and the workers again to read it.")
	}
	return res, err
}

// start prepares the first manifest to commit, retrying through outages. If the job has already
// finished, it returns no manifest, but the job's result.
func (r *jobProcess) start(ctx context.Context, flags startup.Flags) (start startup.Start, before Result, err error) {
	flags.StandbyOf = r.standbyFingerprint
	for err == nil {
		err = r.retry(ctx, func() (err error) {
			start, before, err = r.tryStart(ctx, flags)
			return err
		})
		none, ok := errors.AsType[*startup.NoInputError](err)
		if !ok || !r.shouldAwaitInput(none) {
			break
		}
		err = r.awaitInput(ctx, none)
	}
	return start, before, err
}

func (r *jobProcess) tryStart(ctx context.Context, flags startup.Flags) (start startup.Start, before Result, err error) {
	head, err := startup.ReadManifest(ctx, r.env, flags)
	if err != nil {
		return start, before, fmt.Errorf("read the job's last checkpoint: %w", err)
	}
	last := head.Manifest
	if err := r.yieldToFanOut(last); err != nil {
		return start, r.result(r.plan, last), err
	}
	if us := last.GetFailingSinceUs(); us != 0 {
		r.failingSince = time.UnixMicro(us)
	}
	d, err := startup.Prepare(ctx, r.env, flags, head)
	r.continuesRun = !d.Flags.Fresh
	if err != nil {
		err = &startup.ConnectorError{Err: err, First: last == nil}
	} else {
		start, err = startup.Apply(ctx, r.env, d)
	}
	_, preparing := errors.AsType[*startup.ConnectorError](err)
	if preparing && errors.Is(err, objstore.ErrNotFound) && last != nil { // an overlapping invocation may have deleted it
		err = r.checkFenced(ctx, flags, head.Version, last, err)
	}
	if d.Course == startup.Finished {
		before = r.result(d.Plan, last)
		before.Before, before.freshDeletes = true, startup.FreshDeletes(ctx, r.env, d.Plan, last)
		return start, before, err
	}
	if err != nil {
		return start, r.result(d.Plan, last), startup.ExplainFresh(ctx, r.env, d.Plan, last, err)
	}
	if r.predecessor != "" {
		killed := checkpoint.NewIncident(pb.Incident_KILLED, "", r.predecessor, r.opt.Clock.Now())
		start.Manifest.Incidents, r.predecessor = checkpoint.AddIncident(start.Manifest.Incidents, killed), ""
	}
	if r.initial == nil {
		r.initial = new(resultOf(start.Manifest))
	}
	return start, before, nil
}

// finish returns a coordinator's result, and collects garbage if the job has finished. last is the
// last committed manifest, and cause is non-nil if the driver was canceled.
func (r *jobProcess) finish(ctx context.Context, p *plan.Plan, last *pb.Manifest, cause, err error) (Result, error) {
	res := r.result(p, last)
	switch {
	case cause != nil && err != nil:
		return res, cause
	case err != nil:
		return res, err
	case !res.Finished && ctx.Err() != nil:
		return res, context.Cause(ctx)
	}
	if res.Finished { // an interrupted compaction may have left objects behind
		if _, _, err := r.store.Sweep(ctx, func() *pb.Manifest { return last }); err != nil {
			r.opt.Log.Warn("garbage collection failed; unused objects remain in the bucket", "error", err)
		}
	}
	return res, nil
}

// runWorker runs a worker until the job finishes, ctx is canceled or an error occurs.
func runWorker(ctx context.Context, job *sabot.Job, o Options, name string, connect dialFunc) error {
	if o.Drain {
		return errDrainCluster
	}
	o.role = roleWorker
	ctx = o.withBuckets(ctx)
	r, done, err := open(ctx, job, o)
	if err != nil {
		return err
	}
	defer done()
	r.opt.limitMemory()
	defer r.openFetcher()()
	// The worker takes a final checkpoint after ctx is canceled, so it needs its own context.
	life, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer end(nil)
	go r.limitShutdown(ctx, life, end)
	k := clusterWorker{jobProcess: r, name: name, connect: connect, stop: ctx.Done(), began: r.opt.Clock.Now()}
	defer k.close(life)
	wait, stopping := minRedial, time.Duration(0)
	var other *graphMismatchError // first seen at found
	var found time.Time
	// Each iteration is a session with one coordinator. Reconnect with exponential backoff.
	for {
		began := r.opt.Clock.Now()
		end, err := k.serve(life)
		if errors.As(err, &other) && found.IsZero() {
			found = began
			r.opt.Log.Warn("waiting for a coordinator with this version of the job", "error", err)
		} else if k.w != nil {
			found = time.Time{}
		}
		switch {
		case errors.As(err, &other) && ctx.Err() == nil && began.Sub(found) < cmp.Or(o.upgradeTimeout, upgradeTimeout):
		case end && err == nil && other != nil && k.w == nil:
			return other // the job finished before this worker's graph was ever committed
		case end:
			return err
		case ctx.Err() != nil && (k.w == nil || stopping > stopTimeout):
			return context.Cause(ctx) // other workers replay the uncommitted input
		case life.Err() != nil:
			return context.Cause(life)
		}
		r.opt.Log.Info("looking for the coordinator", "wait", wait, "error", err)
		if r.opt.Clock.Now().Sub(began) > maxRedial {
			wait = minRedial
		}
		if err := r.opt.Clock.Sleep(life, wait); err != nil {
			return context.Cause(life)
		}
		if ctx.Err() != nil {
			stopping += wait
		}
		wait = min(2*wait, maxRedial)
	}
}

// limitShutdown cancels life on an abort, or drainTimeout after ctx is canceled.
func (r *jobProcess) limitShutdown(ctx, life context.Context, end context.CancelCauseFunc) {
	select {
	case <-ctx.Done():
	case <-r.opt.Abort:
		end(ErrAborted)
		return
	case <-life.Done():
		return
	}
	t := r.opt.Clock.NewTimer(drainTimeout)
	defer t.Stop()
	select {
	case <-t.C:
	case <-r.opt.Abort:
	case <-life.Done():
	}
	end(ErrAborted)
}

// clusterWorker holds a worker's state across coordinator sessions.
type clusterWorker struct {
	*jobProcess
	name    string
	connect dialFunc
	stop    <-chan struct{}
	w       *worker.Worker // nil if it holds no state
	run     string         // the run that w belongs to
	began   time.Time
}

// reopenTimeout is how long a new worker waits for a coordinator to reopen a finished job for new
// input.
const reopenTimeout = 10 * time.Second

func (k *clusterWorker) close(ctx context.Context) {
	if k.w != nil {
		k.w.Close(ctx)
	}
	k.w = nil
	k.worker.Store(nil)
}

// serve runs one session with a coordinator. If end is false, the caller should reconnect.
func (k *clusterWorker) serve(ctx context.Context) (end bool, err error) {
	manifest, _, err := k.store.Read(ctx)
	if errors.Is(err, objstore.ErrNotFound) {
		k.started.Store(true) // the coordinator may be waiting for the first input
	}
	if err != nil {
		return sabot.KindOf(err) == sabot.Invalid, err // the first manifest may not be committed yet
	}
	if manifest.FinishedUs != 0 {
		if k.w == nil && k.opt.Clock.Now().Sub(k.began) < reopenTimeout {
			return false, errors.New("the job has finished, and no coordinator has reopened it yet")
		}
		return true, nil // the job finished while this worker was disconnected
	}
	conn, err := k.connect(ctx)
	if err != nil {
		return sabot.KindOf(err) == sabot.Invalid, err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	if c, ok := conn.(interface{ Tools() control.Remote }); ok {
		t := c.Tools()
		k.tools.Store(&t)
		defer k.tools.Store(nil)
	}
	if err := k.ensureWorker(ctx, manifest); err != nil {
		return true, err
	}
	// The connections of sinks survive a lost coordinator, but no other retryable error.
	err = k.w.Serve(ctx, conn)
	switch kind := sabot.KindOf(err); {
	case errors.Is(err, worker.ErrLost):
		return false, err
	case err == nil:
		return true, nil // the coordinator has released the worker
	case errors.Is(err, worker.ErrRefused): // a resnapshot may have changed the schema
		k.close(ctx)
		return true, &graphMismatchError{err}
	case errors.Is(err, ErrAborted), errors.Is(err, worker.ErrJobFailed), kind == sabot.Invalid, kind == sabot.Corrupt:
		return true, err
	}
	k.close(ctx)
	return false, err
}

// graphMismatchError reports that a worker's graph differs from the committed graph. It is
// transient during an upgrade.
type graphMismatchError struct{ error }

func (e *graphMismatchError) Unwrap() error { return e.error }

// ensureWorker creates the worker unless it already exists for manifest's run.
func (k *clusterWorker) ensureWorker(ctx context.Context, manifest *pb.Manifest) error {
	if k.w != nil && k.run == manifest.Run {
		return nil
	}
	k.close(ctx)
	graph, err := openStored(k.job, manifest, k.opt.DisableRules)
	if sabot.KindOf(err) == sabot.Invalid {
		return &graphMismatchError{fmt.Errorf("the graph of worker %q differs from the committed one: %w; start it "+
			"with the same program and parameters as the coordinator", k.name, err)}
	}
	if err != nil {
		return err
	}
	k.w, k.run = k.newWorker(k.name, graph, k.stop), manifest.Run
	return nil
}
