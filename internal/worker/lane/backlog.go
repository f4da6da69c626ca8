package lane

import (
	"sync/atomic"

	"github.com/sabot-stream/sabot/objstate"
)

// backlog counts the bytes of rows that a group holds in memory until a snapshot has written them:
// output rows, rows for other groups, and dead letters. Without a bound, rows that arrive faster
// than snapshots can write them would fill the memory within one checkpoint interval. Any goroutine may
// use it.
type backlog struct {
	limit   int64        // 0: unbounded
	waiting atomic.Int64 // not part of a snapshot yet
	held    atomic.Int64 // waiting, and in the snapshot that is being written
	unsent  atomic.Int64 // the part of waiting that is buffered in exchange senders
}

// maxHeld bounds a backlog if the process has no memory bound.
const maxHeld = 128 << 20

// backlogOf returns the bound of a backlog, given the memory for state. The rows of a snapshot take up
// to four times their size: as batches, encoded, within their pack, and in the request.
func backlogOf(memory *objstate.Memory) int64 {
	if memory == nil {
		return maxHeld
	}
	return max(1, min(maxHeld, memory.Limit()/4))
}

// add counts rows that a lane has begun to hold.
func (b *backlog) add(bytes int64) {
	b.waiting.Add(bytes)
	b.held.Add(bytes)
}

func (b *backlog) addUnsent(bytes int64) {
	b.unsent.Add(bytes)
	b.add(bytes)
}

// snapshot records that a snapshot has taken rows of the given size.
func (b *backlog) snapshot(bytes int64) { b.waiting.Add(-bytes) }

// written records that rows of a snapshot are in the bucket. It reports whether sources that waited for
// this may resume.
func (b *backlog) written(bytes int64) (resume bool) {
	now := b.held.Add(-bytes)
	return b.limit > 0 && now <= b.limit && now+bytes > b.limit
}

// wantsSnapshot reports whether so many rows wait that a snapshot should be taken before the interval ends.
func (b *backlog) wantsSnapshot() bool { return b.limit > 0 && b.waiting.Load() > b.limit/2 }

// full reports whether sources must wait until a snapshot has been written.
func (b *backlog) full() bool { return b.limit > 0 && b.held.Load() > b.limit }

// overflows reports whether stopping the sources has not been enough, so that lanes must spill.
func (b *backlog) overflows() bool { return b.limit > 0 && b.held.Load() > b.limit+b.limit/2 }
