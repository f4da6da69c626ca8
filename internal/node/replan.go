package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/startup"
)

const (
	// Migrations come in bursts, so a new plan waits for the next statements. The wait doubles while new plans
	// equal the old one, which happens if a change is undone at once.
	firstReplanWait = 2 * time.Second
	lastReplanWait  = 30 * time.Second
	// maxFutileReplans ends a run that should stop when it is idle, but cannot get there.
	maxFutileReplans = 5
	// maxRelistings bounds the terms that awaited listings end between two periodic ones. Otherwise
	// constant DDL could keep a client waiting, or a run from becoming idle.
	maxRelistings = 3
)

// replanning calls runTerm, and again for as long as it ends for a new plan.
func (l *leader) replanning(ctx context.Context, runTerm func() (Outcome, error)) (Outcome, error) {
	fingerprint, futile := "", 0
	for {
		outcome, err := runTerm()
		if err != nil || outcome.replan == nil {
			return outcome, err
		}
		if l.hasRequests.Load() {
			l.relistings.Store(0)
		}
		// The senders of requests are waiting. Any user of a database can change its catalog, which
		// must not pause the results.
		if l.hasRequests.Load() || (l.isRelisted.Load() && outcome.replan.Rejections == nil) {
			if err := l.pause(ctx, 0); err != nil {
				return outcome, err
			}
			continue
		}
		futile++
		if outcome.Manifest.Fingerprint != fingerprint {
			fingerprint, futile = outcome.Manifest.Fingerprint, 0
		}
		if l.Flags.UntilIdle && futile >= maxFutileReplans {
			return outcome, base.WithKind(base.Retry, errors.New("the tables of a mirror keep changing, so the job cannot "+
				"catch up; nothing is lost, and the next run continues from the last checkpoint"))
		}
		wait := min(firstReplanWait<<min(futile, 4), lastReplanWait)
		// The other results must not wait. The copies after a lost log have a backoff of their own.
		losesLog := func(r *pb.Rejection) bool { return r.Cause == pb.Rejection_LOST_LOG }
		if all := outcome.replan.Rejections; all != nil && (futile == 0 || slices.ContainsFunc(all, losesLog)) {
			wait = 0
		}
		if err := l.pause(ctx, wait); err != nil {
			return outcome, err
		}
	}
}

// noteListing returns the result of startup.CheckMirror, or nil if the change must wait for a later listing.
func (l *leader) noteListing(err error, isAwaited bool) error {
	if !isAwaited {
		l.relistings.Store(0)
	}
	if !errors.Is(err, startup.ErrRelisted) {
		return err
	}
	if isAwaited && l.relistings.Add(1) > maxRelistings {
		return nil
	}
	l.isRelisted.Store(true)
	return err
}

// pause waits between two terms. It fails if the process must not begin another.
func (l *leader) pause(ctx context.Context, d time.Duration) error {
	timer := l.host.Clock.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-l.host.Abort:
		return ErrAborted
	case <-l.tenure.lost:
		return takenOver(l.host.Job.Name)
	}
}
