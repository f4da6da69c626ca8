package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/control/fresh"
	"github.com/sabot-stream/sabot/internal/control/verify"
	"github.com/sabot-stream/sabot/view"
)

const (
	// idleVerifyTime is how long a run that has caught up keeps beginning steps of verification. It
	// should end before the next scheduled invocation.
	idleVerifyTime = 20 * time.Second
	// minVerifyPause is the shortest pause before a process that keeps running looks for tables that
	// are due. It also applies while the job is between two terms.
	minVerifyPause = time.Second
)

// verifying calls run, and continues the verification of the mirrors that ask for it. A failure of
// that never fails the job.
func (l *leader) verifying(ctx context.Context, run func() (Outcome, error)) (Outcome, error) {
	h := l.host
	job := &verify.Job{Store: h.store, Outline: h.program.Outline, Log: h.Log}
	switch {
	case verify.Interval(job.Outline) == 0, l.Flags.Drain, h.activity.monitor.Schedule.Woken: // a reader waits
		return run()
	case l.Flags.UntilIdle && !l.Flags.Cluster:
		return l.verifyWhenIdle(ctx, job, run)
	}
	background, stop := context.WithCancel(ctx)
	var verifier sync.WaitGroup
	defer verifier.Wait()
	defer stop()
	verifier.Go(func() { l.keepVerifying(background, job) })
	return run()
}

// keepVerifying verifies the running job until ctx is canceled. It reaches the job as any reader
// does, which takes it through the changes of terms.
func (l *leader) keepVerifying(ctx context.Context, job *verify.Job) {
	h := l.host
	cache := view.NewCache(h.store.Bucket, 0)
	defer cache.Close()
	client := fresh.NewClient(h.store.Bucket, cache)
	defer client.Close()
	job.Sync = func(ctx context.Context, edit bool) error {
		_, err := client.Sync(ctx, h.Job.Name, fresh.Options{Edit: edit})
		return err
	}
	interval := verify.Interval(job.Outline)
	least := min(minVerifyPause, interval)
	for wait := least; h.Clock.Sleep(ctx, wait) == nil; {
		driver := h.activity.driver.Load()
		if driver == nil || driver.Manifest() == nil {
			continue
		}
		began := h.Clock.Now()
		if err := job.Continue(ctx, driver.Manifest(), began.Add(time.Minute)); err != nil && ctx.Err() == nil {
			h.Log.Warn("cannot continue the verification of mirrors", "error", err)
		}
		wait = max(least, interval-h.Clock.Now().Sub(began))
	}
}

// verifyWhenIdle calls run, and then verifies for a while. Whenever the job must catch up, it calls
// run again.
func (l *leader) verifyWhenIdle(ctx context.Context, job *verify.Job,
	run func() (Outcome, error)) (outcome Outcome, err error) {
	h := l.host
	isOver := func(o Outcome, err error) bool { return err != nil || o.StopRequested || o.finished() }
	if outcome, err = run(); isOver(outcome, err) {
		return outcome, err
	}
	work, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go func() {
		select {
		case <-h.Abort:
			stop(ErrAborted)
		case <-l.tenure.lost:
			stop(takenOver(h.Job.Name))
		case <-work.Done():
		}
	}()
	job.Sync = func(ctx context.Context, _ bool) error {
		if ctx.Err() == nil {
			if outcome, err = run(); isOver(outcome, err) {
				stop(errors.New("the job has stopped"))
			}
		}
		return context.Cause(ctx)
	}
	verifyErr := job.Continue(work, outcome.Manifest, h.Clock.Now().Add(idleVerifyTime))
	if errors.Is(context.Cause(work), ErrAborted) {
		return outcome, ErrAborted
	} else if verifyErr != nil && work.Err() == nil {
		h.Log.Warn("cannot continue the verification of mirrors", "error", verifyErr)
	}
	return outcome, err
}
