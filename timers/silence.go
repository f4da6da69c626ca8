package timers

import "time"

// IdleDetector measures how long a split has had no rows, judging by its reader's answers. Time in which
// the reader was not asked counts only if the next answer is "nothing" too, and then only in part.
// Otherwise a lane that was throttled or blocked would find its splits idle, and rows that arrived
// in the meantime would be late.
type IdleDetector struct {
	asked  time.Time // time of the last answer, if it was "nothing"; zero after a row
	unsure bool      // the last answer was not certain
	lasted time.Duration
	before time.Duration // how long it had lasted when the process began
}

// ResumeIdleDetector returns the silence of a split that had no rows for d when a process began that will not run for long.
// It counts in full once the reader is certain that none have come since.
func ResumeIdleDetector(d time.Duration) IdleDetector { return IdleDetector{before: d} }

// IdlePolls is the least number of consecutive answers, after the first, that make a split idle.
// A single answer after a long pause may only mean that the reader has just begun to look.
const IdlePolls = 8

// RecordEmpty records that the reader had no rows when it was asked at now. The timeout is the one
// later passed to Idle.
func (s *IdleDetector) RecordEmpty(now time.Time, timeout time.Duration) {
	if !s.asked.IsZero() {
		s.lasted += min(now.Sub(s.asked), (timeout+IdlePolls-1)/IdlePolls)
	}
	s.asked, s.unsure = now, false
}

// RecordUnknown records that the reader had no rows when it was asked at now, but does not know whether
// there are any, for example because its server cannot be reached. The split is then quiet, but the
// time until it counts as idle starts anew.
func (s *IdleDetector) RecordUnknown(now time.Time) { s.asked, s.unsure, s.lasted = now, true, 0 }

// Quiet reports whether the last answer was "nothing".
func (s *IdleDetector) Quiet() bool { return !s.asked.IsZero() }

// Idle reports whether the split has been silent for the timeout. With a timeout of 0 no split is
// ever idle.
func (s *IdleDetector) Idle(timeout time.Duration) bool {
	return timeout > 0 && s.Quiet() && !s.unsure && s.lasted+s.before >= timeout
}
