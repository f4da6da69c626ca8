package run

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/memlimit"
	"github.com/sabot-stream/sabot/internal/node"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/startup/ownership"
	"github.com/sabot-stream/sabot/internal/storage/remotefile"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/view"
)

// ErrAborted is returned by Run after Options.Abort is closed.
var ErrAborted = node.ErrAborted

// Options control how a job runs. The zero value runs it with the folder .sabot as its bucket.
type Options struct {
	Bucket  string            // URL or folder; empty: .sabot
	Buckets []objstore.Scheme // additional object stores, for the bucket and for connectors
	Store   objstore.Bucket   // replaces Bucket if set; the caller closes it
	Query   view.QueryFunc    // enables the query tab of the web page, see Queries; may be nil
	As      string            // overrides the job's name, for example to run a clone

	// Fresh, Resnapshot, Rebuild, Claim and Forget are actions. They happen once in each call of Run
	// or Invoke.
	Fresh          bool   // start a new run with empty state
	Existing       string // policy for other runs' outputs: refuse (the default), adopt or replace
	AllowStateLoss bool   // resume a changed job even if that drops state or positions
	Drain          bool   // read no new input: process and publish everything committed, then stop
	// NoSelfHealing makes the job stop if a source fails, state is damaged, or a failed result cannot be
	// built again. By default, it copies tables again or sets the affected results aside.
	NoSelfHealing bool
	// Resnapshot names CDC sources that must read their tables again. The results are corrected to
	// match.
	Resnapshot []string
	// Rebuild names materialized views in SQL that are planned anew and built again, although they have not changed.
	Rebuild []string
	// Claim takes over replication slots and other resources that seem to belong to another copy of the
	// job, as after its bucket has been moved.
	Claim bool
	// Forget names unused resources that the job could not remove, and should no longer warn about.
	Forget []string
	// Reconnectors reach the resources of sources that an edit has removed; see Reconnect.
	Reconnectors []connectors.Reconnector
	// UntilIdle stops the run once it has read the available input and published all final results.
	// Open windows and sessions are kept for the next run, as are outputs that a sink's explicit
	// rolling policy keeps open.
	UntilIdle   bool
	Checkpoint  time.Duration // time between checkpoints, unless the job is behind; 0: 1s for every eight workers
	Partitions  int           // keyed partitions; 0: 1024, or the committed count; must match on resume
	Retain      int           // number of retained checkpoints; 0: 3; negative: none
	RetainEvery time.Duration // time between retained checkpoints; 0: 5m
	Lanes       int           // goroutines per stage; 0: GOMAXPROCS, or fewer if Memory is low
	Rate        int           // maximum number of rows read per second; 0: no limit

	// MinCheckpoint is the shortest time between the checkpoints that fresh reads request ahead of the
	// interval. It bounds their cost. 0: no limit.
	MinCheckpoint time.Duration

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
	// Every is the interval at which a schedule calls Invoke. The job counts as stopped once it has missed
	// two calls. It defaults to one minute.
	Every time.Duration
	// WakeAlias is the ARN of the Lambda alias through which readers cause a call of Invoke. It may be empty.
	WakeAlias string
	// Woken tells Invoke that a reader is waiting for Result.WakeReply. It then lists all files regardless
	// of Relist, and postpones the writes that can wait.
	Woken bool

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

	// Confirm is called with a description of any published outputs that startup would delete, and
	// of any state that Fresh would discard although its input may have expired. If
	// it returns an error, nothing is deleted and the job does not start. A nil Confirm allows the
	// deletion.
	Confirm func(ctx context.Context, list string) error
	// OnSnapshot, if set, receives the duration of each snapshot phase in this process: "align"
	// (until the barrier has reached every lane), "freeze" (the longest lane stall, part of align),
	// "encode" and "upload". It may be called from any goroutine and must not block.
	OnSnapshot func(phase string, took time.Duration)
	// Probes expose the internals of the process to Sabot's own tests. Programs leave it empty.
	Probes node.Probes

	ownsProcess bool // the job is not embedded, so it may tune the Go runtime
	// tokenFile holds the token that enables actions in the web UI. The default is $SABOT_TOKEN.
	tokenFile   string
	ecsService  string // ARN of the service that a coordinator resizes
	issuesToken bool   // as in node.Telemetry
	// autoMemory derives Memory from the cgroup or the machine, if it is 0.
	autoMemory bool
	https      *tls.Config // see HTTPS
	onWait     func()      // as in node.Process
	// onFailure is as in node.Standalone.
	onFailure func(cause string)
}

// defaults fills in default values and reports all invalid options at once.
func (o *Options) defaults() error {
	var errs []error
	if o.Checkpoint < 0 || o.Lease < 0 || o.RetainEvery < 0 {
		errs = append(errs, errors.New("--checkpoint, --lease and --retain-every cannot be negative"))
	}
	if o.MinCheckpoint < 0 {
		errs = append(errs, errors.New("--min-checkpoint cannot be negative"))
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

// laneMemory is the estimated memory for one lane's batches and buffers.
const laneMemory = 64 << 20

// defaultResources sets the defaults of Memory and Lanes. A process may reach 1.5 times its limit, so
// the default is two thirds of the available memory. Without a default limit, the kernel would kill
// a process whose state keeps growing.
func (o *Options) defaultResources() {
	if o.Memory == 0 && o.autoMemory {
		o.Memory = memlimit.Default()
	}
	if o.Lanes == 0 {
		o.Lanes = min(256, runtime.GOMAXPROCS(0))
		if o.Memory > 0 {
			o.Lanes = min(o.Lanes, max(2, int(o.Memory/laneMemory)))
		}
	}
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

// forConnectors returns a context that gives connectors the program's drivers, the job's bucket, a cache
// for input files, and pools of connections. The caller must call end when the connectors are done.
func (o *Options) forConnectors(ctx context.Context) (_ context.Context, end func()) {
	home := bucketurl.Home{URL: cmp.Or(o.Bucket, defaultBucket), Store: o.Store}
	ctx = bucketurl.WithHome(bucketurl.With(remotefile.WithCache(ctx), o.Buckets...), home)
	return connectors.WithProcessClients(ctx)
}

// startEnv returns the environment of a command that only examines a start, without a store.
// The options must have their defaults.
func (o *Options) startEnv(job startup.Job) *startup.Env {
	return &startup.Env{Job: job, Bucket: o.Bucket, Relist: o.Relist, Clock: o.Clock, Log: o.Log, Notice: o.Notice,
		Confirm: o.Confirm, Home: o.home()}
}

// home returns the location of the bucket, or "" if the program has opened the bucket itself.
func (o *Options) home() string {
	if o.Store != nil {
		return ""
	}
	return ownership.Home(o.Bucket)
}

// Run runs a job in this process until its input has ended and all output is published. If ctx is
// canceled first, Run takes a final checkpoint and returns context.Cause(ctx). Even after an error,
// the Result describes any known progress. Use sabot.KindOf to classify errors.
//
// If only some results fail, the job may continue without them; see Result.FailedResults. A run
// that ends by itself then commits the others, and returns an error of kind Invalid.
func Run(ctx context.Context, job *sabot.Job, o Options) (Result, error) {
	return runStandalone(ctx, job, o, nil)
}
