package lane

import (
	"sync/atomic"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstate"
)

// defaultUnread is the default of Config.Unread.
const defaultUnread = 256 << 20

// backpressure pauses a group's sources while uncommitted state or buffered rows fill its memory,
// or while other groups lag in reading its exchanges. It is safe for concurrent use.
type backpressure struct {
	memory *objstate.Memory
	limit  int64 // bytes of exchanges that others have not read
	held   backlog
	full   atomic.Bool // the memory for state is full of uncommitted changes
	behind atomic.Bool // other groups have too much to read

	stalled atomic.Int64 // lanes that wait for a snapshot to spill into
	// State has spilled into the open snapshot. More input would prolong that snapshot, and its
	// segments cannot be compacted before it commits.
	spilled atomic.Bool
}

// blocked reports whether the sources must wait.
func (r *backpressure) blocked() bool { return r.exhausted() || r.behind.Load() }

// exhausted reports whether memory is full until the next snapshot, which pauses receivers too.
func (r *backpressure) exhausted() bool { return r.full.Load() || r.spilled.Load() || r.held.full() }

func (r *backpressure) wantsSnapshot() bool {
	return r.memory.NeedsSnapshot() || r.held.wantsSnapshot() || r.stalled.Load() > 0
}

// update rechecks state memory and reports whether that unblocks the sources.
func (r *backpressure) update() (resume bool) {
	full := r.memory.Full()
	return r.full.Swap(full) && !full
}

// updateUnread rechecks the group's unread exchanges and reports whether that unblocks the sources.
func (r *backpressure) updateUnread(manifest *pb.Manifest, group uint32) (resume bool) {
	behind := unread(manifest, group) > r.limit
	return r.behind.Swap(behind) && !behind
}

func unread(manifest *pb.Manifest, group uint32) (n int64) {
	for _, e := range manifest.Exchanges {
		if e.Group == group {
			n += checkpoint.BytesOf(e)
		}
	}
	return n
}
