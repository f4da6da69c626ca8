package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/clock"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/control/health"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/planner"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/telemetry"
	"github.com/sabot-stream/sabot/internal/worker"
	"github.com/sabot-stream/sabot/internal/worker/lane"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/objstore/diskcache"
	"github.com/sabot-stream/sabot/objstore/fetch"
	"github.com/sabot-stream/sabot/objstore/metered"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/view"
)

// defaultMaxBad is the fraction of bad records above which a job stops.
const defaultMaxBad = 0.1

// drainTimeout bounds the final checkpoint of a graceful shutdown.
const drainTimeout = 90 * time.Second

// ErrAborted is returned by Run after Options.Abort is closed.
var ErrAborted = errors.New("the run was aborted")

// Options control how a job runs. The zero value runs it with the folder .sabot as its bucket.
type Options struct {
	Bucket  string            // URL or folder; empty: .sabot
	Buckets []objstore.Scheme // additional object stores, for the bucket and for connectors
	Store   objstore.Bucket   // replaces Bucket if set; the caller closes it
	Query   view.QueryFunc    // enables the query tab of the web page, see Queries; may be nil
	As      string            // overrides the job's name, for example to run a clone

	Fresh          bool   // start a new run with empty state
	Existing       string // policy for other runs' outputs: refuse (the default), adopt or replace
	AllowStateLoss bool   // resume a changed job even if that drops state or positions
	Drain          bool   // read no new input: process and publish everything committed, then stop
	// Resnapshot names CDC sources that must read their tables again. The results are corrected to
	// match.
	Resnapshot []string
	// UntilIdle stops the run once it has read the available input and published all final results.
	// Open windows and sessions are kept for the next run, as are outputs that a sink's explicit
	// rolling policy keeps open.
	UntilIdle   bool
	Checkpoint  time.Duration // time between checkpoints; 0: 1s for every eight workers
	Partitions  int           // keyed partitions; 0: 1024, or the committed count; must match on resume
	Retain      int           // number of retained checkpoints; 0: 3; negative: none
	RetainEvery time.Duration // time between retained checkpoints; 0: 5m
	Lanes       int           // goroutines per stage; 0: GOMAXPROCS, or fewer if Memory is low
	Rate        int           // maximum number of rows read per second; 0: no limit

	// Relist declares that S3 notifications arrive through connectors.Inbox. Watched S3 folders are
	// then fully listed only at this interval. If it is 0, every poll lists them.
	Relist time.Duration

	DisableRules []string // optimizations to turn off, by the names that the plan command prints

	Lease    time.Duration // time until an unresponsive leader can be replaced; 0: 5s
	TakeOver bool          // take the job over from a live process
	Wait     bool          // if another process runs the job, wait as a standby instead of failing

	FailOnBadRecord bool
	MaxBad          float64 // fraction of bad records that stops the job; 0: the job's setting, or 0.1

	Abort  <-chan struct{}   // closing it stops Run without a final checkpoint, like a crash; may be nil
	Log    *slog.Logger      // nil: no log
	Clock  clock.Clock       // nil: the wall clock
	Notice func(text string) // receives user-facing messages, never concurrently; may be nil

	HTTP      string // address for the web UI, /metrics, /livez, /readyz and /v1/scaling; empty: none
	HTTPToken string // token file; /livez and /readyz stay open; empty: $SABOT_HTTP_TOKEN
	Pprof     bool   // serve /debug/pprof as well
	Traces    string // OpenTelemetry collector URL; empty: no tracing
	// NewTracer is required if Traces is set; see Tracing.
	NewTracer TracerFunc

	MinWorkers int // lowest worker count that /v1/scaling recommends; 0: 1
	MaxWorkers int // highest worker count that /v1/scaling recommends; 0: the partition count
	// ScaleDown is how long the load must stay low before /v1/scaling recommends fewer workers. It
	// defaults to ten minutes.
	ScaleDown time.Duration

	// InvokeTask lets Invoke fan out: it must pass payload to Task in another process, and return
	// the reply. Up to MaxWorkers calls, by default 16, run at the same time. If it is nil, Invoke
	// always works alone.
	InvokeTask func(ctx context.Context, payload []byte) (reply []byte, err error)
	// CatchUp is the time in which an invocation must be able to clear its lag, or else it fans
	// out. It defaults to one minute.
	CatchUp time.Duration

	// Memory is the process's memory limit in bytes, or 0 for no limit. Up to 30% of it caches
	// keyed state. Other state is read from the bucket on demand.
	Memory int64
	// CacheDir is the folder of the disk cache for state. By default, remote buckets use "sabot" in
	// os.UserCacheDir, and local buckets have no cache.
	CacheDir string
	// CacheSize is the size limit of the disk cache in bytes. 0: 10 GiB, but at most a quarter of
	// the free space. Negative: no cache.
	CacheSize int64
	// Plans keeps the stored plan between the calls of Invoke in one process, which saves each a request.
	// It may be nil.
	Plans *checkpoint.Cache

	// Confirm is called with a description of any published outputs that startup would delete. If
	// it returns an error, nothing is deleted and the job does not start. A nil Confirm allows the
	// deletion.
	Confirm func(ctx context.Context, list string) error
	// OnSnapshot, if set, receives the duration of each snapshot phase in this process: "align"
	// (until the barrier has reached every lane), "freeze" (the longest lane stall, part of align),
	// "encode" and "upload". It may be called from any goroutine and must not block.
	OnSnapshot func(phase string, took time.Duration)

	role        role
	ownsProcess bool // the job is not embedded, so it may tune the Go runtime
	// tokenFile holds the token that enables actions in the web UI. The default is $SABOT_TOKEN.
	tokenFile  string
	metrics    io.Writer   // receives a coordinator's metrics for CloudWatch; nil: none
	invocation *invocation // nil: the run has no deadline

	// probeLeader asks the coordinator at one of addrs whether it still leads. If it is nil, only
	// the lease in the bucket decides.
	probeLeader func(ctx context.Context, addrs []string, leadership, standby string) error
	// upgradeTimeout is how long a worker tolerates a graph mismatch; 0: the default.
	upgradeTimeout time.Duration
	// standby receives this process's status until it leads.
	standby *standby
	// autoMemory derives Memory from the cgroup or the machine, if it is 0.
	autoMemory bool
	// onState receives statistics of state reads; may be nil.
	onState func(worker.StateStats)
	// onFetched receives the fetcher's statistics at the end; may be nil.
	onFetched func(fetch.Stats)
	// cacheFile replaces os.OpenFile for the disk cache; may be nil.
	cacheFile func(path string) (diskcache.File, error)
	progress  func(ctx context.Context, stats func() (worker.Stats, bool)) // shows progress
}

// defaults fills in default values and reports all invalid options at once.
func (o *Options) defaults() error {
	var errs []error
	if o.Checkpoint < 0 || o.Lease < 0 || o.RetainEvery < 0 {
		errs = append(errs, errors.New("--checkpoint, --lease and --retain-every cannot be negative"))
	}
	if o.Partitions < 0 || o.Partitions > checkpoint.MaxPartitions {
		errs = append(errs, fmt.Errorf("--partitions %d: it must be 1 to %d", o.Partitions, checkpoint.MaxPartitions))
	}
	if o.Relist < 0 {
		errs = append(errs, errors.New("--relist cannot be negative"))
	}
	if o.CatchUp < 0 {
		errs = append(errs, errors.New("Options.CatchUp cannot be negative"))
	}
	if o.Retain > 100 {
		errs = append(errs, fmt.Errorf("--retain %d: it must be at most 100", o.Retain))
	}
	if o.Drain && o.Fresh {
		errs = append(errs, errors.New("--drain finishes the current run and --fresh starts a new one: use one of them"))
	}
	if o.Drain && o.UntilIdle {
		errs = append(errs, errors.New("--drain reads no new input and --until-idle reads all available input: "+
			"use one of them"))
	}
	policies := []string{"", startup.RefuseExisting, startup.AdoptExisting, startup.ReplaceExisting}
	if !slices.Contains(policies, o.Existing) {
		errs = append(errs, fmt.Errorf("--existing-output %s: it must be refuse, adopt or replace", o.Existing))
	}
	if o.Rate < 0 || o.Lanes < 0 || o.Lanes > 256 {
		errs = append(errs, errors.New("--rate and --lanes cannot be negative, and --lanes is at most 256"))
	}
	inverted := o.MaxWorkers > 0 && o.MaxWorkers < o.MinWorkers
	if o.MinWorkers < 0 || o.MaxWorkers < 0 || inverted {
		errs = append(errs, errors.New("--min-workers and --max-workers cannot be negative, "+
			"and --min-workers cannot exceed --max-workers"))
	}
	if o.Traces != "" && o.NewTracer == nil {
		errs = append(errs, errors.New("--traces: this program cannot export traces; import "+
			"github.com/sabot-stream/sabot/run/tracing and pass run.Tracing[PARAMS](tracing.New) to run.Main"))
	}
	// The negated form also rejects NaN.
	if !(o.MaxBad >= 0 && o.MaxBad <= 1) {
		errs = append(errs, fmt.Errorf("Options.MaxBad is %v: it must be from 0 to 1", o.MaxBad))
	}
	o.Bucket = cmp.Or(o.Bucket, defaultBucket)
	o.Lease = cmp.Or(o.Lease, 5*time.Second)
	if o.standby == nil {
		o.standby = &standby{}
	}
	if o.Plans == nil {
		o.Plans = new(checkpoint.Cache)
	}
	o.defaultResources()
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Clock == nil {
		o.Clock = clock.Real()
	}
	// Notices come from several goroutines, and the caller's function need not be safe for that.
	o.Notice = serialized(o.Notice)
	return sabot.WithKind(sabot.Invalid, errors.Join(errs...))
}

// serialized returns a function that calls notice, which may be nil, from one goroutine at a time.
func serialized(notice func(string)) func(string) {
	var mu sync.Mutex
	return func(text string) {
		mu.Lock()
		defer mu.Unlock()
		if notice != nil {
			notice(text)
		}
	}
}

const defaultBucket = ".sabot"

// withBuckets returns a context that gives connectors the program's drivers and the job's bucket.
func (o *Options) withBuckets(ctx context.Context) context.Context {
	home := bucketurl.Home{URL: cmp.Or(o.Bucket, defaultBucket), Store: o.Store}
	return bucketurl.WithHome(bucketurl.With(ctx, o.Buckets...), home)
}

// startFlags returns the options that decide how a job starts.
func (o *Options) startFlags() startup.Flags {
	return startup.Flags{
		Fresh:          o.Fresh,
		Drain:          o.Drain,
		AllowStateLoss: o.AllowStateLoss,
		UntilIdle:      o.UntilIdle,
		Resnapshot:     o.Resnapshot,
		Existing:       o.Existing,
		Partitions:     o.Partitions,
		Lanes:          o.Lanes,
		DisableRules:   o.DisableRules,
		Cluster:        o.role == roleCoordinator,
		Invocation:     o.invocation != nil,
	}
}

// startEnv returns the environment of a job's starts, without a store. The options must have their
// defaults.
func (o *Options) startEnv(job startup.Job) *startup.Env {
	return &startup.Env{Job: job, Bucket: o.Bucket, Relist: o.Relist, Clock: o.Clock, Log: o.Log, Notice: o.Notice,
		Confirm: o.Confirm}
}

// Run runs a job in this process until its input has ended and all output is published. If ctx is
// canceled first, Run takes a final checkpoint and returns context.Cause(ctx). Even after an error,
// the Result describes any known progress. Use sabot.KindOf to classify errors.
func Run(ctx context.Context, job *sabot.Job, o Options) (Result, error) {
	ctx = o.withBuckets(ctx)
	r, done, err := openToLead(ctx, job, o)
	if err != nil {
		return Result{}, err
	}
	defer done()
	r.opt.limitMemory()
	defer r.openFetcher()()
	if o.invocation != nil { // terms provide fencing; after a crash, a lease would delay the next invocation
		return r.monitored(ctx, nil, func() (Result, error) { return r.runInvocation(ctx) })
	}
	leader, err := r.lead(ctx)
	if err != nil {
		return Result{}, err
	}
	if leader != nil {
		defer func() { _ = leader.Release() }() // on failure, the lock ends with the process or the lease
	}
	return r.run(ctx, leader)
}

// jobProcess is the state of one process of a job: a coordinator, a worker, or both.
type jobProcess struct {
	opt    Options
	job    *sabot.Job
	plan   *plan.Plan // the outline
	bucket objstore.Bucket
	fetch  *fetch.Fetcher // reads state; nil in a coordinator
	paths  checkpoint.Paths
	store  *checkpoint.Store

	env *startup.Env

	standbyFingerprint string // the committed graph when this process became a standby, if it did
	reached            bool   // the bucket has responded at least once
	continuesRun       bool   // the latest start was without --fresh, or has ignored it

	initial *Result // the committed counts when this process began to lead; nil until then

	monitor      health.Monitor
	predecessor  string    // the previous leader, if it died and no manifest records that yet
	failingSince time.Time // from the manifest that this process found; zero if the job was healthy
	startError   error     // the last error that startup has retried

	worker atomic.Pointer[worker.Worker] // nil unless this process runs a worker
	driver atomic.Pointer[coord.Driver]  // nil unless this process runs the coordinator
	// tools is a worker's client for the coordinator's admin API; nil while disconnected.
	tools atomic.Pointer[control.Remote]

	watch     metered.Watch                                      // records bucket failures
	traced    func(*pb.Manifest, []*pb.SnapshotTimes, time.Time) // traces a commit; nil without --traces
	telemetry *telemetry.Process                                 // nil without --http
	scale     *autoscaler                                        // only in a coordinator with --http or --cloudwatch

	started     atomic.Bool     // the process has joined the job, or is a standby, or waits for input
	awaitsInput atomic.Bool     // the process leads, but the job has no input yet
	deposed     <-chan struct{} // closed if the process loses the leadership; nil until it leads
}

func (r *jobProcess) run(ctx context.Context, leader objstore.Leadership) (Result, error) {
	return r.monitored(ctx, leader, func() (Result, error) { return r.runToEnd(ctx, leader, r.opt.startFlags()) })
}

// runToEnd starts the job again if more input arrived while it was finishing.
func (r *jobProcess) runToEnd(ctx context.Context, leader objstore.Leadership, flags startup.Flags) (Result, error) {
	for {
		start, before, err := r.start(ctx, flags)
		if err != nil || start.Manifest == nil {
			return before, err
		}
		res, err := r.runStandalone(ctx, leader, flags, start)
		if err != nil || !res.Finished || !start.MoreInput {
			return res, err
		}
	}
}

// runStandalone runs a coordinator and a worker, connected in memory, until the job finishes, fails
// or is stopped.
func (r *jobProcess) runStandalone(ctx context.Context, leader objstore.Leadership, flags startup.Flags,
	start startup.Start) (Result, error) {
	stored, err := openStored(r.job, start.Manifest, r.opt.DisableRules)
	if err != nil {
		return Result{}, err
	}
	toWorker, toCoordinator := coord.NewPipe()
	w := r.newWorker("local", stored, nil)
	driver := r.newDriver(start)

	// The job takes a final checkpoint after ctx is canceled, so it needs its own context.
	work, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stop(nil)
	if r.opt.invocation != nil {
		r.opt.invocation.driver.Store(driver)
	}
	if r.opt.Drain {
		driver.RequestDrain()
	}
	go driver.Attach(work, "local", toWorker)
	var background sync.WaitGroup
	background.Go(func() { _ = w.Run(work, toCoordinator) }) // the worker reports its errors to the driver
	if r.opt.progress != nil {
		background.Go(func() { r.opt.progress(work, w.Stats) })
	}
	go r.supervise(ctx, work, leader, driver, stop)

	last, err := driver.Run(work, start.Manifest, start.Last.Version)
	cause := context.Cause(work)
	stop(nil)
	background.Wait()
	return r.finish(ctx, start.Plan, last, cause, r.checkFenced(ctx, flags, start.Last.Version, last, err))
}

// supervise cancels work on an abort, on loss of leadership, and after maxOutage. When ctx is canceled,
// a standalone process gets a limited time for a final checkpoint. A cluster's coordinator stops at once, because
// its workers restart under the next leader.
func (r *jobProcess) supervise(ctx, work context.Context, leader objstore.Leadership, driver *coord.Driver,
	stop context.CancelCauseFunc) {
	var lost <-chan struct{}
	if leader != nil {
		lost = leader.Lost()
	}
	var timeout time.Duration
	var expired, poll <-chan time.Time
	pollTimer := r.opt.Clock.NewTimer(time.Second)
	defer pollTimer.Stop()
	if r.endsDuringOutage() {
		poll = pollTimer.C
	}
	for shutdown := ctx.Done(); work.Err() == nil; {
		select {
		case <-shutdown:
			if r.opt.role == roleCoordinator {
				stop(context.Cause(ctx))
				return
			}
			// Work must stay alive for the final checkpoint, so ask the driver to stop instead of
			// canceling.
			driver.RequestStop()
			timeout = r.finalCheckpointTimeout()
			timer := r.opt.Clock.NewTimer(timeout)
			defer timer.Stop()
			// Disable this case, since a closed channel is always ready. The loop continues, so
			// that an abort or a lost lease can still interrupt the final checkpoint.
			shutdown, expired = nil, timer.C
		case <-expired:
			stop(fmt.Errorf("the last checkpoint did not complete within %s; "+
				"the next start replays from the previous checkpoint: %w", timeout, context.Cause(ctx)))
		case <-poll:
			if err := longOutage(driver); err != nil {
				stop(err)
			}
			pollTimer.Reset(time.Second)
		case <-r.opt.Abort:
			stop(ErrAborted)
		case <-lost:
			stop(sabot.WithKind(sabot.Fenced, fmt.Errorf("job %q: another process has taken the job over", r.plan.Job)))
		case <-work.Done():
		}
	}
}

// newWorker creates this process's worker. Closing stop, which may be nil, drains the worker.
func (r *jobProcess) newWorker(name string, graph *planner.Graph, stop <-chan struct{}) *worker.Worker {
	var patience time.Duration
	if r.endsDuringOutage() {
		patience = maxOutage
	}
	w := worker.New(worker.Config{
		RestartFor:  patience,
		Name:        name,
		Graph:       graph,
		DeadLetters: r.job.DeadLetterSink(),
		Bucket:      r.bucket,
		Fetch:       r.fetch,
		Paths:       r.paths,
		Clock:       r.opt.Clock,
		Log:         r.opt.Log,
		Lanes:       r.opt.Lanes,
		Rate:        r.opt.Rate,
		FailOnBad:   r.opt.FailOnBadRecord,
		Memory:      r.opt.stateMemory(),
		Guard:       r.opt.guard(),
		Hold:        r.opt.Drain,
		Overdue:     r.opt.invocation.overdueFlag(),
		Observe:     r.snapshotObserver(),
		Outage:      r.watch.Outage,
		OnState:     r.opt.onState,
		Drain:       stop,
	})
	r.worker.Store(w)
	r.started.Store(true)
	return w
}

// newDriver creates this process's coordinator.
func (r *jobProcess) newDriver(start startup.Start, tune ...func(*coord.Options)) *coord.Driver {
	opt := coord.Options{
		Committed:   r.traced,
		Discoveries: discoveries(r.env, start.Plan),
		UntilIdle:   r.opt.UntilIdle,
		Flow:        lane.FlowOf(start.Graph),
		Rolls:       rollPolicies(start.Plan),
		Interval:    r.opt.Checkpoint,
		Log:         r.opt.Log,
		Clock:       r.opt.Clock,
		Retain:      r.opt.Retain,
		RetainEvery: r.opt.RetainEvery,
		MaxBad:      r.opt.MaxBad,
		Outage:      r.watch.Outage,
		Requests:    r.watch.Calls,
	}
	if r.opt.invocation != nil {
		opt.Invocation, opt.Unchecked = start.Resumes() && !start.MustCommit, start.Last.Manifest
	}
	if r.opt.role == roleCoordinator {
		opt.Settle, opt.Silence = settleTime, heartbeatTimeout
	}
	for _, f := range tune {
		f(&opt)
	}
	driver := coord.NewDriver(opt, r.store)
	r.driver.Store(driver)
	r.started.Store(true)
	return driver
}
