package run

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/fanout"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/internal/worker"
	"github.com/sabot-stream/sabot/internal/worker/lane"
)

const (
	defaultMaxTasks = 16
	defaultCatchUp  = time.Minute
)

// Errors that Options.InvokeTask may wrap.
var (
	// ErrTaskThrottled means that the task has not started, because too many are running. The call
	// is repeated for as long as the invocation has time.
	ErrTaskThrottled = fanout.ErrThrottled
	// ErrTaskExhausted means that the task ran out of memory or time. The work is repeated in
	// smaller pieces.
	ErrTaskExhausted = fanout.ErrExhausted
)

// IsTask reports whether a payload comes from Options.InvokeTask.
func IsTask(payload []byte) bool { return fanout.IsTask(payload) }

// Task does a share of the work of an invocation that has fanned out. payload is the argument of
// Options.InvokeTask, which must return the reply. The job and its bucket must match the
// invocation's. A task commits nothing, so it is safe to kill or repeat it. If it fails after it
// has opened the bucket, the reply carries the error.
func Task(ctx context.Context, job *sabot.Job, o Options, payload []byte) (reply []byte, err error) {
	o.role, o.UntilIdle = roleWorker, true
	ctx = o.withBuckets(ctx)
	r, done, err := open(ctx, job, o)
	if err != nil {
		return nil, err
	}
	defer done()
	r.opt.limitMemory()
	defer r.openFetcher()()
	reply, err = fanout.Serve(ctx, fanout.Task{
		Store:  r.store,
		Memory: r.opt.Memory,
		NewWorker: func(manifest *pb.Manifest) (*worker.Worker, error) {
			k := clusterWorker{jobProcess: r, name: "task"}
			if err := k.ensureWorker(ctx, manifest); err != nil {
				return nil, err
			}
			startup.RestoreIdleness(manifest, r.plan, true, r.opt.Clock.Now())
			return k.w, nil
		},
	}, payload)
	if err != nil {
		r.opt.Log.Warn("the task failed", "error", err)
	}
	return reply, nil
}

// runInvocation alternates between working alone and fanning out, and always ends alone, which
// publishes the last outputs. Each phase is a term of its own, so a crash between two is harmless.
func (r *jobProcess) runInvocation(ctx context.Context) (Result, error) {
	flags := r.opt.startFlags()
	if r.opt.InvokeTask == nil || r.opt.MaxWorkers == 1 {
		return r.runToEnd(ctx, nil, flags)
	}
	for {
		res, backlog, err := r.runUntilBehind(ctx, flags)
		if err != nil || res.Finished || backlog == nil {
			return res, err
		}
		flags = flags.Applied()
		r.opt.Notice(fmt.Sprintf("The job is %s rows behind, and one function processes %s per second: fanning out.",
			humanize.Comma(backlog.Rows), humanize.Comma(int64(backlog.Rate))))
		if res, err = r.fanOut(ctx, flags, *backlog); err != nil || res.Finished {
			return res, err
		}
		if r.opt.invocation.taskError != nil {
			r.opt.Notice("The invocation continues without tasks: " + r.opt.invocation.taskError.Error())
			return r.runToEnd(ctx, nil, flags)
		}
	}
}

// yieldToFanOut returns a Fenced error if another invocation has recently committed with tasks. The
// schedule keeps firing, and a new invocation would always commit first and discard their work.
func (r *jobProcess) yieldToFanOut(old *pb.Manifest) error {
	if r.opt.invocation == nil || r.driver.Load() != nil || len(old.GetGroups()) == 0 || old.Groups[0].Stage == nil ||
		old.FinishedUs != 0 {
		return nil
	}
	if age := r.opt.Clock.Now().Sub(time.UnixMicro(old.CommittedUs)); age.Abs() >= 2*r.fanOutPolicy().CatchUp {
		return nil // it has probably died
	}
	return sabot.WithKind(sabot.Fenced, fmt.Errorf("job %q: another invocation is working off a backlog", r.plan.Job))
}

// runUntilBehind runs the job alone. If it stops the job to fan out, it returns the backlog.
func (r *jobProcess) runUntilBehind(ctx context.Context, flags startup.Flags) (res Result, backlog *fanout.Backlog,
	err error) {
	watching, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		b, behind := r.fanOutPolicy().Watch(watching, r.driver.Load)
		// Only this process has the messages of its event.
		if inbox := connectors.InboxFrom(ctx); behind && (inbox == nil || !inbox.Subscribed()) {
			backlog = &b
			r.driver.Load().RequestStop()
		}
	})
	res, err = r.runToEnd(ctx, nil, flags)
	stop()
	watcher.Wait()
	return res, backlog, err
}

func (r *jobProcess) fanOutPolicy() fanout.Policy {
	p := fanout.Policy{
		MaxWorkers: cmp.Or(r.opt.MaxWorkers, defaultMaxTasks),
		CatchUp:    cmp.Or(r.opt.CatchUp, defaultCatchUp),
	}
	if t := r.opt.invocation; !t.deadline.IsZero() { // the last phase needs time to start and to publish
		p.Until = t.deadline.Add(-t.margin() - t.deadline.Sub(t.began)/20)
	}
	return p
}

// fanOut runs one term with tasks in place of the local worker.
func (r *jobProcess) fanOut(ctx context.Context, flags startup.Flags, backlog fanout.Backlog) (Result, error) {
	start, before, err := r.start(ctx, flags)
	if err != nil || start.Manifest == nil || start.Manifest.Ended {
		return before, err
	}
	driver, t := r.newDriver(start, fanout.Tune), r.opt.invocation
	t.driver.Store(driver)
	work, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stop(nil)
	// Unlike the driver, the tasks stop as soon as ctx ends.
	tasks, stopTasks := context.WithCancel(ctx)
	var fleet sync.WaitGroup
	fleet.Go(func() {
		var stats fanout.Stats
		stats, t.taskError = fanout.Run(tasks, fanout.Config{
			Policy: r.fanOutPolicy(),
			Invoke: r.opt.InvokeTask,
			Store:  r.store,
			Flow:   lane.FlowOf(start.Graph),
			Lanes:  r.opt.Lanes,
			Log:    r.opt.Log,
		}, driver, backlog)
		t.tasks, t.workers = t.tasks+stats.Tasks, max(t.workers, stats.Workers)
	})
	go r.supervise(ctx, work, nil, driver, stop)

	last, err := driver.Run(work, start.Manifest, start.Last.Version)
	cause := context.Cause(work)
	stop(nil)
	stopTasks()
	fleet.Wait()
	return r.finish(ctx, start.Plan, last, cause, r.checkFenced(ctx, flags, start.Last.Version, last, err))
}
