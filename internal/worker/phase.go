package worker

import (
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
)

// SnapshotPhase is a phase of a worker's work on a snapshot.
type SnapshotPhase string

// The phases, in order.
const (
	Align  SnapshotPhase = "align"  // until the barrier has reached every lane
	Freeze SnapshotPhase = "freeze" // longest pause of a single lane; a part of Align
	Encode SnapshotPhase = "encode"
	Upload SnapshotPhase = "upload"
)

// phases tracks the phase of the open snapshot. Any goroutine may use it.
type phases struct {
	clock   clock.Clock
	observe func(SnapshotPhase, time.Duration) // receives the duration of each phase
	now     atomic.Pointer[SnapshotPhase]      // nil: no snapshot is open
	since   atomic.Int64
}

// next starts phase p, or none if p is empty, and returns the duration of the previous phase.
func (c *phases) next(p SnapshotPhase) (took time.Duration) {
	now := c.clock.Now()
	var begun *SnapshotPhase
	if p != "" {
		begun = &p
	}
	if was := c.now.Swap(begun); was != nil {
		took = now.Sub(time.Unix(0, c.since.Load()))
		c.observe(*was, took)
	}
	c.since.Store(now.UnixNano())
	return took
}

// current returns the current phase, or "".
func (c *phases) current() string {
	if p := c.now.Load(); p != nil {
		return string(*p)
	}
	return ""
}
