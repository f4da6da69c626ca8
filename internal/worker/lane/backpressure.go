package lane

import (
	"sync/atomic"

	"github.com/sabot-stream/sabot/objstate"
)

// backpressure pauses a group's sources while uncommitted state or buffered rows fill its memory.
// It is safe for concurrent use.
type backpressure struct {
	memory *objstate.Memory
	held   backlog
	full   atomic.Bool // the memory for state is full of uncommitted changes

	stalled atomic.Int64 // lanes that wait for a snapshot to spill into
	// State has spilled into the open snapshot. More input would prolong that snapshot, and its
	// segments cannot be compacted before it commits.
	spilled atomic.Bool
	// aheadOf is the last snapshot that a lane has been too far ahead of; see maxRowsAhead.
	aheadOf   atomic.Uint64
	committed atomic.Uint64
}

// blocked reports whether the sources must wait for the next snapshot.
func (r *backpressure) blocked() bool {
	return r.full.Load() || r.spilled.Load() || r.held.full() || r.aheadOf.Load() > r.committed.Load()
}

// commit records a commit, and reports whether that may unblock the sources.
func (r *backpressure) commit(epoch uint64) (resume bool) {
	return r.committed.Swap(epoch) < r.aheadOf.Load()
}

func (r *backpressure) wantsSnapshot() bool {
	return r.memory.NeedsSnapshot() || r.held.wantsSnapshot() || r.stalled.Load() > 0
}

// isTight reports whether the lanes should release the state of a snapshot as soon as it is committed.
// Otherwise they do so at their next event, which is at the latest the next barrier.
func (r *backpressure) isTight() bool {
	return r.memory != nil && (r.full.Load() || r.memory.NeedsSnapshot() || r.memory.Used() > r.memory.Limit()/8)
}

// update rechecks state memory and reports whether that unblocks the sources.
func (r *backpressure) update() (resume bool) {
	full := r.memory.Full()
	return r.full.Swap(full) && !full
}
