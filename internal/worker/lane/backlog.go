package lane

import (
	"sync/atomic"

	"github.com/sabot-stream/sabot/objstate"
)

// backlog accounts for the output rows and dead letters that await upload. Its
// thresholds escalate: request an early snapshot, pause the sources, spill. It is safe for
// concurrent use.
type backlog struct {
	limit   int64        // 0: unbounded
	waiting atomic.Int64 // not part of a snapshot yet
	held    atomic.Int64 // waiting, and in the snapshot that is being written
}

// maxHeld bounds a backlog if the process has no memory bound.
const maxHeld = 128 << 20

// backlogOf derives the backlog limit from the state budget. Rows can be in memory four times: as
// batches, encoded, in their pack and in the request.
func backlogOf(memory *objstate.Memory) int64 {
	if memory == nil {
		return maxHeld
	}
	return max(1, min(maxHeld, memory.Limit()/4))
}

// shuffleMemory derives the memory for the rows that senders hold from the state budget. Rows from other
// workers get as much again.
func shuffleMemory(memory *objstate.Memory) int64 {
	if memory == nil {
		return maxHeld
	}
	return min(maxHeld, memory.Limit()/8)
}

func (b *backlog) add(bytes int64) {
	b.waiting.Add(bytes)
	b.held.Add(bytes)
}

// snapshot records that a snapshot has taken rows of the given size.
func (b *backlog) snapshot(bytes int64) { b.waiting.Add(-bytes) }

// written releases uploaded bytes and reports whether that unblocks the sources.
func (b *backlog) written(bytes int64) (resume bool) {
	now := b.held.Add(-bytes)
	return b.limit > 0 && now <= b.limit && now+bytes > b.limit
}

func (b *backlog) wantsSnapshot() bool { return b.limit > 0 && b.waiting.Load() > b.limit/2 }

// full reports whether sources must wait until a snapshot has been written.
func (b *backlog) full() bool { return b.limit > 0 && b.held.Load() > b.limit }

// overflows reports whether stopping the sources has not been enough, so that lanes must spill.
func (b *backlog) overflows() bool { return b.limit > 0 && b.held.Load() > b.limit+b.limit/2 }
