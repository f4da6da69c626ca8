package lane

import (
	"sync/atomic"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstate"
)

// defaultUnread is the default of Config.Unread.
const defaultUnread = 256 << 20

// backpressure decides whether a group's sources may read. Changed state stays in memory until it is
// committed, and rows for sinks and other groups until they are written. If there is much of
// either, the sources wait for a snapshot, which is requested early. They also wait for other groups
// that are slow to read this group's rows from the bucket. Any goroutine may use it.
type backpressure struct {
	memory *objstate.Memory
	limit  int64 // bytes of exchanges that others have not read
	held   backlog
	full   atomic.Bool // the memory for state is full of uncommitted changes
	behind atomic.Bool // other groups have too much to read

	stalled atomic.Int64 // lanes that wait for a snapshot to spill into
	// State has spilled into the open snapshot. More input would prolong that snapshot, and its segments cannot be
	// compacted before it commits.
	spilled atomic.Bool
}

// blocked reports whether the sources must wait.
func (r *backpressure) blocked() bool { return r.exhausted() || r.behind.Load() }

// exhausted reports whether memory is full until the next snapshot. Exchange readers then wait too.
func (r *backpressure) exhausted() bool { return r.full.Load() || r.spilled.Load() || r.held.full() }

// wantsSnapshot reports whether so much is held that a snapshot should be taken before the interval ends.
func (r *backpressure) wantsSnapshot() bool {
	return r.memory.NeedsSnapshot() || r.held.wantsSnapshot() || r.stalled.Load() > 0
}

// update re-evaluates the memory for state, and reports whether sources that waited for it may
// resume.
func (r *backpressure) update() (resume bool) {
	full := r.memory.Full()
	return r.full.Swap(full) && !full
}

// updateUnread re-evaluates how far other groups are behind, as of manifest, and reports whether
// sources that waited for them may resume.
func (r *backpressure) updateUnread(manifest *pb.Manifest, group uint32) (resume bool) {
	behind := unread(manifest, group) > r.limit
	return r.behind.Swap(behind) && !behind
}

// unread returns the bytes of exchange data that the group has written and some consumer has not
// read yet.
func unread(manifest *pb.Manifest, group uint32) (n int64) {
	for _, e := range manifest.Exchanges {
		if e.Group == group {
			n += checkpoint.BytesOf(e)
		}
	}
	return n
}
