package lane

import (
	"time"

	"github.com/sabot-stream/sabot/connectors"
)

// splitLag completes the lag that the reader of an unbounded split reports.
type splitLag struct {
	arrivals arrivals
	at       time.Time // of the last measurement whose rows were estimated
	rows     int64
	behind   time.Duration
	density  float64 // rows per second of arrival time; 0: unknown
}

// complete returns the lag with estimates for unknown fields. read is the number of rows that have
// been read.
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

// waiting estimates the number of unread rows of a source that knows only how far its reader is
// behind, as Kinesis does. Since the last measurement the reader has covered the rows of a certain
// span of arrival time; the unread ones are taken to be as dense.
func (s *splitLag) waiting(now time.Time, read int64, behind time.Duration) int64 {
	span := now.Sub(s.at) - (behind - s.behind)
	if !s.at.IsZero() && span > 0 && read > s.rows {
		s.density = float64(read-s.rows) / span.Seconds()
	}
	s.at, s.rows, s.behind = now, read, behind
	switch {
	case behind == 0:
		return 0
	case s.density == 0:
		return -1
	}
	return int64(s.density * behind.Seconds())
}
