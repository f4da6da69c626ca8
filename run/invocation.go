package run

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/objstore"
)

// InvocationEnd is the reason that Invoke returned.
type InvocationEnd string

// Values of Result.End.
const (
	InvocationIdle     InvocationEnd = "idle"     // all available input was read
	InvocationDeadline InvocationEnd = "deadline" // the deadline is near; the next invocation continues
	InvocationFinished InvocationEnd = "finished" // the job has finished
	InvocationBusy     InvocationEnd = "busy"     // another process is running the job
)

const (
	// Bounds of the time reserved for the final checkpoint. See invocation.margin.
	minMargin = 2 * time.Second
	maxMargin = time.Minute
	// maxTransactionWait bounds the part of the margin that a barrier may wait for a source transaction.
	maxTransactionWait = time.Second
	// callerMargin is the time left to the caller after Invoke returns.
	callerMargin = 200 * time.Millisecond
)

// Invoke runs a job until it has caught up with its input, as with Options.UntilIdle. If ctx has a
// deadline, Invoke takes a final checkpoint and returns before the deadline. It is intended for
// scheduled serverless functions. Result.End reports why it returned. With Options.InvokeTask, it
// spreads a large backlog over other processes.
//
// Invocations take no lease. If two overlap, one is fenced and ends with InvocationBusy. Its
// uncommitted input is replayed, so results are unaffected.
func Invoke(ctx context.Context, job *sabot.Job, o Options) (Result, error) {
	o.UntilIdle = true
	o.invocation = newInvocation(ctx, &o)
	soft, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go o.invocation.watch(soft, stop)
	res, err := Run(soft, job, o)
	res.Lag, res.LagRows = time.Duration(o.invocation.lag.Load()), o.invocation.lagRows.Load()
	res.Tasks, res.Workers, res.TaskError = o.invocation.tasks, o.invocation.workers, o.invocation.taskError
	switch none := (*startup.NoInputError)(nil); {
	case errors.As(err, &none):
		if o.Notice != nil {
			o.Notice("The job is waiting for its first input: " + err.Error())
		}
		res.End, err = InvocationIdle, nil
	case errors.Is(err, errInvocationOver):
		res.End, err = InvocationDeadline, nil
	case sabot.KindOf(err) == sabot.Fenced:
		res.End, err = InvocationBusy, nil
	case err == nil && res.Finished:
		res.End = InvocationFinished
	case err == nil:
		res.End = InvocationIdle
	}
	return res, err
}

var errInvocationOver = errors.New("the invocation has reached its deadline")

// invocation stops a run in time for its deadline.
type invocation struct {
	began, deadline time.Time // deadline is zero if there is none
	slowest         atomic.Int64
	snapshot        atomic.Int64 // elapsed time of the current snapshot
	overdue         atomic.Bool  // the last checkpoint can wait no longer
	driver          atomic.Pointer[coord.Driver]
	lag, lagRows    atomic.Int64 // when the invocation stopped reading

	tasks, workers int   // as in Result
	taskError      error // why the invocation no longer fans out
}

func newInvocation(ctx context.Context, o *Options) *invocation {
	t := &invocation{began: time.Now()}
	t.deadline, _ = ctx.Deadline()
	seen := o.OnSnapshot
	o.OnSnapshot = func(phase string, took time.Duration) {
		if phase == "align" { // the first phase
			t.snapshot.Store(0)
		}
		t.slowest.Store(max(t.slowest.Load(), t.snapshot.Add(int64(took))))
		if seen != nil {
			seen(phase, took)
		}
	}
	return t
}

// overdueFlag returns nil if the run is not an invocation.
func (t *invocation) overdueFlag() *atomic.Bool {
	if t == nil {
		return nil
	}
	return &t.overdue
}

// margin returns the time reserved for the final checkpoint: three times the slowest snapshot so
// far, within fixed bounds, and at most a third of the invocation.
func (t *invocation) margin() time.Duration {
	m := min(max(minMargin, 3*time.Duration(t.slowest.Load())), maxMargin)
	return min(m, t.deadline.Sub(t.began)/3)
}

// watch stops the run when only the margin is left.
func (t *invocation) watch(ctx context.Context, stop context.CancelCauseFunc) {
	if t.deadline.IsZero() {
		return
	}
	for {
		left := time.Until(t.deadline.Add(-t.margin()))
		if left <= 0 {
			break
		}
		select { // a slow checkpoint may have raised the margin
		case <-time.After(min(left, 500*time.Millisecond)):
		case <-ctx.Done():
			return
		}
	}
	t.measure(ctx)
	// The end of a source transaction is worth a part of the margin. Without the rest, the last checkpoint would
	// fail, and no invocation would get through a long transaction.
	time.AfterFunc(min(maxTransactionWait, time.Until(t.deadline)/4), func() { t.overdue.Store(true) })
	stop(errInvocationOver)
}

// measure records the lag. It uses a timeout because the coordinator may be blocked on the bucket.
func (t *invocation) measure(ctx context.Context) {
	d := t.driver.Load()
	if d == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, min(callerMargin, time.Until(t.deadline)/10))
	defer cancel()
	if st, err := d.Status(ctx); err == nil {
		sample, lag := sampleOf(st, time.Now())
		t.lagRows.Store(sample.Lag)
		t.lag.Store(int64(max(0, lag)))
	}
}

// finalCheckpointTimeout returns how long a graceful shutdown may take.
func (r *jobProcess) finalCheckpointTimeout() time.Duration {
	if r.opt.invocation == nil || r.opt.invocation.deadline.IsZero() {
		return drainTimeout
	}
	return max(0, time.Until(r.opt.invocation.deadline)-callerMargin)
}

// checkFenced turns an invocation's error into a Fenced error if another process has committed
// since version began. That process may have garbage-collected state that this invocation was
// reading. last is this invocation's last manifest. If CURRENT is outdated, the error is only a symptom,
// and is replaced too.
func (r *jobProcess) checkFenced(ctx context.Context, flags startup.Flags, began objstore.Version, last *pb.Manifest,
	err error) error {
	if err == nil || r.opt.invocation == nil || sabot.KindOf(err) == sabot.Fenced || ctx.Err() != nil {
		return err
	}
	now, version, readErr := r.store.FindNewest(ctx)
	if sabot.KindOf(readErr) == sabot.Corrupt && !flags.Fresh {
		return readErr
	}
	if readErr == nil && version != began && now.Nonce != last.GetNonce() {
		return sabot.WithKind(sabot.Fenced, fmt.Errorf("job %q: another process has taken the job over: %w", r.plan.Job, err))
	}
	return err
}
