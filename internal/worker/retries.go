package worker

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/secret"
)

// retryTracker tracks failing bucket and sink operations for status. It is safe for concurrent use.
type retryTracker struct {
	count atomic.Int64

	mu     sync.Mutex
	active map[*retryState]bool
}

// retryState is one operation that is being retried.
type retryState struct {
	of    *retryTracker
	since time.Time // of its first failure
	err   error
	sink  string // empty if the bucket is failing
}

// sinkError attributes an error to a sink rather than to the bucket.
type sinkError struct {
	sink string
	err  error
}

func (e *sinkError) Error() string { return e.err.Error() }

func (e *sinkError) Unwrap() error { return e.err }

// failed records a failure that will be retried.
func (t *retryState) failed(now time.Time, err error) {
	t.of.count.Add(1)
	t.of.mu.Lock()
	defer t.of.mu.Unlock()
	if t.err == nil {
		t.since = now
	}
	t.err, t.sink = err, ""
	if of, ok := errors.AsType[*sinkError](err); ok {
		t.sink = of.sink
	}
	if t.of.active == nil {
		t.of.active = map[*retryState]bool{}
	}
	t.of.active[t] = true
}

// over records that the operation has succeeded or was given up.
func (t *retryState) over() {
	t.of.mu.Lock()
	defer t.of.mu.Unlock()
	delete(t.of.active, t)
}

// bucket returns the longest-lasting bucket error, or "", and its duration in microseconds.
func (t *retryTracker) bucket(now time.Time) (text string, us int64) {
	x := t.longest(now)[""]
	return x.GetError(), x.GetUs()
}

// sinks returns the longest-lasting error of each sink.
func (t *retryTracker) sinks(now time.Time) (all []*pb.Outage) {
	found := t.longest(now)
	delete(found, "")
	for _, name := range slices.Sorted(maps.Keys(found)) {
		all = append(all, found[name])
	}
	return all
}

// longest returns the longest-lasting error by sink name.
func (t *retryTracker) longest(now time.Time) map[string]*pb.Outage {
	t.mu.Lock()
	defer t.mu.Unlock()
	found := map[string]*pb.Outage{}
	for x := range t.active {
		if us := now.Sub(x.since).Microseconds(); found[x.sink] == nil || us > found[x.sink].Us {
			found[x.sink] = &pb.Outage{Name: x.sink, Sink: true, Error: secret.Redact(x.err.Error()), Us: us}
		}
	}
	return found
}
