package run

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/lease"
)

// How a process waits for a bucket that does not respond.
const (
	firstRetry = 100 * time.Millisecond
	lastRetry  = 2 * time.Second
	// firstAnswer is how long a local run waits for the first response of its bucket. After that,
	// the address is more likely to be wrong than the store to be down. Coordinators wait
	// indefinitely, since they may be started before the store.
	firstAnswer = 5 * time.Second
)

// unready is the error of a source or sink without which a job cannot start.
type unready struct {
	err   error
	first bool // the job has no checkpoint, so the source or sink has never answered
}

func (u *unready) Error() string { return u.err.Error() }
func (u *unready) Unwrap() error { return u.err }

// persist calls f until it succeeds, ctx ends, or f returns an error that a retry cannot fix. It
// waits through an outage of any length of the bucket, a source or a sink that has answered before.
func (r *localRun) persist(ctx context.Context, f func() error) error {
	began, wait, told := r.opt.Clock.Now(), firstRetry, false
	for {
		err := f()
		missing, answered := "Bucket "+r.opt.Bucket, r.reached
		if u := (*unready)(nil); errors.As(err, &u) {
			missing, answered = "A source or sink", !u.first
		}
		switch lasts := r.opt.Clock.Now().Sub(began); {
		case err == nil:
			r.reached = true
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case !objstore.MayPass(err), r.opt.role == wholeJob && !answered && lasts >= firstAnswer:
			return err
		case !told && lasts >= time.Second:
			r.opt.Notice(fmt.Sprintf("%s does not respond; retrying until it does: %v", missing, err))
			told = true
		}
		r.opt.Log.Info("no response, retrying", "from", missing, "wait", wait, "error", err)
		if err := r.opt.Clock.Sleep(ctx, wait); err != nil {
			return context.Cause(ctx)
		}
		wait = min(2*wait, lastRetry)
	}
}

// lead acquires the leadership of the job, so that no other process runs it. It returns nil if no
// other process can reach the bucket.
func (r *localRun) lead(ctx context.Context) (objstore.Leadership, error) {
	if r.bucket.Limits().Private {
		return nil, nil
	}
	locker := objstore.LockerOf(r.bucket)
	if locker == nil {
		locker = &lease.Locker{
			Bucket: r.bucket,
			Clock:  r.opt.Clock,
			Ask:    r.opt.ask,
			Alive:  r.opt.waits.alive,
			Log:    r.opt.Log,
		}
	}
	told := false
	for {
		var l objstore.Leadership
		var held *objstore.HeldError
		err := r.persist(ctx, func() (err error) {
			held = nil
			l, err = locker.Lead(ctx, r.paths.Prefix(), r.opt.Lease, r.opt.TakeOver)
			if errors.As(err, &held) {
				return nil
			}
			if told && err != nil { // a standby keeps trying, because even missing permissions may be restored
				err = sabot.WithKind(sabot.Retry, err)
			}
			return err
		})
		if held == nil || err != nil {
			r.opt.waits.held(nil)
			return l, err
		}
		r.opt.waits.held(held)
		if !r.opt.Wait {
			return nil, sabot.WithKind(sabot.Fenced, fmt.Errorf("job %q in bucket %s: %w; "+
				"wait for it to end (--wait), stop it, or take the job over (--take-over)", r.plan.Job, r.opt.Bucket,
				held))
		}
		if !told {
			r.opt.Notice(fmt.Sprintf("Waiting: %v.", held))
			told = true
			if manifest, _, err := r.store.Read(ctx); err == nil { // without a manifest, there is no graph to compare with
				r.stoodBy = manifest.Fingerprint
			}
		}
	}
}

// waiting describes a coordinator process to tools while it does not lead its job. Its methods
// may be called from any goroutine. All but standing do nothing on a nil receiver.
type waiting struct {
	mu     sync.Mutex
	run    *localRun           // nil until the process has opened its bucket
	leader *objstore.HeldError // nil if none is known
	seen   time.Time           // time of the leader's last sign of life
}

// of sets the process to describe.
func (w *waiting) of(r *localRun) {
	if w != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.run = r
	}
}

// alive records a sign of life of the leader.
func (w *waiting) alive() {
	if w != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.seen = w.run.opt.Clock.Now()
	}
}

// held records the current leader, or nil if this process is about to lead.
func (w *waiting) held(by *objstore.HeldError) {
	if w != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.leader, w.seen = by, w.run.opt.Clock.Now()
	}
}

// standing returns the state of the process.
func (w *waiting) standing() (s control.StandbyState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.run == nil {
		return s
	}
	now := w.run.opt.Clock.Now()
	s.Job, s.Lease = w.run.plan.Job, w.run.opt.Lease
	s.Trouble, _ = w.run.watch.Trouble(now)
	if w.leader != nil {
		s.Leader, s.Addrs, s.Silent = w.leader.Owner, w.leader.Addrs, now.Sub(w.seen)
	}
	return s
}
