package lane

import (
	"slices"
	"sync"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

// limiter paces the source lanes. It is a leaky bucket without bursts that is charged after each
// read, when the row count is known. A nil limiter is unlimited.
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

// chunkRows limits a read to 10 ms of the rate limit, which keeps the flow smooth.
func chunkRows(rowsPerSecond int) int {
	if rowsPerSecond <= 0 {
		return 8192
	}
	return min(8192, max(1, rowsPerSecond/100))
}

// aligner implements watermark alignment, as in Flink: a source lane that is far ahead in event
// time waits for the slowest lane of the same track. This bounds the number of open windows.
type aligner struct {
	mu      sync.Mutex
	next    [][]base.Time // by track, each lane's next watermark; base.EndOfTime if it has nothing to read
	step    [][]base.Time // by track, the largest recent advance of each lane in one read
	changed chan struct{} // closed and replaced when a lane moves
}

// A lane may lead by minSlack or by stepSlack reads, whichever is more.
const (
	minSlack  = base.Time(1_000_000)
	stepSlack = 4
)

func newAligner(lanes, tracks int) *aligner {
	a := &aligner{changed: make(chan struct{})}
	for range tracks {
		a.next = append(a.next, slices.Repeat([]base.Time{base.NoTime}, lanes))
		a.step = append(a.step, make([]base.Time, lanes))
	}
	return a
}

func (a *aligner) set(lane int, t track, watermark base.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.next[t][lane] != watermark {
		a.next[t][lane] = watermark
		close(a.changed)
		a.changed = make(chan struct{})
	}
}

// advanced tracks a decaying maximum of how far one read advances a lane's watermark.
func (a *aligner) advanced(lane int, t track, by base.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.step[t][lane] = max(by, a.step[t][lane]*7/8)
}

// ahead returns nil if a lane may read at the given watermark, and otherwise a channel that closes
// when any lane moves. The slowest lane never waits.
func (a *aligner) ahead(lane int, t track, watermark base.Time) <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	least := base.EndOfTime
	for i, n := range a.next[t] {
		if i != lane {
			least = min(least, n)
		}
	}
	slack := max(minSlack, stepSlack*a.step[t][lane])
	withinSlack := least != base.NoTime && watermark-least <= slack
	if watermark == base.NoTime || least == base.EndOfTime || least >= watermark || withinSlack {
		return nil
	}
	return a.changed
}
