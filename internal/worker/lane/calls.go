package lane

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/udf"
	"github.com/sabot-stream/sabot/internal/planner"
)

const (
	// chunkTime is the target for the calls that one chunk causes. About roundChunks chunks fit between a
	// reader and a call, so a barrier waits for their product.
	chunkTime   = 800 * time.Millisecond
	roundChunks = 8
	// quietRound ends a round whose rows cause few calls or none, as behind a selective filter.
	quietRound  = 250 * time.Millisecond
	maxGrowth   = 2.0 // per round
	quotaChunks = 256 // in Options.RowQuota, at first
)

// callPacer sizes the chunks of sources by the measured duration of external calls, because a barrier
// waits for all rows ahead of it. It is safe for concurrent use.
//
// This is delay-based congestion control, as in TCP Vegas. The size starts small and shrinks after any
// slow call. It grows only after a round of full chunks, when the calls reflect the current size.
//
// Storing unanswered rows in state would let a barrier pass them, but would commit views that lag
// behind their inputs.
type callPacer struct {
	clock       clock.Clock
	feeds       map[int]bool  // by node id: its rows lead directly to calls
	least, most int           // bounds of rows
	target      time.Duration // for one call
	rows        atomic.Int64  // in a chunk
	shuffled    bool          // a call follows a shuffle
	deferred    bool          // a call follows a delta join, which passes no row before the barrier
	window      *readWindow   // may be nil

	mu      sync.Mutex
	latency map[int]time.Duration // by node id: the duration of a call with few rows
	active  int                   // calls in progress
	round   paceRound
}

// paceRound holds the measurements for one size of chunks.
type paceRound struct {
	began    time.Time
	size     int64
	read     int64 // rows in full chunks
	calls    int
	headroom float64 // the factor by which the slowest call could have been longer
}

// newCallPacer returns nil if the job calls no external function. No stage has more than the given lanes.
func newCallPacer(g *planner.Graph, lanes int, quota int64, c clock.Clock) *callPacer {
	p := &callPacer{clock: c, feeds: map[int]bool{}, least: math.MaxInt, most: math.MaxInt}
	for _, n := range slices.Backward(g.Nodes) { // consumers first
		f, isCall := n.Spec.Impl.(*udf.External)
		if isCall {
			p.shuffled = p.shuffled || n.Stage > 0
			busy := max(1, f.Concurrency)
			if n.Stage > 1 && busy > 1 { // a second shuffle splits each lane's share of a chunk again
				busy *= lanes
			}
			p.least, p.most = min(p.least, busy, f.InFlight), min(p.most, f.InFlight)
		}
		p.deferred = p.deferred || (p.feeds[n.Spec.ID] && n.Spec.Delta != nil)
		// The output of these does not depend on the size of the chunks.
		buffers := n.Spec.Kind == plan.KindAggregate || n.Spec.Kind == plan.KindFinal
		if isCall || (p.feeds[n.Spec.ID] && !buffers) {
			for _, in := range n.Spec.Inputs {
				p.feeds[in] = true
			}
		}
	}
	if len(p.feeds) == 0 {
		return nil
	}
	p.target = chunkTime / time.Duration(lanes) // a lane gets a part of a chunk from each of its producers
	p.latency = map[int]time.Duration{}
	// A task may see no calls, but its quota follows the rate that the invocation has measured.
	p.rows.Store(min(max(int64(p.least), quota/quotaChunks), int64(p.most)))
	p.beginRound()
	return p
}

// of returns p if it applies to the rows of n, and otherwise nil. p may be nil.
func (p *callPacer) of(n *planner.Node) *callPacer {
	if p == nil || !p.feeds[n.Spec.ID] {
		return nil
	}
	return p
}

// pacerOf returns the pacer for splits that share a reader, or nil.
func pacerOf(splits []*activeSplit) *callPacer {
	for _, s := range splits {
		if s.in.pacer != nil {
			return s.in.pacer
		}
	}
	return nil
}

// limits returns the fixed and the changing limit for a reader. p may be nil.
func (p *callPacer) limits(maxRows int) (int, connectors.Pace) {
	if p == nil {
		return maxRows, nil
	}
	return min(maxRows, p.most), func() int { return int(p.rows.Load()) }
}

// read records a chunk of a source. p may be nil.
func (p *callPacer) read(rows int64) {
	if p != nil {
		p.window.add(rows)
		p.measure(rows)
	}
}

// measure records a chunk or a step of a backfill.
func (p *callPacer) measure(rows int64) {
	if 2*rows < p.rows.Load() { // a trickle does not show how long a full chunk takes
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	r, size := &p.round, p.rows.Load()
	r.read += min(rows, size)
	if r.read < roundChunks*size {
		return
	}
	isQuiet := p.active == 0 && p.clock.Now().Sub(r.began) >= quietRound
	if r.calls >= roundChunks || isQuiet {
		p.resize()
		p.beginRound()
	}
}

// startCall measures a call of a node, until end is called.
func (p *callPacer) startCall(node int) (end func()) {
	began := p.clock.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.active++
	return func() {
		took := p.clock.Now().Sub(began)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.active--
		if took < p.latency[node] || p.rows.Load() == int64(p.least) {
			p.latency[node] = took
		}
		// If a service is slow regardless of the rows, smaller chunks would only lose throughput.
		allowed := max(p.target, p.latency[node]*3/2)
		p.round.calls++
		p.round.headroom = min(p.round.headroom, float64(allowed)/float64(max(1, took)))
		if p.round.headroom < 1 {
			p.resize()
		}
	}
}

func (p *callPacer) resize() {
	rows := int(float64(p.round.size)*p.round.headroom + 0.5)
	p.rows.Store(int64(min(max(rows, p.least), p.most)))
}

func (p *callPacer) beginRound() {
	p.round = paceRound{began: p.clock.Now(), size: p.rows.Load(), headroom: maxGrowth}
}
