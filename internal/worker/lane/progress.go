package lane

import (
	"sync/atomic"
)

// progress counts the work of a group's lanes. Any goroutine may read it.
type progress struct {
	rows   atomic.Int64  // read since the group started
	spills atomic.Uint64 // packs uploaded ahead of their snapshots
	lanes  int64         // set before the lanes run
	done   atomic.Int64  // lanes that have reached the end of input
	fresh  atomic.Bool   // rows have been read since the last snapshot, and the worker knows it
	notify func()        // makes the worker report progress soon
}

func newProgress(notify func()) *progress { return &progress{notify: notify} }

// read counts rows. The first ones after a snapshot are reported at once, because the interval to the
// next snapshot starts with them.
func (p *progress) read(n int64) {
	p.rows.Add(n)
	if !p.fresh.Swap(true) {
		p.notify()
	}
}

func (p *progress) laneEnded() { p.done.Add(1) }

// ended reports whether every lane has reached the end of input.
func (p *progress) ended() bool { return p.done.Load() == p.lanes }
