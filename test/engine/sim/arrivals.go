package sim

import (
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/timers"
)

// idleAfter is the idle timeout of the source.
const idleAfter = time.Second

// arrivals schedules the rows of a split. In most histories, all rows are available from the start.
// Otherwise they trickle in, usually too fast for the split to become idle.
type arrivals struct {
	rows int       // rows that have arrived
	next time.Time // arrival of the next row
	gap  int       // first row that arrived after a pause longer than idleAfter
}

func (w *world) newArrivals() {
	trickle := w.intn(3) == 1 || w.synced
	for s := range w.arrived {
		w.arrived[s] = arrivals{rows: splitRows, gap: splitRows}
		if trickle {
			w.arrived[s].rows, w.arrived[s].next = 0, w.now
		}
	}
}

// available returns the number of rows of a split that have arrived.
func (w *world) available(split int) int {
	a := &w.arrived[split]
	for a.rows < splitRows && !a.next.After(w.now) {
		a.rows++
		pause := time.Duration(w.intn(4)) * idleAfter / 5
		if w.intn(24) == 23 {
			pause = 20 * idleAfter
			a.gap = min(a.gap, a.rows)
		}
		a.next = a.next.Add(pause)
	}
	return a.rows
}

// mayBeLate reports whether a row may legitimately be behind the watermark: it is out of order, its
// split has been idle, or its split appeared later without a predecessor.
func (w *world) mayBeLate(r row) bool {
	s := r.split()
	predecessorWasIdle := continues(s) && w.arrived[predecessor(s)].gap < splitRows
	appearedLater := w.splitSchedule != nil && s >= firstLate && !continues(s)
	return r.late() || r.index() >= w.arrived[s].gap || predecessorWasIdle || appearedLater
}

// recordEmptyRead records that a read of a split returned no rows, and lets the split follow the others.
func (g *group) recordEmptyRead(split int) {
	trail := g.idleSplits[split]
	if trail == nil {
		trail = &timers.Trail{Polled: base.TimeOf(g.j.now)}
		g.idleSplits[split] = trail
	}
	if watermark := trail.Poll(base.TimeOf(g.j.now), idleAfter, true); watermark != base.NoTime {
		g.followed[split], g.dirty = int64(watermark), true
		g.j.stats["idle splits"]++
	}
	front := checkpoint.Front(g.manifest, g.manifest.Sources[0])
	trail.Note(base.TimeOf(g.j.now), idleAfter, base.Time(g.watermark(g.splits[split])), front)
}
