package worker

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors/silence"
	"github.com/sabot-stream/sabot/internal/base/secret"
)

// retryTracker tracks failing bucket and sink operations for status. It is safe for concurrent use.
type retryTracker struct {
	count atomic.Int64

	mu       sync.Mutex
	active   map[*retryState]bool
	monitors map[string]*silence.Monitor // by sink
}

// monitored returns the context for the calls of a sink, whose silence then counts as an outage.
func (t *retryTracker) monitored(ctx context.Context, sink string) context.Context {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.monitors == nil {
		t.monitors = map[string]*silence.Monitor{}
	}
	if t.monitors[sink] == nil {
		t.monitors[sink] = new(silence.Monitor)
	}
	return silence.WithMonitor(ctx, t.monitors[sink])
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
	add := func(sink string, since time.Time, err error) {
		if us := now.Sub(since).Microseconds(); found[sink] == nil || us > found[sink].Us {
			found[sink] = &pb.Outage{Name: sink, Sink: true, Error: secret.Redact(err.Error()), Us: us}
		}
	}
	for x := range t.active {
		add(x.sink, x.since, x.err)
	}
	for sink, monitor := range t.monitors {
		if since, err := monitor.Longest(); err != nil {
			add(sink, since, err)
		}
	}
	return found
}
