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
	"github.com/sabot-stream/sabot/objstore"
)

// InvocationEnd is the reason why an invocation has ended.
type InvocationEnd string

// The reasons.
const (
	InvocationIdle     InvocationEnd = "idle"     // all input that existed has been read
	InvocationDeadline InvocationEnd = "deadline" // the time is up; the next invocation continues
	InvocationFinished InvocationEnd = "finished" // the input has ended for good
	InvocationBusy     InvocationEnd = "busy"     // another process has taken the job over, or had it already
)

const (
	// An invocation stops reading this long before its deadline, or three times as long as its slowest
	// checkpoint has taken, if that is more. It uses at most a third of its time for that.
	leastMargin = 2 * time.Second
	mostMargin  = time.Minute
	// afterwards is left for the caller once the invocation has returned.
	afterwards = 200 * time.Millisecond
)

// Invoke runs a job until it has caught up with its input, and publishes what is final, as with
// Options.UntilIdle. Shortly before the deadline of ctx it takes a last checkpoint and returns, in any
// case before the deadline. It suits functions that are called on a schedule.
//
// Invocations need no lease. If two overlap, one of them ends with InvocationBusy, and its work is repeated. Results
// are the same as those of a single process.
func Invoke(ctx context.Context, job *sabot.Job, o Options) (Result, error) {
	o.UntilIdle = true
	o.invocation = newInvocation(ctx, &o)
	soft, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go o.invocation.watch(soft, stop)
	res, err := Run(soft, job, o)
	res.Lag, res.LagRows = time.Duration(o.invocation.lag.Load()), o.invocation.lagRows.Load()
	switch none := (*noInputError)(nil); {
	case errors.As(err, &none):
		if o.Notice != nil {
			o.Notice("The job waits for its first input: " + err.Error())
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

// noInputError is the error of a job that cannot start because some of its sources have no input yet.
type noInputError struct{ error }

// Unwrap returns the errors of the sources.
func (e *noInputError) Unwrap() error { return e.error }

var errInvocationOver = errors.New("the invocation has reached its deadline")

// invocation bounds the time of a run.
type invocation struct {
	began, deadline time.Time // deadline is zero if there is none
	slowest         atomic.Int64
	snapshot        atomic.Int64 // time that the present checkpoint has taken so far
	driver          atomic.Pointer[coord.Driver]
	lag, lagRows    atomic.Int64 // when the invocation stopped reading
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

// margin returns how long before the deadline the invocation stops reading.
func (t *invocation) margin() time.Duration {
	m := min(max(leastMargin, 3*time.Duration(t.slowest.Load())), mostMargin)
	return min(m, t.deadline.Sub(t.began)/3)
}

// watch ends the run when its time is up.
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
	stop(errInvocationOver)
}

// measure records the lag. A coordinator that waits for the bucket does not answer, and must not keep the invocation
// from ending.
func (t *invocation) measure(ctx context.Context) {
	d := t.driver.Load()
	if d == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, min(afterwards, time.Until(t.deadline)/10))
	defer cancel()
	if st, err := d.Status(ctx); err == nil {
		sample, lag := sampleOf(st, time.Now())
		t.lagRows.Store(sample.Lag)
		t.lag.Store(int64(max(0, lag)))
	}
}

// last returns how long the last checkpoint of a run may take.
func (r *localRun) last() time.Duration {
	if r.opt.invocation == nil || r.opt.invocation.deadline.IsZero() {
		return drainTimeout
	}
	return max(0, time.Until(r.opt.invocation.deadline)-afterwards)
}

// overtaken returns the error of a run that has failed, or a Fenced one if another process has committed in
// the meantime: an invocation that has committed nothing may have read state that was replaced. The run began with
// a version of CURRENT and ended with a manifest.
func (r *localRun) overtaken(ctx context.Context, began objstore.Version, last *pb.Manifest, err error) error {
	if err == nil || r.opt.invocation == nil || sabot.KindOf(err) == sabot.Fenced || ctx.Err() != nil {
		return err
	}
	if now, v, e := r.store.Read(ctx); e == nil && v != began && now.Nonce != last.GetNonce() {
		return sabot.WithKind(sabot.Fenced, fmt.Errorf("job %q: another process has taken the job over: %w", r.plan.Job, err))
	}
	return err
}
