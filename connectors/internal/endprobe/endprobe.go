// Package endprobe implements connectors.EndProber for readers that fetch on another goroutine.
//
// The fetcher calls Begin before it looks up the end of its input, and Answer once it has queued
// everything up to there. Both sides count the items of their queue, because under constant writes
// it is never empty.
package endprobe

import (
	"context"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

// ID numbers the probes of a reader, from 1.
type ID uint64

// Tracker passes probes from a reader to its fetcher, and answers back. It is safe for concurrent
// use.
type Tracker struct {
	requests chan struct{}

	mu                  sync.Mutex
	requested, answered ID
	queued, taken       int // items so far
	end                 int // the value of queued at the last answer
}

// New returns a tracker without probes.
func New() *Tracker { return &Tracker{requests: make(chan struct{}, 1)} }

// ProbeEnd implements connectors.EndProber.
func (t *Tracker) ProbeEnd() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.requested++
	base.Signal(t.requests)
}

// ReachedEnd implements connectors.EndProber.
func (t *Tracker) ReachedEnd() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.answered == t.requested && t.taken >= t.end
}

// Requests returns a channel that is signaled by each probe that Begin has yet to return.
func (t *Tracker) Requests() <-chan struct{} { return t.requests }

// OnRequest calls wake on another goroutine for each signal of Requests, until stop is called.
func (t *Tracker) OnRequest(wake func()) (stop func()) {
	stopping, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-t.requests:
				wake()
			case <-stopping:
				return
			}
		}
	}()
	return func() {
		close(stopping)
		<-stopped
	}
}

// Sleep waits for d or the next probe. It returns an error only if ctx has ended.
func (t *Tracker) Sleep(ctx context.Context, d time.Duration) error {
	timer := clock.Real().NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-t.requests:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// Pending returns the latest probe, or 0 if it has been answered.
func (t *Tracker) Pending() ID {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pending()
}

func (t *Tracker) pending() ID {
	if t.answered == t.requested {
		return 0
	}
	return t.requested
}

// Begin is like Pending, for a fetcher that is about to look up the end of its input.
func (t *Tracker) Begin() ID {
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case <-t.requests:
	default:
	}
	return t.pending()
}

// Answer records that the queued items reach the end that the fetcher has found after Begin. It
// reports whether that is news, for which the fetcher must wake the engine.
func (t *Tracker) Answer(probe ID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if probe <= t.answered {
		return false
	}
	t.answered, t.end = probe, t.queued
	return true
}

// Queued counts items that the fetcher has queued.
func (t *Tracker) Queued(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.queued += n
}

// Taken counts an item that Read has consumed completely.
func (t *Tracker) Taken() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.taken++
}
