package coord

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/objstore"
)

// Options configures a coordinator. For a duration of 0, the default in brackets applies.
type Options struct {
	// Committed observes each commit and its snapshots. It must not block, and may be nil.
	Committed func(manifest *pb.Manifest, snapshots []*pb.SnapshotTimes, at time.Time)
	// Interval is the time between checkpoints [DefaultInterval], raised to the bucket's minimum if
	// necessary.
	Interval          time.Duration
	MinInterval       time.Duration // the shortest interval for which a sync can ask
	SnapshotTimeout   time.Duration // a checkpoint that is open for longer is abandoned [5 min]
	CompactionTimeout time.Duration // a compaction that runs for longer is given up [5 min]
	StopTimeout       time.Duration // maximum time from RequestStop to the end of Run [2 min]
	// Settle debounces membership changes before a rebalance. 0 means a single in-process worker,
	// whose exit ends Run.
	Settle time.Duration
	// Silence is the heartbeat timeout. If it is 0, only a closed connection removes a worker.
	Silence     time.Duration
	Compaction  Policy
	Retain      int           // number of retained checkpoints [3]; negative: none
	RetainEvery time.Duration // time between retained checkpoints [5 min]
	// MaxBad is the fraction of bad records above which the job stops; 0: no limit.
	MaxBad float64
	// Containment lets the term end for a new plan if an error concerns only some results. It may
	// be nil.
	Containment Containment
	// ChargedResults is as in Settings.
	ChargedResults map[string][]string
	// UntilIdle ends the job once it has caught up with its input and published the due outputs.
	// That may take any time, as long as the job never goes for StopTimeout without progress.
	UntilIdle bool
	Flow      checkpoint.Flow                  // the inputs of the job's stages
	Rolls     map[string]connectors.RollPolicy // by sink, for UntilIdle
	// Invocation is for a process that runs the job for a short time. It commits its takeover
	// together with its first checkpoint, and does not list the bucket for garbage each time.
	Invocation bool
	// Woken is for an invocation for which a reader is waiting. Others will probably follow soon, so it
	// takes small checkpoints, and compacts in rounds, as a long run does.
	Woken bool
	// Deadline is when an invocation must have ended, or zero. The job takes smaller steps as it nears.
	Deadline time.Time
	// Unchecked is the manifest that this term follows, if it was read without comparing it with
	// BACKUP. That then happens during the first checkpoint, which saves an idle invocation the
	// request.
	Unchecked *pb.Manifest
	// Replan makes the term end for a new plan as soon as its first manifest is committed.
	Replan bool
	// Discoveries find the splits of live sources.
	Discoveries []Discovery
	// Outage returns the current bucket error and its duration, for Status. It may be nil.
	Outage func(now time.Time) (cause string, lasts time.Duration)
	// Requests returns the number of requests that the process has made to the bucket. They limit how
	// often it verifies the job's objects. If it is nil, only sweeps verify them.
	Requests func() int64
	Clock    clock.Clock  // nil: the system clock
	Log      *slog.Logger // may be nil
}

func (o Options) withDefaults() Options {
	o.SnapshotTimeout = cmp.Or(o.SnapshotTimeout, 5*time.Minute)
	o.CompactionTimeout = cmp.Or(o.CompactionTimeout, 5*time.Minute)
	o.StopTimeout = cmp.Or(o.StopTimeout, 2*time.Minute)
	o.Retain = cmp.Or(o.Retain, 3)
	o.RetainEvery = cmp.Or(o.RetainEvery, 5*time.Minute)
	if o.Clock == nil {
		o.Clock = clock.Real()
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	return o
}

// Driver runs one term of a coordinator: a Machine and the I/O around it.
type Driver struct {
	store     *checkpoint.Store
	opt       Options
	version   objstore.Version   // of CURRENT after the last commit; used by one commit at a time
	encoder   checkpoint.Encoder // likewise
	manifest  atomic.Pointer[pb.Manifest]
	stop      chan struct{}
	drain     atomic.Bool  // drain the job before it stops
	claimed   bool         // this process has committed its term; used by one commit at a time
	list      bool         // the bucket must be listed for garbage after the next commit
	backup    *pb.Manifest // the manifest in BACKUP, if this process has read or written it
	sequence  uint64       // of the last commit; used by one commit at a time
	sweep     func()       // lists the bucket for garbage, in the background
	once      sync.Once
	checked   sync.Once     // see checkNewest
	checkDone chan struct{} // closed when that check has ended
	checkErr  error
	arrived   chan connection
	calls     chan func(*Machine, time.Time)
	done      chan struct{}          // closed when Run returns
	replan    atomic.Pointer[Replan] // as in End
	listings  listingHealth
	started   chan struct{} // closed when the machine accepts calls
	suspected chan struct{} // holds a token if a reader has met damage; see SyncRequest.Verify
	completed atomic.Pointer[completion]
	amended   chan struct{}      // holds a token once an amendment is committed
	settling  chan chan struct{} // to the discovery of requests, which closes each value after its next pass

	listeners atomic.Pointer[map[string]string] // see Listeners
}

// connection is a worker that has connected.
type connection struct {
	id   WorkerID
	conn Conn
}

// event is a message from a worker, or the end of its connection.
type event struct {
	from WorkerID
	msg  *pb.FromWorker
	lost error
}

// NewDriver returns a driver for the job of store. Workers are added with Attach.
func NewDriver(opt Options, store *checkpoint.Store) *Driver {
	d := &Driver{
		store:   store,
		opt:     opt.withDefaults(),
		stop:    make(chan struct{}),
		arrived: make(chan connection),
		calls:   make(chan func(*Machine, time.Time)),
		done:    make(chan struct{}),
		started: make(chan struct{}),

		suspected: make(chan struct{}, 1),
		amended:   make(chan struct{}, 1),
		settling:  make(chan chan struct{}),
	}
	d.completed.Store(&completion{next: make(chan struct{})})
	return d
}

// Attach adds a worker. The id must be new. Attach waits until Run accepts the worker, and returns
// false if Run has returned or ctx is done first. It is safe for concurrent use.
func (d *Driver) Attach(ctx context.Context, id WorkerID, conn Conn) bool {
	select {
	case d.arrived <- connection{id, conn}:
		return true
	case <-d.done:
	case <-ctx.Done():
	}
	return false
}

// Do calls f with the machine between two of its steps and waits until f returns. It returns an
// error if Run has returned, or if ctx is done before f is called. It is safe for concurrent use.
func (d *Driver) Do(ctx context.Context, f func(m *Machine, now time.Time)) error {
	called := make(chan struct{})
	select {
	case d.calls <- func(m *Machine, now time.Time) {
		defer close(called)
		f(m, now)
	}:
		<-called
		return nil
	case <-d.done:
		return errors.New("the coordinator has stopped")
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Manifest returns the read-only committed manifest, or nil at first. It is safe for concurrent
// use.
func (d *Driver) Manifest() *pb.Manifest { return d.manifest.Load() }

// Listeners returns, for each source that accepts connections, the address at which its worker does so.
// The map is read-only. The method never waits, and is safe for concurrent use.
func (d *Driver) Listeners() map[string]string {
	if addresses := d.listeners.Load(); addresses != nil {
		return *addresses
	}
	return nil
}

// Replan returns nil unless the term has ended for a new plan. It is safe for concurrent use.
func (d *Driver) Replan() *Replan { return d.replan.Load() }

// StopTimeout returns the maximum duration of a stop.
func (d *Driver) StopTimeout() time.Duration { return d.opt.StopTimeout }

// RequestStop asks Run to commit a last checkpoint, if there is anything new, and to return. It may
// be called repeatedly, from any goroutine, and before Run.
func (d *Driver) RequestStop() { d.once.Do(func() { close(d.stop) }) }

// RequestDrain is like RequestStop, but first publishes all outputs and dead letters.
func (d *Driver) RequestDrain() {
	d.drain.Store(true)
	d.RequestStop()
}

// Run commits body, the result of checkpoint.FreshManifest or checkpoint.TakeOver, on top of the
// expected version of CURRENT. It then coordinates the job until the job has finished, RequestStop
// was called, ctx is done, or the job cannot continue. It returns the last committed manifest, or
// nil if there is none; FinishedUs is set if the job is finished. If the error is Fenced, another
// process leads the job.
//
// Run must be called only once. When it returns, all of its goroutines have ended, and the workers
// have been told to stop unless ctx was done. The caller must not modify body afterwards.
func (d *Driver) Run(ctx context.Context, body *pb.Manifest, expected objstore.Version) (*pb.Manifest, error) {
	defer close(d.done)
	m, err := d.begin(ctx, body, expected)
	if err != nil {
		return nil, err
	}
	if d.opt.Replan {
		m.RequestReplan(d.opt.Clock.Now())
	}
	inner, cancel := context.WithCancel(ctx)
	defer cancel()
	var goroutines sync.WaitGroup
	verify := newVerifier(d.store, d.opt, d.manifest.Load)
	goroutines.Go(func() { verify.run(inner) })
	del := newDeleter(d.store, d.opt.Clock, d.opt.Log, d.manifest.Load)
	goroutines.Go(func() { verify.readOnSuspicion(inner, d.suspected) })
	del.listed = verify.check
	goroutines.Go(func() { del.run(inner) })
	// A process may delete only after it has committed its term. If begin has deferred that commit,
	// the first checkpoint starts the sweep instead.
	d.sweep = del.sweep
	if d.claimed {
		d.sweepOnce()
	}
	// All I/O runs in other goroutines, so that a slow bucket or worker cannot stall the machine.
	l := loop{
		Driver:  d,
		m:       m,
		del:     del,
		verify:  verify,
		inbox:   make(chan event),
		commits: make(chan error, 1),
		copied:  make(chan copied),
		found:   make(chan []checkpoint.Listing),
		conns:   map[WorkerID]Conn{},
		lists:   map[string]chan uint64{},
	}
	// At most one commit is in flight, so the buffered send cannot block after the loop has ended.
	l.begin = func(manifest *pb.Manifest, pack *checkpoint.Pack) {
		goroutines.Go(func() { l.commits <- d.commitWith(inner, manifest, pack) })
	}
	l.expectCommit = sync.OnceFunc(func() {
		goroutines.Go(func() { _ = d.checkNewest(inner) }) // the commit gets the error
	})
	l.copy = func(c Copy) {
		goroutines.Go(func() {
			err := d.store.WriteCopy(inner, c.Manifest, c.Pin)
			select {
			case l.copied <- copied{c.Pin.Id, err}:
			case <-inner.Done():
			}
		})
	}
	l.listen = func(c connection) {
		goroutines.Go(func() { l.receive(inner, c) })
	}
	for _, x := range d.opt.Discoveries {
		rounds := make(chan uint64, 1)
		l.lists[x.Sources[0]] = rounds
		goroutines.Go(func() { d.discover(inner, x, rounds, l.found) })
	}
	close(d.started)
	// Drain before cancel, which aborts deletes. A finished job has no next term to sweep for it.
	if err = l.run(ctx); err == nil {
		del.drain(ctx)
		verify.drain(ctx)
	}
	cancel()
	// A commit in flight may still succeed, so wait for it before reading the last manifest.
	goroutines.Wait()
	if err == nil {
		err = d.conclude(ctx, verify.result())
	}
	return d.Manifest(), err
}

// conclude makes the last writes of a term that has ended cleanly. damage is the verifier's result.
func (d *Driver) conclude(ctx context.Context, damage *pb.Damage) error {
	// A short run often ends before its verification does.
	if !proto.Equal(damage, d.Manifest().Damage) {
		body := checkpoint.Draft(d.Manifest())
		body.Damage = damage
		d.list = false // the deleter has ended
		if err := d.commit(ctx, body); err != nil {
			return err
		}
	}
	// With this, a stopped job can lose CURRENT without losing progress. An invocation saves the write.
	if !d.opt.Invocation && d.backup != d.Manifest() {
		ctx, cancel := context.WithTimeout(ctx, drainTimeout)
		defer cancel()
		d.writeBackup(ctx, d.Manifest())
	}
	return nil
}

// begin makes the first commit and returns a machine that continues from it.
func (d *Driver) begin(ctx context.Context, body *pb.Manifest, expected objstore.Version) (*Machine, error) {
	now := d.opt.Clock.Now()
	// The previous coordinator may have died with nothing left to do but mark the job finished.
	ends := checkpoint.Finish(body, now)
	// Only earlier terms can have left garbage behind.
	d.list = body.Term > 1 && !(d.opt.Invocation && now.Sub(time.UnixMicro(body.ListedUs)) < listEvery)
	d.version = expected
	// This commit fences the previous coordinator, whose version of CURRENT becomes stale. An
	// invocation saves the write: its first checkpoint is conditional on the same version. A
	// finished job takes no further checkpoint, so it must commit now. Workers start only after the
	// commit and its backup, because they publish the outputs of their first manifest at once.
	if d.opt.Invocation && !ends {
		d.manifest.Store(body)
	} else if err := d.commit(ctx, body); err != nil {
		return nil, fmt.Errorf("start job %s: %w", body.Job, err)
	}
	skip := map[string]bool{}
	var listed, listedOnEdit []string
	for _, x := range d.opt.Discoveries {
		if x.OnlyEdits {
			listedOnEdit = append(listedOnEdit, x.Sources[0])
		} else {
			listed = append(listed, x.Sources[0])
		}
		for _, source := range x.Sources {
			skip[source] = x.SkipLost
		}
	}
	var idle time.Duration
	if d.opt.UntilIdle {
		idle = d.opt.StopTimeout
	}
	return NewMachine(body, Settings{
		UntilIdle:         idle,
		Flow:              d.opt.Flow,
		Rolls:             d.opt.Rolls,
		SkipLost:          skip,
		Listed:            listed,
		ListedOnEdit:      listedOnEdit,
		Interval:          d.opt.Interval,
		MinInterval:       d.opt.MinInterval,
		SnapshotTimeout:   d.opt.SnapshotTimeout,
		CompactionTimeout: d.opt.CompactionTimeout,
		Settle:            d.opt.Settle,
		Silence:           d.opt.Silence,
		Policy:            d.opt.Compaction,
		Retain:            d.opt.Retain,
		RetainEvery:       d.opt.RetainEvery,
		MaxBad:            d.opt.MaxBad,
		ChargedResults:    d.opt.ChargedResults,
		Containment:       d.opt.Containment,
		Inline:            DefaultInlineLimits(),
		Woken:             d.opt.Woken,
		Deadline:          d.opt.Deadline,
		ListingOutages:    d.listings.outages,
		Random:            func() string { return d.opt.Clock.Random(8) },
	}, d.opt.Clock.Now()), nil
}

// listEvery is how often short invocations sweep for orphaned objects.
const listEvery = time.Hour

// sweepOnce starts a due sweep. A process must commit its term before it deletes anything.
func (d *Driver) sweepOnce() {
	if d.list {
		d.list = false
		d.sweep()
	}
}

func (d *Driver) log(ctx context.Context, l Log) {
	level := slog.LevelInfo
	if l.Warn {
		level = slog.LevelWarn
	}
	d.opt.Log.Log(ctx, level, l.Text, l.Args...)
}
