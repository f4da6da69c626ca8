package operators

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/plan"
)

// keyWindowModel computes windows of processing time and by count by brute force.
type keyWindowModel struct {
	*windowModel
	now  int64 // processing time
	open []*openWindow
}

type openWindow struct {
	key  any
	end  int64 // of processing time
	rows []plainRow
}

func (m *keyWindowModel) clock() bool { return m.spec.Kind == plan.ClockWindow }

func (m *keyWindowModel) batch(rows []plainRow) (a answer) {
	a.rows = m.tick()
	size := m.spec.Size.Microseconds()
	for _, r := range rows {
		i := slices.IndexFunc(m.open, func(w *openWindow) bool { return w.key == r.vals[0] })
		if i < 0 {
			i = len(m.open)
			m.open = append(m.open, &openWindow{key: r.vals[0]})
			if m.clock() {
				m.open[i].end = m.now - m.now%size + size
			}
		}
		w := m.open[i]
		if m.overflow(append(slices.Clone(w.rows), r)) {
			a.dead = append(a.dead, r)
			continue
		}
		if w.rows = append(w.rows, r); !m.clock() && len(w.rows) == int(m.spec.Rows) {
			a.rows = append(a.rows, m.close(func(o *openWindow) bool { return o == w })...)
		}
	}
	return a
}

// tick closes the windows that are over.
func (m *keyWindowModel) tick() []plainRow {
	return m.close(func(w *openWindow) bool { return m.clock() && w.end <= m.now })
}

func (m *keyWindowModel) watermark(low base.Time) (a answer) {
	m.low = low
	if low == base.EndOfTime {
		a.rows = m.close(func(*openWindow) bool { return true })
	}
	return a
}

// close removes windows and returns their results.
func (m *keyWindowModel) close(which func(*openWindow) bool) (out []plainRow) {
	m.open = slices.DeleteFunc(m.open, func(w *openWindow) bool {
		if which(w) && len(w.rows) > 0 {
			out = append(out, m.resultOf(w))
		}
		return which(w)
	})
	return out
}

func (m *keyWindowModel) resultOf(w *openWindow) plainRow {
	out := plainRow{vals: []any{w.key, w.end - m.spec.Size.Microseconds(), w.end}}
	if !m.clock() {
		first, last := w.rows[0].time, w.rows[0].time
		for _, r := range w.rows {
			first, last = min(first, r.time), max(last, r.time)
		}
		out = plainRow{time: last, vals: []any{w.key, first, last}}
	}
	for _, a := range m.spec.Aggs {
		out.vals = append(out.vals, m.aggregate(a, w.rows))
	}
	return out
}
