package autoscale

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/internal/base/awsauth"
)

const (
	// driftInterval is how often a Resizer looks for changes that others have made to the service.
	// It is also the longest delay between failed attempts.
	driftInterval = 30 * time.Second
	// resizeTimeout limits one attempt, which reads the service's size and may change it.
	resizeTimeout = 10 * time.Second
	// tolerableOutage is how long attempts may fail without raising an alarm. A new permission, for
	// example, takes some seconds to become effective.
	tolerableOutage = time.Minute
)

// Service is a group of workers that a platform keeps at a requested size. A Resizer calls its
// methods from one goroutine. They must return when ctx is canceled.
type Service interface {
	// Size returns the requested number of workers, including those that have yet to start.
	Size(ctx context.Context) (int, error)
	// Resize requests a number of workers, without waiting for them.
	Resize(ctx context.Context, workers int) error
}

// Resizer keeps a service at the size that an Advisor recommends. It adds no judgment of its own,
// because the advice is already smoothed, and it never fails or delays the job.
type Resizer struct {
	advisor *Advisor
	service Service
	log     *slog.Logger

	// An outage outlasts the term in which it began.
	outage atomic.Pointer[outage] // nil if the last attempt has succeeded
}

// outage is a series of failed attempts.
type outage struct {
	since time.Time
	code  string // of the last refusal; empty if the platform has not answered
}

// NewResizer returns a Resizer. It sends no request before Run.
func NewResizer(a *Advisor, s Service, log *slog.Logger) *Resizer {
	return &Resizer{advisor: a, service: s, log: log}
}

// Run resizes the service until ctx is canceled. Only the leader may call it, once in each term.
func (r *Resizer) Run(ctx context.Context) {
	clock := r.advisor.clock
	var applied target
	var next time.Time // of the next attempt, unless the target changes first
	backoff := sampleInterval
	for clock.Sleep(ctx, sampleInterval) == nil {
		want, ok := r.advisor.target()
		isNew := want != applied && r.outage.Load() == nil // new advice does not cut a backoff short
		if !ok || (!isNew && clock.Now().Before(next)) {
			continue
		}
		err := r.apply(ctx, want)
		if ctx.Err() != nil {
			return
		}
		r.record(err)
		if err != nil {
			next = clock.Now().Add(backoff)
			backoff = min(2*backoff, driftInterval)
			continue
		}
		applied, backoff = want, sampleInterval
		next = clock.Now().Add(driftInterval)
	}
}

// Shrink makes one attempt to give the service its minimum size, for a job that has no work. Only the leader may call
// it, and not during Run.
func (r *Resizer) Shrink(ctx context.Context) {
	least := r.advisor.minimum()
	if err := r.apply(ctx, target{least, least}); err != nil && ctx.Err() == nil {
		r.log.Warn("cannot remove the idle workers from their service", "error", err)
	}
}

// apply resizes the service unless it already meets the target.
func (r *Resizer) apply(ctx context.Context, want target) error {
	ctx, cancel := context.WithTimeout(ctx, resizeTimeout)
	defer cancel()
	size, err := r.service.Size(ctx)
	if err != nil {
		return err
	}
	workers := max(want.least, min(size, want.most))
	if workers == size {
		return nil
	}
	if err := r.service.Resize(ctx, workers); err != nil {
		return err
	}
	r.log.Info("resized the workers' service", "from", size, "to", workers)
	return nil
}

// record logs the beginning and the end of an outage, and each change of its cause.
func (r *Resizer) record(err error) {
	last := r.outage.Load()
	if err == nil {
		if last != nil {
			r.log.Info("the workers' service can be resized again")
		}
		r.outage.Store(nil)
		return
	}
	// Compare codes, because the text of each error contains the ID of its request.
	current := &outage{since: r.advisor.clock.Now(), code: awsauth.ErrorCode(err)}
	if last != nil {
		current.since = last.since
	}
	if last == nil || last.code != current.code {
		r.log.Warn("cannot resize the workers' service; the job continues with the workers that it has", "error", err)
	}
	r.outage.Store(current)
}

// Failing reports whether all attempts have failed for at least a minute. It is safe for concurrent use.
func (r *Resizer) Failing() bool {
	o := r.outage.Load()
	return o != nil && r.advisor.clock.Now().Sub(o.since) >= tolerableOutage
}
