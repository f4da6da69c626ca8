package lane

import (
	"sync"
	"sync/atomic"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/exchange"
)

// snapshotter requests barriers from the source lanes and collects all lanes' parts of the snapshot in
// flight.
//
// Lanes whose operators hold changes back come first. They emit most of the changes while rows still arrive,
// because at the barrier they would stand still for it.
type snapshotter struct {
	lanes      int
	buffering  []chan struct{} // wakes the lanes that hold changes back
	triggered  atomic.Uint64   // number of the barrier for which they prepare
	unprepared atomic.Int64    // how many of them are not prepared yet
	wakes      []chan struct{} // of the source lanes and exchange readers
	want       atomic.Uint64   // number of the last requested barrier
	hold       atomic.Bool     // whether the sources wait behind that barrier
	detached   atomic.Bool     // whether the sources wait because there is no coordinator
	complete   chan *Snapshot  // capacity 1, because one snapshot is in flight

	mu    sync.Mutex
	held  bool          // value of hold from the coming barrier on
	next  chan struct{} // closed when coming changes
	parts []*part
}

// newSnapshotter returns a cutter. With hold, the sources wait until a snapshot releases them. The caller
// sets lanes and wakes before it starts the lanes.
func newSnapshotter(hold bool) *snapshotter {
	c := &snapshotter{complete: make(chan *Snapshot, 1), next: make(chan struct{})}
	c.hold.Store(hold)
	return c
}

// trigger requests barrier n from the source lanes, once the other lanes are prepared. With hold, they read
// nothing behind it until the next request.
func (c *snapshotter) trigger(n exchange.Snapshot, hold bool) {
	c.mu.Lock()
	c.held = hold
	c.unprepared.Store(int64(len(c.buffering)))
	c.triggered.Store(uint64(n))
	close(c.next)
	c.next = make(chan struct{})
	c.mu.Unlock()
	if c.lanes == 0 {
		c.complete <- &Snapshot{Number: n}
	}
	if len(c.buffering) == 0 {
		c.request()
	}
	base.Signal(c.buffering...)
}

// latest returns the number of the last requested snapshot, and a channel that the next request closes.
func (c *snapshotter) latest() (exchange.Snapshot, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return exchange.Snapshot(c.triggered.Load()), c.next
}

// prepared is called by each lane that holds changes back, once for each barrier.
func (c *snapshotter) prepared() {
	if c.unprepared.Add(-1) == 0 {
		c.request()
	}
}

// request requests the coming barrier from the source lanes.
func (c *snapshotter) request() {
	c.mu.Lock()
	c.hold.Store(c.held)
	c.mu.Unlock()
	c.want.Store(c.triggered.Load())
	c.wake()
}

// setDetached makes the sources wait while there is no coordinator, or lets them continue. It also
// ends a hold: the coordinator that ordered it is gone, and its successor knows nothing of it.
func (c *snapshotter) setDetached(detached bool) {
	c.detached.Store(detached)
	if !detached {
		c.mu.Lock()
		c.held = false // of a barrier that is still to come
		c.hold.Store(false)
		c.mu.Unlock()
	}
	c.wake()
}

// wake wakes the source lanes to look at the cutter again.
func (c *snapshotter) wake() { base.Signal(c.wakes...) }

// requested returns the number of the last requested barrier.
func (c *snapshotter) requested() exchange.Snapshot { return exchange.Snapshot(c.want.Load()) }

// add adds the part of one lane to cut n.
func (c *snapshotter) add(n exchange.Snapshot, p *part) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.parts = append(c.parts, p); len(c.parts) == c.lanes {
		c.complete <- &Snapshot{n, c.parts}
		c.parts = nil
	}
}
