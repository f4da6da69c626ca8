package coord

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
)

// backlogs returns the rows that wait for each sink.
func (m *Machine) backlogs(now time.Time) []checkpoint.Backlog {
	// A published output stays in the manifest until the next checkpoint. If that may bring an
	// acknowledgement, the time since the last one must not count as a delay.
	pending := m.anyRunner(func(w *member) bool { return w.progress.GetPending() })
	if pending || m.open != nil || m.commit != nil {
		now = m.lastCommit
	}
	return checkpoint.Backlogs(m.manifest, now)
}

// logCongestion logs the sinks whose sources the committed manifest has paused. It logs a sink once
// until the sink has caught up, because its sources pause and resume with every output.
func (m *Machine) logCongestion() {
	for _, sink := range checkpoint.Congested(m.manifest) {
		if !slices.Contains(m.congested, sink) {
			m.congested = append(m.congested, sink)
			m.log(true, "a sink cannot keep up, slowing down its sources", "sink", sink)
		}
	}
	if len(m.congested) == 0 {
		return
	}
	backlogs := checkpoint.Backlogs(m.manifest, m.lastCommit)
	m.congested = slices.DeleteFunc(m.congested, func(sink string) bool {
		return !slices.ContainsFunc(backlogs, func(b checkpoint.Backlog) bool { return b.Sink == sink })
	})
}
