package operators

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
)

// sessionModel computes sessions by brute force: it keeps the rows of each key until their session is
// closed, and finds the sessions among them anew each time.
type sessionModel struct {
	*windowModel
	rows    map[any][]plainRow      // by key, in order of arrival
	results map[any][]sessionResult // of these rows, by key
}

// sessionResult is a result that was emitted.
type sessionResult struct{ first, last, pane int64 }

func (m *sessionModel) end(rows []plainRow) int64 {
	return rows[len(rows)-1].time + m.spec.Gap.Microseconds()
}

// sessions divides rows into sessions. Their rows are in order of time.
func (m *sessionModel) sessions(rows []plainRow) (out [][]plainRow) {
	rows = slices.Clone(rows)
	slices.SortStableFunc(rows, func(a, b plainRow) int { return int(a.time - b.time) })
	for i, r := range rows {
		if i == 0 || r.time > m.end(rows[:i]) {
			out = append(out, nil)
		}
		out[len(out)-1] = append(out[len(out)-1], r)
	}
	return out
}

// of returns the session at a time.
func (m *sessionModel) of(rows []plainRow, at int64) []plainRow {
	for _, s := range m.sessions(rows) {
		if s[0].time <= at && m.end(s) >= at {
			return s
		}
	}
	return nil
}

func (m *sessionModel) batch(rows []plainRow) (a answer) {
	changed := map[any][]int64{} // times of the new rows by key
	for _, r := range rows {
		key := r.vals[0]
		with := append(slices.Clone(m.rows[key]), r)
		formed := m.of(with, r.time)
		if base.Time(m.end(formed)+m.spec.Lateness.Microseconds()) < m.low {
			a.late = append(a.late, r)
			continue
		}
		// The sums of merged sessions must fit before the row is added.
		var others []plainRow
		for _, s := range m.sessions(m.rows[key]) {
			if s[0].time >= formed[0].time && s[0].time <= formed[len(formed)-1].time {
				others = append(others, s...)
			}
		}
		if m.overflow(others) || m.overflow(formed) {
			a.dead = append(a.dead, r)
			continue
		}
		m.rows[key] = with
		changed[key] = append(changed[key], r.time)
	}
	for key, times := range changed {
		for _, s := range m.sessions(m.rows[key]) {
			if base.Time(m.end(s)) < m.low && slices.ContainsFunc(times, func(t int64) bool {
				return t >= s[0].time && t <= s[len(s)-1].time
			}) {
				a.rows = append(a.rows, m.result(key, s))
			}
		}
	}
	return a
}

func (m *sessionModel) watermark(low base.Time) (a answer) {
	was := m.low
	m.low = low
	for key, rows := range m.rows {
		var open []plainRow
		for _, s := range m.sessions(rows) {
			end := base.Time(m.end(s))
			if end < low && end >= was {
				a.rows = append(a.rows, m.result(key, s))
			}
			if end+base.Time(m.spec.Lateness.Microseconds()) >= low {
				open = append(open, s...)
				continue
			}
			m.results[key] = slices.DeleteFunc(m.results[key], func(r sessionResult) bool {
				return r.first >= s[0].time && r.last <= s[len(s)-1].time
			})
		}
		m.rows[key] = open
	}
	return a
}

// result returns the output row of a session. Its pane follows those of all results that it replaces.
func (m *sessionModel) result(key any, rows []plainRow) plainRow {
	r := sessionResult{first: rows[0].time, last: rows[len(rows)-1].time}
	for _, old := range m.results[key] {
		if old.first >= r.first && old.last <= r.last {
			r.pane = max(r.pane, old.pane+1)
		}
	}
	m.results[key] = append(m.results[key], r)
	out := plainRow{time: m.end(rows), vals: []any{key, r.first, m.end(rows)}}
	for _, a := range m.spec.Aggs {
		out.vals = append(out.vals, m.aggregate(a, rows))
	}
	if m.spec.Lateness > 0 {
		out.vals = append(out.vals, r.pane)
	}
	return out
}
