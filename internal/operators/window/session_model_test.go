package window

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

// sessionModel computes sessions by brute force: it keeps the rows of each key until their session
// is closed, and recomputes the sessions each time.
type sessionModel struct {
	*optest.WindowModel
	rows    map[any][]optest.Row    // by key, in order of arrival
	results map[any][]sessionResult // of these rows, by key
}

// sessionResult is a result that was emitted.
type sessionResult struct{ first, last, firing int64 }

func (m *sessionModel) end(rows []optest.Row) int64 {
	return rows[len(rows)-1].Time + m.Spec.Gap.Microseconds()
}

// sessions divides rows into sessions. Their rows are in order of time.
func (m *sessionModel) sessions(rows []optest.Row) (out [][]optest.Row) {
	rows = slices.Clone(rows)
	slices.SortStableFunc(rows, func(a, b optest.Row) int { return int(a.Time - b.Time) })
	for i, r := range rows {
		if i == 0 || r.Time > m.end(rows[:i]) {
			out = append(out, nil)
		}
		out[len(out)-1] = append(out[len(out)-1], r)
	}
	return out
}

// of returns the session at a time.
func (m *sessionModel) of(rows []optest.Row, at int64) []optest.Row {
	for _, s := range m.sessions(rows) {
		if s[0].Time <= at && m.end(s) >= at {
			return s
		}
	}
	return nil
}

func (m *sessionModel) Batch(rows []optest.Row) (a optest.Answer) {
	changed := map[any][]int64{} // times of the new rows by key
	for _, r := range rows {
		key := r.Vals[0]
		with := append(slices.Clone(m.rows[key]), r)
		formed := m.of(with, r.Time)
		if base.Time(m.end(formed)+m.Spec.Lateness.Microseconds()) < m.CurrentWatermark {
			a.Late = append(a.Late, r)
			continue
		}
		// The sums of merged sessions must fit before the row is added.
		var others []optest.Row
		for _, s := range m.sessions(m.rows[key]) {
			if s[0].Time >= formed[0].Time && s[0].Time <= formed[len(formed)-1].Time {
				others = append(others, s...)
			}
		}
		if m.Overflow(others) || m.Overflow(formed) {
			a.Dead = append(a.Dead, r)
			continue
		}
		m.rows[key] = with
		changed[key] = append(changed[key], r.Time)
	}
	for key, times := range changed {
		for _, s := range m.sessions(m.rows[key]) {
			if base.Time(m.end(s)) < m.CurrentWatermark && slices.ContainsFunc(times, func(t int64) bool {
				return t >= s[0].Time && t <= s[len(s)-1].Time
			}) {
				a.Rows = append(a.Rows, m.Result(key, s))
			}
		}
	}
	return a
}

func (m *sessionModel) Watermark(watermark base.Time) (a optest.Answer) {
	was := m.CurrentWatermark
	m.CurrentWatermark = watermark
	for key, rows := range m.rows {
		var open []optest.Row
		for _, s := range m.sessions(rows) {
			end := base.Time(m.end(s))
			if end < watermark && end >= was {
				a.Rows = append(a.Rows, m.Result(key, s))
			}
			if end+base.Time(m.Spec.Lateness.Microseconds()) >= watermark {
				open = append(open, s...)
				continue
			}
			m.results[key] = slices.DeleteFunc(m.results[key], func(r sessionResult) bool {
				return r.first >= s[0].Time && r.last <= s[len(s)-1].Time
			})
		}
		m.rows[key] = open
	}
	return a
}

// Result returns the output row of a session. Its firing number exceeds every number that it replaces.
func (m *sessionModel) Result(key any, rows []optest.Row) optest.Row {
	r := sessionResult{first: rows[0].Time, last: rows[len(rows)-1].Time}
	for _, old := range m.results[key] {
		if old.first >= r.first && old.last <= r.last {
			r.firing = max(r.firing, old.firing+1)
		}
	}
	m.results[key] = append(m.results[key], r)
	out := optest.Row{Time: m.end(rows), Vals: []any{key, r.first, m.end(rows)}}
	for _, a := range m.Spec.Aggs {
		out.Vals = append(out.Vals, m.Aggregate(a, rows))
	}
	if m.Spec.Lateness > 0 {
		out.Vals = append(out.Vals, r.firing)
	}
	return out
}
