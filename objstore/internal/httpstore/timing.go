package httpstore

import (
	"math/bits"
	"slices"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/connectors/silence"
)

const (
	// minDeadline is the deadline on progress for a store that answers as fast as S3, whose slowest
	// percent of requests takes a tenth of that.
	minDeadline = 1500 * time.Millisecond
	// minHedgeDelay keeps a busy machine from hedging the requests to a store that answers at once.
	minHedgeDelay = 200 * time.Millisecond
	// slowRate, in bytes per second, is assumed for a body until durations for its size are known.
	slowRate = 40e6

	// A class remembers its last maxSamples durations. With fewer than minSamples, its percentile is
	// a guess.
	minSamples, maxSamples = 20, 100
	// requestsPerHedge limits hedges to 5% of the requests, and maxSavedHedges limits a burst.
	requestsPerHedge, maxSavedHedges = 20, 10
)

// kind distinguishes requests that take different times.
type kind int

const (
	reading kind = iota
	writing
	listing
	deleting
	completing // an upload in parts
)

// class is a set of requests of similar duration.
type class struct {
	kind kind
	size int // 0 up to 256 KiB, and one more for each factor of four
}

func classOf(k kind, bytes int64) class {
	return class{k, (bits.Len64(uint64(bytes)>>18) + 1) / 2}
}

// history describes the recent requests of a class.
type history struct {
	samples []time.Duration // ring of the durations of answered requests
	next    int             // index of the oldest sample, once the ring is full
	p95     time.Duration
	// expired is the longest deadline that has expired since the last answer. A store that has become
	// slower than its deadline yields no samples, so the deadline must grow without them.
	expired time.Duration
}

// timing decides from the durations of earlier requests when to hedge or abandon a request. The zero value is
// ready to use, and it is safe for concurrent use.
type timing struct {
	mu      sync.Mutex
	classes map[class]*history
	credit  int // answered requests that have not paid for a hedge yet
}

func (t *timing) historyOf(r request) *history {
	c := classOf(r.kind, r.bytes)
	if t.classes[c] == nil {
		if t.classes == nil {
			t.classes = map[class]*history{}
		}
		t.classes[c] = &history{}
	}
	return t.classes[c]
}

// limits returns how long a request may go without progress, and after how long it deserves a hedge.
func (t *timing) limits(r request) (deadline, hedgeDelay time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.historyOf(r)
	transfer := time.Duration(float64(r.bytes) / slowRate * float64(time.Second))
	deadline = minDeadline
	if r.kind == writing {
		// The last megabytes of an upload leave the socket's buffer, and reach the store's disks, unseen.
		deadline = max(deadline, time.Second+transfer)
	}
	// A start reads first, so small reads reveal a slow store before its first write.
	usual := max(h.p95, t.historyOf(request{kind: reading}).p95)
	deadline = min(max(deadline, 3*usual, 2*h.expired), silence.Limit).Round(10 * time.Millisecond)
	hedgeDelay = max(minHedgeDelay, 2*h.p95)
	if len(h.samples) < minSamples {
		hedgeDelay = max(hedgeDelay, minDeadline/2+transfer)
	}
	return deadline, hedgeDelay
}

// answered records the duration of a request that got a final response.
func (t *timing) answered(r request, took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.credit = min(t.credit+1, maxSavedHedges*requestsPerHedge)
	h := t.historyOf(r)
	if len(h.samples) < maxSamples {
		h.samples = append(h.samples, took)
	} else {
		h.samples[h.next], h.next = took, (h.next+1)%maxSamples
	}
	var scratch [maxSamples]time.Duration
	sorted := append(scratch[:0], h.samples...)
	slices.Sort(sorted)
	h.p95, h.expired = sorted[len(sorted)*95/100], 0
}

// abandoned records that a request made no progress within its deadline.
func (t *timing) abandoned(r request, deadline time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.historyOf(r)
	h.expired = max(h.expired, deadline)
}

// takeHedge reports whether the budget allows another hedge, and if so, charges it.
func (t *timing) takeHedge() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.credit < requestsPerHedge {
		return false
	}
	t.credit -= requestsPerHedge + 1 // the answer to the hedge must not earn credit
	return true
}
