package calendar

import "time"

// Lengths in microseconds. A local day may last more or less than Day.
const (
	Second int64 = 1e6
	Minute       = 60 * Second
	Hour         = 60 * Minute
	Day          = 24 * Hour
	Week         = 7 * Day
)

// maxTime bounds the times that calendar arithmetic accepts, to about 146,000 years from 1970. The
// sum of two such times does not overflow.
const maxTime = 1<<62 - 1

// InRange reports whether t is close enough to 1970 for the functions of this package.
func InRange(t int64) bool { return t >= -maxTime && t <= maxTime }

// FloorTo rounds t down to a multiple of a positive step, also if t is negative.
func FloorTo(t, step int64) int64 {
	m := t % step
	if m < 0 {
		m += step
	}
	return t - m
}

func civil(t int64) time.Time { return time.UnixMicro(t).UTC() }

// monthOf returns the number of whole months from January 2000 to t.
func monthOf(t int64) int64 {
	year, month, _ := civil(t).Date()
	return int64(year-2000)*12 + int64(month-1)
}

// monthStart is the inverse of monthOf.
func monthStart(month int64) int64 {
	return time.Date(2000, time.Month(month+1), 1, 0, 0, 0, 0, time.UTC).UnixMicro()
}
