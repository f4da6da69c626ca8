package server

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/base/memlimit"
)

// LimitProcess sets the Go runtime's memory limit, so that a server stays within that many bytes. It returns
// the values for Options.Heap and session.Options.Shared.
func LimitProcess(bytes int64) (heap, shared int64) {
	const code = 80 << 20 // the resident pages of the program, which the runtime does not count
	bytes = max(bytes-code, bytes/2)
	memlimit.Ballast() // Without it, small reads spend a third of their time in the collector.
	debug.SetMemoryLimit(min(bytes*95/100, debug.SetMemoryLimit(-1)))
	return bytes * 85 / 100, bytes * 60 / 100
}

const heapInterval = 100 * time.Millisecond

var errHeapFull = refusal("53200", "the server is out of memory: try again later, or drop or truncate tables")

// watchHeap bounds the sum of all tables and statements. While the heap exceeds its limit, it
// cancels writes and large statements. DROP and TRUNCATE have nothing to interrupt, so they still
// work. Small reads go on, because the memory may belong to one view of a job in the same process.
//
// A statement cannot be canceled while it waits for its client to read, so such a client is disconnected.
func (s *server) watchHeap(ctx context.Context) {
	for s.Heap > 0 && clock.Real().Sleep(ctx, heapInterval) == nil {
		if s.heapFull.Load() {
			runtime.GC() // an idle server would not notice that memory has been freed
		}
		live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(live)
		s.heapFull.Store(int64(live[0].Value.Uint64()) > s.Heap)
		if s.heapFull.Load() {
			s.mu.Lock()
			for _, c := range s.sessions {
				if c.isLarge.Load() {
					c.interrupt(errHeapFull)
				}
				if c.stall.lasts(c.flushes.Load()) {
					_ = c.stream.SetWriteDeadline(time.Unix(1, 0)) // a closed connection ends the write too
				}
			}
			s.mu.Unlock()
		}
	}
}

// stall measures for how many checks of a full heap a connection has been in the same write.
type stall struct {
	flushes uint64 // as in sender
	checks  int
}

// lasts counts a check, and reports whether the client has stopped reading.
func (s *stall) lasts(flushes uint64) bool {
	const patience = int(time.Second / heapInterval)
	if flushes != s.flushes {
		*s = stall{flushes: flushes}
	}
	s.checks++
	return flushes%2 == 1 && s.checks > patience
}

// markLarge implements session.Session.OnLarge.
func (c *connection) markLarge() {
	c.isLarge.Store(true)
	if c.heapFull.Load() {
		c.interrupt(errHeapFull)
	}
}
