package fetch

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/sabot-stream/sabot/internal/base/clock"
)

// budget limits the number of GETs in flight, their bytes, and the GETs per second.
type budget struct {
	gets, bytes *semaphore.Weighted
	maxBytes    int64
	rate        *rate.Limiter
	clock       clock.Clock

	inFlight          atomic.Int64
	waited, throttled atomic.Int64 // GETs delayed by the first two limits, and by the rate
}

func newBudget(inFlight int, bytes int64, perSecond float64, c clock.Clock) *budget {
	limit := rate.Inf
	if perSecond > 0 {
		limit = rate.Limit(perSecond)
	}
	return &budget{
		gets:     semaphore.NewWeighted(int64(inFlight)),
		bytes:    semaphore.NewWeighted(bytes),
		maxBytes: bytes,
		rate:     rate.NewLimiter(limit, max(1, min(int(perSecond), inFlight))),
		clock:    c,
	}
}

// enter blocks until a GET of n bytes is admitted. The caller must then call leave. A GET larger
// than the byte budget runs exclusively.
func (b *budget) enter(ctx context.Context, n int64) error {
	if err := b.acquire(ctx, b.bytes, min(n, b.maxBytes)); err != nil {
		return err
	}
	if err := b.acquire(ctx, b.gets, 1); err != nil {
		b.bytes.Release(min(n, b.maxBytes))
		return err
	}
	b.inFlight.Add(1)
	now := b.clock.Now()
	if d := b.rate.ReserveN(now, 1).DelayFrom(now); d > 0 {
		b.throttled.Add(1)
		if err := b.clock.Sleep(ctx, d); err != nil {
			b.leave(n)
			return err
		}
	}
	return nil
}

func (b *budget) acquire(ctx context.Context, s *semaphore.Weighted, n int64) error {
	if s.TryAcquire(n) {
		return nil
	}
	b.waited.Add(1)
	return s.Acquire(ctx, n)
}

func (b *budget) leave(n int64) {
	b.inFlight.Add(-1)
	b.gets.Release(1)
	b.bytes.Release(min(n, b.maxBytes))
}
