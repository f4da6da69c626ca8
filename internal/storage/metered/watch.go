package metered

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Thresholds of Watch.Outage.
const (
	// slow is how long a call may take before it is reported.
	slow = 2 * time.Second
	// An operation is reported after this many consecutive failures, unless the last one is older
	// than recent. A single failure is usually retried and forgotten.
	failures = 2
	recent   = 30 * time.Second
)

// Watch detects hanging calls and repeatedly failing operations. The zero value is ready to use,
// and is safe for concurrent use.
type Watch struct {
	calls atomic.Int64

	mu       sync.Mutex
	inFlight map[*pendingCall]bool
	failing  map[Op]failing
}

type pendingCall struct {
	op    Op
	key   string
	began time.Time
}

// failing describes the consecutive failures of an operation.
type failing struct {
	since, last time.Time
	times       int
	key         string
	err         error
}

func (w *Watch) begin(op Op, key string, now time.Time) *pendingCall {
	c := &pendingCall{op, key, now}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.inFlight == nil {
		w.inFlight, w.failing = map[*pendingCall]bool{}, map[Op]failing{}
	}
	w.inFlight[c] = true
	return c
}

// end records the result of a call. If the caller's context has ended, an error does not count as a
// failure of the bucket.
func (w *Watch) end(ctx context.Context, c *pendingCall, now time.Time, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.inFlight, c)
	switch o := outcome(err); {
	case o == OK || o == NotFound || o == Precondition:
		delete(w.failing, c.op)
	case ctx.Err() != nil:
	default:
		f := w.failing[c.op]
		if f.times == 0 || c.began.Sub(f.last) > recent { // it does not continue an earlier outage
			f = failing{since: c.began}
		}
		f.times++
		f.last, f.key, f.err = now, c.key, err
		w.failing[c.op] = f
	}
}

// Outage returns a description and the duration of the oldest ongoing problem, or "" if there is
// none.
func (w *Watch) Outage(now time.Time) (what string, lasts time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c := range w.inFlight {
		if now.Sub(c.began) < slow {
			continue
		}
		f := w.failing[c.op]
		since, text := c.began, fmt.Sprintf("%s of %s is not answered", c.op, c.key)
		if f.times > 0 {
			since, text = f.since, fmt.Sprintf("%s, and has failed before: %v", text, f.err)
		}
		if d := now.Sub(since); d > lasts {
			what, lasts = text, d
		}
	}
	for op, f := range w.failing {
		if d := now.Sub(f.since); f.times >= failures && now.Sub(f.last) < recent && d > lasts {
			what, lasts = fmt.Sprintf("%s of %s fails: %v", op, f.key, f.err), d
		}
	}
	return what, lasts
}

// Calls returns the number of calls that have begun.
func (w *Watch) Calls() int64 { return w.calls.Load() }
