package lane

import (
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/clock"
)

// limiter bounds the rows per second that all source lanes read together. A nil limiter is
// unlimited.
type limiter struct {
	perSecond float64
	clock     clock.Clock
	mu        sync.Mutex
	free      time.Time // when the next read may start
}

func newLimiter(rowsPerSecond int, c clock.Clock) *limiter {
	if rowsPerSecond <= 0 {
		return nil
	}
	return &limiter{perSecond: float64(rowsPerSecond), clock: c, free: c.Now()}
}

// left returns the time until the next read may start.
func (l *limiter) left() time.Duration {
	if l == nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(0, l.free.Sub(l.clock.Now()))
}

// spent charges rows that have been read. Unused time is not saved up.
func (l *limiter) spent(rows int64) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := l.clock.Now(); l.free.Before(now) {
		l.free = now
	}
	l.free = l.free.Add(time.Duration(float64(rows) / l.perSecond * float64(time.Second)))
}

// chunkRows returns the largest number of rows for one read. Under a rate limit, a read covers
// about ten milliseconds, so that a barrier does not have to wait long for it.
func chunkRows(rowsPerSecond int) int {
	if rowsPerSecond <= 0 {
		return 8192
	}
	return min(8192, max(1, rowsPerSecond/100))
}

// aligner keeps the source lanes of a group close to each other in event time: a lane far ahead of
// the lowest one waits. Few windows are then open at a time, even if files are read in random
// order.
type aligner struct {
	mu      sync.Mutex
	next    []base.Time   // watermark of the rows that each lane reads next; base.EndOfTime: holds no other lane back
	step    []base.Time   // largest recent advance of each lane in one read
	changed chan struct{} // closed and replaced when a lane moves
}

// A lane may be ahead by minSlack, or by stepSlack of its own reads if that is more.
const (
	minSlack  = base.Time(1_000_000)
	stepSlack = 4
)

func newAligner(lanes int) *aligner {
	a := &aligner{next: make([]base.Time, lanes), step: make([]base.Time, lanes), changed: make(chan struct{})}
	for i := range a.next {
		a.next[i] = base.NoTime
	}
	return a
}

// set sets the watermark from which a lane reads on.
func (a *aligner) set(lane int, watermark base.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.next[lane] != watermark {
		a.next[lane] = watermark
		close(a.changed)
		a.changed = make(chan struct{})
	}
}

// advanced records by how much one read has raised a lane's watermark. Earlier large steps fade.
func (a *aligner) advanced(lane int, by base.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.step[lane] = max(by, a.step[lane]*7/8)
}

// ahead returns nil if a lane may read rows from low on. If low is far ahead of the lowest lane,
// ahead returns a channel that closes when any lane moves. The lowest lane never waits.
func (a *aligner) ahead(lane int, watermark base.Time) <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	least := base.EndOfTime
	for i, n := range a.next {
		if i != lane {
			least = min(least, n)
		}
	}
	slack := max(minSlack, stepSlack*a.step[lane])
	if watermark == base.NoTime || least == base.EndOfTime || least >= watermark || least != base.NoTime && watermark-least <= slack {
		return nil
	}
	return a.changed
}
