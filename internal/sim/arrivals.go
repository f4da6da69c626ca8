package sim

import (
	"time"

	"github.com/sabot-stream/sabot/timers"
)

// idleAfter is the idle timeout of the source.
const idleAfter = time.Second

// arrivals determines when the rows of a split arrive. In most histories all are there from the
// start. In the others they arrive one by one, usually too fast for the split to become idle.
type arrivals struct {
	rows int       // rows that have arrived
	next time.Time // arrival of the next row
	gap  int       // first row that arrived after a pause longer than idleAfter
}

func (w *world) newArrivals() {
	trickle := w.intn(3) == 1
	for s := range w.arrived {
		w.arrived[s] = arrivals{rows: splitRows, gap: splitRows}
		if trickle {
			w.arrived[s].rows, w.arrived[s].next = 0, w.now
		}
	}
}

// there returns the number of rows of a split that have arrived.
func (w *world) there(split int) int {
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

// mayBeLate reports whether a row may arrive behind the watermark, because it is out of order, or
// because its split was idle before. After an idle period, all rows of a split may be late. So may
// those of a split that appeared later, unless it continues another one.
func (w *world) mayBeLate(r row) bool {
	s := r.split()
	return r.late() || r.index() >= w.arrived[s].gap || continues(s) && w.arrived[predecessor(s)].gap < splitRows ||
		w.comings != nil && s >= firstLate && !continues(s)
}

// silence measures how long a split has had no rows. The field since is only used if the rule
// UnaskedIdle is switched off.
type silence struct {
	timers.IdleDetector
	since time.Time // time of the first read that returned no rows
}

// nothing records that a read of a split returned no rows.
func (g *group) nothing(split int) {
	s := g.silent[split]
	if !s.Quiet() {
		s.since = g.j.now
	}
	was := s.Idle(idleAfter)
	s.RecordEmpty(g.j.now, idleAfter)
	g.silent[split] = s
	if !was && s.Idle(idleAfter) {
		g.news = true
		g.j.stats["idle splits"]++
	}
}

// idle reports whether the source's watermark ignores a split.
func (g *group) idle(split int) bool {
	s := g.silent[split]
	if g.j.rules[UnaskedIdle] {
		return s.Quiet() && g.j.now.Sub(s.since) >= idleAfter
	}
	return s.Idle(idleAfter)
}
