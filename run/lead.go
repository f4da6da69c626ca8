package run

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/control"
	"github.com/sabot-stream/sabot/internal/planner/upgrade"
	"github.com/sabot-stream/sabot/internal/startup"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/lease"
)

// Exponential backoff during startup.
const (
	minBackoff = 100 * time.Millisecond
	maxBackoff = 2 * time.Second
	// firstResponseTimeout is how long a standalone process waits for its bucket's first response.
	// After that, a wrong address is more likely than an outage. Coordinators wait indefinitely,
	// since they may start before the store.
	firstResponseTimeout = 5 * time.Second
)

// retry calls f until it succeeds or fails permanently, or ctx is canceled. For a bucket, source or
// sink that has responded before, only a run with UntilIdle has a time limit.
func (r *jobProcess) retry(ctx context.Context, f func() error) error {
	began, wait, notified := r.opt.Clock.Now(), minBackoff, false
	for {
		err := f()
		missing, answered := "Bucket "+r.opt.Bucket, r.reached
		if u := (*startup.ConnectorError)(nil); errors.As(err, &u) {
			missing, answered = "A source or sink", !u.First
		}
		switch elapsed := r.opt.Clock.Now().Sub(began); {
		case err == nil:
			r.reached = true
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case !objstore.IsTransient(err), r.opt.role == roleStandalone && !answered && elapsed >= firstResponseTimeout:
			return err
		case r.endsDuringOutage() && elapsed >= maxOutage:
			return outageError(missing, err.Error())
		case !notified && elapsed >= time.Second:
			r.opt.Notice(fmt.Sprintf("%s is not responding; retrying: %v", missing, err))
			notified = true
		}
		r.startError = err
		r.opt.Log.Info("no response, retrying", "from", missing, "wait", wait, "error", err)
		if err := r.opt.Clock.Sleep(ctx, wait); err != nil {
			return context.Cause(ctx)
		}
		wait = min(2*wait, maxBackoff)
	}
}

// lead acquires the job's leadership, using the bucket's native lock or else a lease. It returns
// nil if the bucket is private to this process.
func (r *jobProcess) lead(ctx context.Context) (objstore.Leadership, error) {
	r.opt.standby.attach(r)
	if r.bucket.Limits().Private {
		return nil, nil
	}
	locker := objstore.LockerOf(r.bucket)
	if locker == nil {
		locker = &lease.Locker{
			Bucket: r.bucket,
			Clock:  r.opt.Clock,
			Ping:   r.opt.probeLeader,
			Alive:  r.opt.standby.leaderAlive,
			Log:    r.opt.Log,
		}
	}
	if r.opt.TakeOver {
		if err := r.checkBeforeLeading(ctx); err != nil {
			return nil, err
		}
	}
	notified := false
	// Lead returns a HeldError once it has seen that the leader is alive. A standby then tries
	// again.
	for {
		var l objstore.Leadership
		var held *objstore.HeldError
		err := r.retry(ctx, func() (err error) {
			held = nil
			l, err = locker.Lead(ctx, r.paths.Prefix(), r.opt.Lease, r.opt.TakeOver)
			if errors.As(err, &held) {
				return nil
			}
			if notified && err != nil { // a standby keeps trying, because even missing permissions may be restored
				err = sabot.WithKind(sabot.Retry, err)
			}
			return err
		})
		if held == nil || err != nil {
			r.opt.standby.setLeader(nil)
			if err == nil {
				r.deposed = l.Lost()
			}
			return l, err
		}
		r.opt.standby.setLeader(held)
		r.started.Store(true)
		if !r.opt.Wait {
			return nil, sabot.WithKind(sabot.Fenced, fmt.Errorf("job %q in bucket %s: %w; "+
				"wait for it to end (--wait), stop it, or take the job over (--take-over)", r.plan.Job, r.opt.Bucket,
				held))
		}
		if !notified {
			r.opt.Notice(fmt.Sprintf("Waiting: %v.", held))
			notified = true
			if manifest, _, err := r.store.ReadBare(ctx); err == nil { // see startup.Flags.StandbyOf
				r.standbyFingerprint = manifest.Fingerprint
			}
			if err := r.checkBeforeLeading(ctx); err != nil {
				return nil, err
			}
		}
	}
}

// rehearsalTimeout bounds the time that checkBeforeLeading adds to a start.
const rehearsalTimeout = 30 * time.Second

// checkBeforeLeading fails if this process would refuse to resume the job. It runs before a takeover
// and before standing by, so that a bad version fails while the old one still leads.
func (r *jobProcess) checkBeforeLeading(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, rehearsalTimeout)
	defer cancel()
	old, _, err := r.store.Read(ctx)
	if err != nil || r.opt.Fresh {
		return nil // the start reports errors
	}
	d, err := startup.Rehearse(ctx, r.env, r.opt.startFlags(), old)
	if _, refused := errors.AsType[*startup.ResumeError](err); !refused || d == nil || d.Verdict() == upgrade.Drain {
		return nil // the leader may yet be drained
	}
	return startup.ExplainFresh(ctx, r.env, r.plan, old, err)
}

// standby holds the status that a coordinator reports while it is not the leader. It is safe for
// concurrent use.
type standby struct {
	mu     sync.Mutex
	run    *jobProcess         // nil until the process has opened its bucket
	leader *objstore.HeldError // nil if none is known
	seen   time.Time           // time of the leader's last heartbeat
}

func (w *standby) attach(r *jobProcess) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.run = r
}

// leaderAlive records a heartbeat from the leader.
func (w *standby) leaderAlive() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen = w.run.opt.Clock.Now()
}

// setLeader records the current leader, or nil if this process is about to lead.
func (w *standby) setLeader(by *objstore.HeldError) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.leader, w.seen = by, w.run.opt.Clock.Now()
}

func (w *standby) status() (s control.StandbyState) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.run == nil {
		return s
	}
	now := w.run.opt.Clock.Now()
	s.Job, s.Lease = w.run.plan.Job, w.run.opt.Lease
	s.Outage, _ = w.run.watch.Outage(now)
	if w.leader != nil {
		s.Leader, s.Addrs, s.Silent = w.leader.Owner, w.leader.Addrs, now.Sub(w.seen)
	}
	return s
}
