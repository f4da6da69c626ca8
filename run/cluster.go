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
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/worker"
	"github.com/sabot-stream/sabot/internal/worker/lane"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// Timing of a cluster.
const (
	// settleTime is how long a coordinator waits for more workers after one has connected, before
	// it assigns shares. Without it, a cluster that starts would assign them several times.
	settleTime = 500 * time.Millisecond
	// silenceTime is how long a worker may be silent before its share is assigned to others.
	silenceTime = 5 * time.Second
	// firstRedial and lastRedial are the shortest and longest pause between attempts to reach a
	// coordinator.
	firstRedial = 20 * time.Millisecond
	lastRedial  = 500 * time.Millisecond
	// stopPatience is how long a worker that was told to stop looks for a coordinator to return
	// its share to.
	stopPatience = 2 * time.Second
	// changePatience is how long a worker waits if its graph differs from the committed one. Its
	// coordinator may be about to commit the new graph.
	changePatience = 3 * time.Second
)

// accept passes connecting workers to the driver until ctx ends. The leadership is nil if no
// other process can reach the bucket.
type accept func(context.Context, *coord.Driver, objstore.Leadership) error

// dial connects a worker to its job's coordinator.
type dial func(context.Context) (workerConn, error)

type workerConn interface {
	worker.Coordinator
	Close() error
}

var errDrainCluster = sabot.WithKind(sabot.Invalid,
	errors.New("--drain is for a job that runs in one process: start the program without a role; "+
		"to drain a running cluster, use sabot stop --drain"))

// open checks the job and opens its bucket, for every role.
func open(ctx context.Context, job *sabot.Job, o Options) (*localRun, func(), error) {
	if err := o.defaults(); err != nil {
		return nil, nil, err
	}
	plan, err := job.Plan()
	if err != nil {
		return nil, nil, err
	}
	if o.As != "" {
		plan.Job = o.As
	}
	o.MaxBad = cmp.Or(o.MaxBad, job.MaxBadShare(), defaultMaxBad)
	if err := checkpoint.CheckName(plan.Job); err != nil {
		return nil, nil, err
	}
	done := func() {}
	bucket := o.Store
	if bucket == nil {
		if bucket, err = bucketurl.Open(ctx, o.Bucket); err != nil {
			return nil, nil, err
		}
		done = func() { _ = bucket.Close() } // everything was stored before
	}
	r := &localRun{opt: o, job: job, plan: plan, bucket: bucket, paths: checkpoint.NewPaths(plan.Job)}
	stop, err := r.observe(ctx)
	if err != nil {
		done()
		return nil, nil, err
	}
	r.store = &checkpoint.Store{Bucket: r.bucket, Paths: r.paths, Clock: o.Clock, Log: o.Log, Timeout: -1}
	return r, func() {
		if err := r.shared.Close(); err != nil {
			o.Log.Warn("closing the clients of the sources", "error", err)
		}
		stop()
		done()
	}, nil
}

// coordinate runs a job's coordinator until the job has finished, ctx ends or an error occurs.
func coordinate(ctx context.Context, job *sabot.Job, o Options, listen accept) (Result, error) {
	if o.Drain {
		return Result{}, errDrainCluster
	}
	o.role = coordinates
	ctx = bucketurl.With(ctx, o.Buckets...)
	r, done, err := open(ctx, job, o)
	if err != nil {
		return Result{}, err
	}
	defer done()
	// Lead before reading the manifest. Otherwise two coordinators would keep fencing each other.
	r.opt.waits.of(r)
	leader, err := r.lead(ctx)
	if err != nil {
		return Result{}, err
	}
	if leader != nil {
		defer func() { _ = leader.Release() }() // if this fails, the leadership ends with its lease
	}
	r.mayDiffer = true
	graph, manifest, version, before, err := r.begin(ctx)
	if err != nil || manifest == nil {
		return before, err
	}
	driver := coord.NewDriver(coord.Options{
		Committed:   r.traced,
		Discoveries: r.discoveries(),
		UntilIdle:   r.opt.UntilIdle,
		Flow:        lane.FlowOf(graph),
		Interval:    r.opt.Checkpoint,
		Log:         r.opt.Log,
		Clock:       r.opt.Clock,
		Settle:      settleTime,
		Silence:     silenceTime,
		MaxBad:      r.opt.MaxBad,
		Retain:      r.opt.Retain,
		RetainEvery: r.opt.RetainEvery,
		Trouble:     r.watch.Trouble,
	}, r.store)
	r.driver.Store(driver)

	// The driver, the listener and the autoscaler end together with work. Only standDown connects it
	// to ctx, because a lost leadership must end it as well.
	work, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stop(nil)
	var asides sync.WaitGroup
	if r.scale != nil {
		asides.Go(func() { r.scale.run(work, driver) })
	}
	if r.opt.metrics != nil {
		asides.Go(func() { r.reportMetrics(work, driver) })
	}
	ended := make(chan struct{})
	go r.standDown(ctx, leader, stop, ended)
	listened := make(chan error, 1)
	go func() {
		err := listen(work, driver, leader)
		if err != nil && work.Err() == nil {
			stop(err)
		}
		listened <- err
	}()
	last, err := driver.Run(work, manifest, version)
	close(ended)
	cause := context.Cause(work)
	stop(nil)
	<-listened
	asides.Wait()
	res, err := r.outcome(ctx, last, cause, err)
	if err == nil && res.Finished && r.more {
		r.opt.Notice("There is more input: start the coordinator and the workers again to read it.")
	}
	return res, err
}

// standDown cancels a coordinator's work when ctx ends or another process takes the job over. The
// workers then continue under the next coordinator.
func (r *localRun) standDown(ctx context.Context, leader objstore.Leadership, stop context.CancelCauseFunc,
	ended <-chan struct{}) {
	var lost <-chan struct{}
	if leader != nil {
		lost = leader.Lost()
	}
	select {
	case <-ctx.Done():
		stop(context.Cause(ctx))
	case <-r.opt.Abort:
		stop(ErrAborted)
	case <-lost:
		stop(sabot.WithKind(sabot.Fenced, fmt.Errorf("job %q: another process has taken the job over", r.plan.Job)))
	case <-ended:
	}
}

// begin reads the job's last manifest and returns the manifest to continue with. If the job has already
// finished, that manifest is nil and the result is that of the job. While the bucket does not
// respond, begin retries.
func (r *localRun) begin(ctx context.Context) (graph *planner.Graph, manifest *pb.Manifest, version objstore.Version,
	before Result, err error) {
	err = r.persist(ctx, func() (err error) {
		graph, manifest, version, before, err = r.beginOnce(ctx)
		return err
	})
	return graph, manifest, version, before, err
}

func (r *localRun) beginOnce(ctx context.Context) (*planner.Graph, *pb.Manifest, objstore.Version, Result, error) {
	old, version, err := r.store.Read(ctx)
	if errors.Is(err, objstore.ErrNotFound) {
		old, err = nil, nil
	}
	if err != nil {
		return nil, nil, "", Result{}, fmt.Errorf("read the job's last checkpoint: %w", err)
	}
	if old != nil && r.opt.Fresh && r.stoodBy != "" && r.opt.role == coordinates {
		r.opt.Notice("Ignoring --fresh: another coordinator ran the job while this one was a standby, " +
			"so this one continues it.")
		r.opt.Fresh = false
	}
	if r.stoodBy != "" && r.opt.role == coordinates && len(r.opt.Resnapshot) > 0 {
		r.opt.Notice("Ignoring --resnapshot: another coordinator ran the job while this one was a standby.")
		r.opt.Resnapshot = nil
	}
	graph, manifest, err := r.prepare(ctx, old)
	if err != nil {
		return nil, nil, "", r.result(old), r.explain(ctx, old, &unready{err, old == nil})
	}
	if manifest != nil {
		manifest.SingleGroup, manifest.Described = graph.NeedsSingleGroup(), graph.Described()
	}
	if manifest == nil {
		res := r.result(old)
		res.Before, res.freshDeletes = true, r.freshDeletes(ctx, old)
		return graph, nil, "", res, nil
	}
	// Check a new job's bucket before anything is stored there: without atomic conditional writes,
	// commits would be lost.
	if old == nil {
		if err := r.checkSettings(ctx); err != nil {
			return nil, nil, "", Result{}, err
		}
		if err := r.probe(ctx); err != nil {
			return nil, nil, "", Result{}, err
		}
	}
	// Claim the destinations before the first commit, so that a refused run leaves nothing behind.
	doomed, err := r.reconcile(ctx, graph, old, manifest)
	if err == nil {
		err = r.claim(ctx, old, manifest, doomed...)
	}
	if err != nil {
		return nil, nil, "", r.result(old), err
	}
	if r.initial == nil {
		r.initial = new(resultOf(manifest))
	}
	r.resumes = old != nil && old.FinishedUs == 0 && old.Run == manifest.Run && old.Fingerprint == manifest.Fingerprint
	return graph, manifest, version, Result{}, nil
}

// probe checks that the bucket is safe for commits.
func (r *localRun) probe(ctx context.Context) error {
	if objstore.IsVerified(r.bucket) {
		return nil
	}
	if err := objstore.Probe(ctx, r.bucket, r.paths.Prefix()+"probe", r.opt.Clock.Random(8)); err != nil {
		return fmt.Errorf("bucket %s: %w", r.opt.Bucket, err)
	}
	return nil
}

// outcome returns the result and error of a coordinator's run. Last is the last committed manifest,
// cause the reason why the work was canceled, if it was.
func (r *localRun) outcome(ctx context.Context, last *pb.Manifest, cause, err error) (Result, error) {
	res := r.result(last)
	switch {
	case cause != nil && err != nil:
		return res, cause
	case err != nil:
		return res, err
	case !res.Finished && ctx.Err() != nil:
		return res, context.Cause(ctx)
	}
	if res.Finished { // a compaction that was still running at the end may have left objects
		if _, err := checkpoint.Sweep(ctx, r.bucket, last); err != nil {
			r.opt.Log.Warn("could not delete all garbage; it takes space but does no harm", "error", err)
		}
		if _, err := r.store.SweepCopies(ctx, func() *pb.Manifest { return last }); err != nil {
			r.opt.Log.Warn("could not delete all garbage; it takes space but does no harm", "error", err)
		}
	}
	return res, nil
}

// work runs one worker of a job until the job has finished, ctx ends or an error occurs. If the
// worker loses its coordinator, it keeps its state and looks for the next coordinator.
func work(ctx context.Context, job *sabot.Job, o Options, name string, connect dial) error {
	if o.Drain {
		return errDrainCluster
	}
	o.role = works
	ctx = bucketurl.With(ctx, o.Buckets...)
	r, done, err := open(ctx, job, o)
	if err != nil {
		return err
	}
	defer done()
	r.opt.boundMemory()
	defer r.openFetcher()()
	// When ctx ends, the worker still takes a last checkpoint, so its own context must live longer.
	life, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer end(nil)
	go r.outlive(ctx, life, end)
	k := clusterWorker{localRun: r, name: name, connect: connect, stop: ctx.Done(), began: r.opt.Clock.Now()}
	defer k.close(life)
	wait, stopping := firstRedial, time.Duration(0)
	var other *otherGraphError // first seen at found
	var found time.Time
	// Each round serves one coordinator. After a lost connection the worker looks for the next one,
	// with increasing pauses, and continues there with the state that it still holds.
	for {
		began := r.opt.Clock.Now()
		end, err := k.serve(life)
		if errors.As(err, &other) && found.IsZero() {
			found = began
		} else if k.w != nil {
			found = time.Time{}
		}
		switch {
		case errors.As(err, &other) && ctx.Err() == nil && began.Sub(found) < changePatience:
		case end && err == nil && other != nil && k.w == nil:
			return other // the job has ended without this worker, which never had the right graph
		case end:
			return err
		case ctx.Err() != nil && (k.w == nil || stopping > stopPatience):
			return context.Cause(ctx) // uncommitted input is read again by other workers
		case life.Err() != nil:
			return context.Cause(life)
		}
		r.opt.Log.Info("looking for the coordinator", "wait", wait, "error", err)
		if r.opt.Clock.Now().Sub(began) > lastRedial {
			wait = firstRedial
		}
		if err := r.opt.Clock.Sleep(life, wait); err != nil {
			return context.Cause(life)
		}
		if ctx.Err() != nil {
			stopping += wait
		}
		wait = min(2*wait, lastRedial)
	}
}

// outlive cancels a worker's context if it is aborted or takes too long to stop.
func (r *localRun) outlive(ctx, life context.Context, end context.CancelCauseFunc) {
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
	case <-t.C():
	case <-r.opt.Abort:
	case <-life.Done():
	}
	end(ErrAborted)
}

// clusterWorker is a worker that keeps its state from one coordinator to the next.
type clusterWorker struct {
	*localRun
	name    string
	connect dial
	stop    <-chan struct{}
	w       *worker.Worker // nil if it holds no state
	run     string         // the job's run for which w was created
	began   time.Time
}

// reopenPatience is how long a new worker waits for a coordinator to continue a finished job, which it
// does if there is new input.
const reopenPatience = 10 * time.Second

func (k *clusterWorker) close(ctx context.Context) {
	if k.w != nil {
		k.w.Close(ctx)
	}
	k.w = nil
	k.worker.Store(nil)
}

// serve works for one coordinator until the connection ends. It reports end if the worker need
// not look for another coordinator.
func (k *clusterWorker) serve(ctx context.Context) (end bool, err error) {
	manifest, _, err := k.store.Read(ctx)
	if err != nil {
		return sabot.KindOf(err) == sabot.Invalid, err // without a manifest, wait for the coordinator to commit one
	}
	if manifest.FinishedUs != 0 {
		if k.w == nil && k.opt.Clock.Now().Sub(k.began) < reopenPatience {
			return false, errors.New("the job has finished, and no coordinator has continued it yet")
		}
		return true, nil // the job ended while this worker was looking for a coordinator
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
	if err := k.make(ctx, manifest); err != nil {
		return true, err
	}
	err = k.w.Serve(ctx, conn)
	switch kind := sabot.KindOf(err); {
	case errors.Is(err, worker.ErrLost):
		return false, err
	case err == nil:
		return true, nil // the coordinator has released the worker
	case errors.Is(err, worker.ErrRefused): // a resnapshot may have changed the columns of the same program
		k.close(ctx)
		return true, &otherGraphError{err}
	case errors.Is(err, ErrAborted), kind == sabot.Invalid, kind == sabot.Corrupt:
		return true, err
	}
	k.close(ctx)
	return false, err
}

// otherGraphError reports that a worker's graph differs from the committed one. This may pass,
// because the coordinator may be about to commit the new graph.
type otherGraphError struct{ error }

func (e *otherGraphError) Unwrap() error { return e.error }

// make creates the worker unless it already exists for this run.
func (k *clusterWorker) make(ctx context.Context, manifest *pb.Manifest) error {
	if k.w != nil && k.run == manifest.Run {
		return nil
	}
	k.close(ctx)
	schemas, err := committedSchemas(manifest)
	if err != nil {
		return err
	}
	was, err := committedPlan(manifest)
	if err != nil {
		return err
	}
	graph, err := planner.Bind(withTables(k.plan, was), schemas, k.opt.DisableRules...)
	if err == nil && !graph.Matches(manifest) {
		err = sabot.WithKind(sabot.Invalid, fmt.Errorf("the graph of worker %q differs from the committed one: "+
			"start it with the same program and parameters as the coordinator", k.name))
	}
	if err != nil {
		return &otherGraphError{err}
	}
	k.w = worker.New(worker.Config{
		Name:        k.name,
		Graph:       graph,
		DeadLetters: k.job.DeadLetterSink(),
		Bucket:      k.bucket,
		Fetch:       k.fetch,
		Paths:       k.paths,
		Clock:       k.opt.Clock,
		Log:         k.opt.Log,
		Lanes:       k.opt.Lanes,
		Rate:        k.opt.Rate,
		FailOnBad:   k.opt.FailOnBadRecord,
		Memory:      k.opt.stateMemory(),
		Guard:       k.opt.guard(),
		Unread:      k.opt.unread,
		Observe:     k.snapshotObserver(),
		Trouble:     k.watch.Trouble,
		Drain:       k.stop,
		OnState:     k.opt.onState,
	})
	k.run = manifest.Run
	k.worker.Store(k.w)
	return nil
}
