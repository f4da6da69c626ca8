package httpstore

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
)

const (
	// A learned interval starts at the limit of R2 and GCS, and doubles if the store still refuses.
	minInterval, maxInterval = time.Second, 4 * time.Second
	// relearnAfter limits the damage if a refusal had another cause. Each time, it costs one refused write.
	relearnAfter = 10 * time.Minute
)

// pacer spaces out the writes of each key, for a store that limits their rate. It is safe for concurrent use.
type pacer struct {
	known time.Duration // the store's documented interval, or 0

	mu        sync.Mutex
	learned   time.Duration
	learnedAt time.Time
	written   map[string]time.Time // when the last write of each key ended, for recent writes
	swept     time.Time
}

// interval returns the time that must pass between two writes of a key.
func (p *pacer) interval() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.intervalLocked()
}

func (p *pacer) intervalLocked() time.Duration {
	if time.Since(p.learnedAt) > relearnAfter {
		return p.known
	}
	return max(p.known, p.learned)
}

// wait waits until a key may be written again.
func (p *pacer) wait(ctx context.Context, key string) error {
	p.mu.Lock()
	due := p.written[key].Add(p.intervalLocked())
	p.mu.Unlock()
	if pause := time.Until(due); pause > 0 {
		return clock.Real().Sleep(ctx, pause)
	}
	return nil
}

// wrote records a successful write.
func (p *pacer) wrote(key string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if now.Sub(p.swept) > maxInterval {
		maps.DeleteFunc(p.written, func(_ string, at time.Time) bool { return now.Sub(at) > maxInterval })
		p.swept = now
	}
	if p.written == nil {
		p.written = map[string]time.Time{}
	}
	p.written[key] = now
}

// refused records that the store has answered "too many requests" to a write that was sent at a time. This
// points to a limit for each key only if the same key was written shortly before.
func (p *pacer) refused(key string, sent time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	current := p.intervalLocked()
	longer := min(max(minInterval, 2*current), maxInterval)
	// A shorter gap than the current interval means that the write had raced another, or was sent before
	// the interval was learned.
	if gap := sent.Sub(p.written[key]); current <= gap && gap < longer {
		p.learned, p.learnedAt = longer, time.Now()
	}
}
