package lane

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/worker/exchange"
)

// snapshotter coordinates a snapshot within a group. It first lets buffering lanes flush early,
// then requests the barrier from the sources, and finally collects a part from every lane.
type snapshotter struct {
	clock      clock.Clock
	bulk       *bulkWindow
	lanes      int
	timed      bool            // some operator is an operator.SnapshotTicker
	buffering  []*keyedLane    // the lanes that buffer changes
	triggered  atomic.Uint64   // number of the barrier for which they prepare
	unprepared atomic.Int64    // how many of them are not prepared yet
	wakes      []chan struct{} // wakes the lanes that produce rows: those of sources and backfills
	want       atomic.Uint64   // number of the last requested barrier
	hold       atomic.Bool     // the sources pause after that barrier
	complete   chan *Snapshot  // capacity 1, because one snapshot is in flight

	mu    sync.Mutex
	held  bool          // value of hold for the triggered barrier
	at    time.Time     // when it was triggered, or the time that the coordinator sent last
	heard time.Time     // when the coordinator sent it, by clock; zero: the group keeps its own time
	next  chan struct{} // closed when triggered changes
	parts []*part
}

// newSnapshotter returns a snapshotter whose lanes and wakes the caller must still set.
func newSnapshotter(hold bool, clock clock.Clock, notify func()) *snapshotter {
	c := &snapshotter{clock: clock, complete: make(chan *Snapshot, 1), next: make(chan struct{})}
	c.bulk = newBulkWindow(clock, notify)
	c.hold.Store(hold)
	return c
}

// trigger implements Set.Trigger.
func (c *snapshotter) trigger(n exchange.Snapshot, hold bool) {
	c.bulk.trigger()
	c.mu.Lock()
	c.held = hold
	if c.heard.IsZero() {
		c.at = c.clock.Now()
	}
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
	for _, l := range c.buffering {
		if l.idle.Load() { // it has nothing to flush
			c.prepared(l, n)
		} else {
			base.Signal(l.wake)
		}
	}
}

// follow sets the time of each operator.SnapshotTicker until the next call. If that time ran in between,
// it could overtake the next snapshot's, even without clock skew, while the request is in transit.
func (c *snapshotter) follow(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at, c.heard = at, c.clock.Now()
}

// coordinatorTime estimates the time that a snapshot would get now, to a lane that has passed a barrier.
// It returns false if the group keeps its own time, or the next snapshot has been triggered.
func (c *snapshotter) coordinatorTime(passed exchange.Snapshot) (time.Time, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.heard.IsZero() || exchange.Snapshot(c.triggered.Load()) > passed {
		return time.Time{}, false
	}
	return c.at.Add(c.clock.Now().Sub(c.heard)), true
}

// timeAfter returns the time of an operator.SnapshotTicker whose lane has passed a barrier, and reports
// whether it stands still. The lock ensures that no lane has seen a later time than a snapshot gets.
func (c *snapshotter) timeAfter(passed exchange.Snapshot) (now time.Time, stopped bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.heard.IsZero() || exchange.Snapshot(c.triggered.Load()) > passed {
		return c.at, true
	}
	return c.clock.Now(), false
}

// latest returns the number of the last requested snapshot, and a channel that the next request
// closes.
func (c *snapshotter) latest() (exchange.Snapshot, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return exchange.Snapshot(c.triggered.Load()), c.next
}

// prepared records that a buffering lane is ready for barrier n. Only the first call counts: a lane that
// was idle at the trigger may get input before the barrier.
func (c *snapshotter) prepared(l *keyedLane, n exchange.Snapshot) {
	if l.preparedFor.Swap(uint64(n)) != uint64(n) && c.unprepared.Add(-1) == 0 {
		c.request()
	}
}

// request makes the sources inject the triggered barrier.
func (c *snapshotter) request() {
	c.mu.Lock()
	c.hold.Store(c.held)
	c.mu.Unlock()
	c.want.Store(c.triggered.Load())
	c.wake()
}

func (c *snapshotter) wake() { base.Signal(c.wakes...) }

// requested returns the number of the last requested barrier.
func (c *snapshotter) requested() exchange.Snapshot { return exchange.Snapshot(c.want.Load()) }

// add submits a lane's part of snapshot n. The last part completes the snapshot.
func (c *snapshotter) add(n exchange.Snapshot, p *part) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.parts = append(c.parts, p); len(c.parts) == c.lanes {
		s := &Snapshot{Number: n, parts: c.parts}
		if c.timed {
			s.ClockUs = c.at.UnixMicro()
		}
		c.bulk.measure()
		c.complete <- s
		c.parts = nil
	}
}
