package lane

import (
	"time"

	"github.com/sabot-stream/sabot/connectors"
)

// splitLag converts between lag in rows and lag in time for readers that report only one.
type splitLag struct {
	arrivals arrivals
	at       time.Time // of the last measurement whose rows were estimated
	rows     int64
	behind   time.Duration
	density  float64 // rows per second of arrival time; 0: unknown
}

// complete estimates the unknown fields of l, given the total number of rows read.
func (s *splitLag) complete(now time.Time, read int64, l connectors.Lag) connectors.Lag {
	switch {
	case l.Rows >= 0 && l.Behind < 0:
		if d, ok := s.arrivals.note(now, read, l.Rows); ok {
			l.Behind = d
		}
	case l.Rows < 0 && l.Behind >= 0:
		l.Rows = s.waiting(now, read, l.Behind)
	}
	return l
}

// minSpan is the shortest span of arrival times that yields an arrival rate. All rows of a database
// snapshot or transaction have the same time, so their span is only the jitter of the measurements.
const minSpan = 50 * time.Millisecond

// waiting estimates unread rows from a time lag, such as Kinesis reports, by extrapolating the
// arrival rate of the rows read since the last call.
func (s *splitLag) waiting(now time.Time, read int64, behind time.Duration) int64 {
	span := now.Sub(s.at) - (behind - s.behind)
	if !s.at.IsZero() && span >= minSpan && read > s.rows {
		s.density = float64(read-s.rows) / span.Seconds()
	}
	if span.Abs() >= minSpan || behind == 0 { // otherwise the next call measures a longer span
		s.at, s.rows, s.behind = now, read, behind
	}
	switch {
	case behind == 0:
		return 0
	case s.density == 0:
		return -1
	}
	return int64(s.density * behind.Seconds())
}
