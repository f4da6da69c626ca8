package timers

import "time"

// IdleDetector decides from consecutive empty polls whether a split is idle, so that it may follow the
// clock. The caller resets it to the zero value when a row arrives. See also Trail.
//
// The gap between two polls counts only up to a cap. Otherwise a lane that was blocked by
// backpressure would find its splits idle, and the rows that arrived meanwhile would be late.
type IdleDetector struct {
	lastPoll time.Time // time of the last empty poll; zero after a row
	unknown  bool      // the last poll was inconclusive
	elapsed  time.Duration
	carried  time.Duration // idle time carried over from earlier processes
}

// ResumeIdleDetector returns a detector for a split that has already been empty for d, for use by
// short-lived processes. That time counts once a poll confirms that the split is still empty.
func ResumeIdleDetector(d time.Duration) IdleDetector { return IdleDetector{carried: d} }

// IdlePolls is the minimum number of consecutive empty polls, after the first, that make a split
// idle. One empty poll after a long pause may only mean that the reader has not fetched yet.
const IdlePolls = 8

// RecordEmpty records a poll that found no rows. The timeout must match the one passed to Idle.
func (s *IdleDetector) RecordEmpty(now time.Time, timeout time.Duration) {
	if !s.lastPoll.IsZero() {
		s.elapsed += min(now.Sub(s.lastPoll), (timeout+IdlePolls-1)/IdlePolls)
	}
	s.lastPoll, s.unknown = now, false
}

// RecordUnknown records a poll that could not determine whether there are rows, for example because
// the server is unreachable. It restarts the idle timeout.
func (s *IdleDetector) RecordUnknown(now time.Time) { s.lastPoll, s.unknown, s.elapsed = now, true, 0 }

// Quiet reports whether the last poll returned no rows.
func (s *IdleDetector) Quiet() bool { return !s.lastPoll.IsZero() }

// Empty reports whether the last poll has confirmed that there are no rows.
func (s *IdleDetector) Empty() bool { return s.Quiet() && !s.unknown }

// Idle reports whether the split has been empty for the timeout. A timeout of 0 disables idleness.
func (s *IdleDetector) Idle(timeout time.Duration) bool {
	return timeout > 0 && s.Empty() && s.elapsed+s.carried >= timeout
}
