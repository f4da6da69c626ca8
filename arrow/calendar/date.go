package calendar

import (
	"math"
	"time"
)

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

// Infinite reports whether t stands for infinity or -infinity.
func Infinite(t int64) bool { return t == math.MaxInt64 || t <= -math.MaxInt64 }

// Date returns the midnight that starts a date, and reports whether the date exists. The year 0 is
// 1 BC.
func Date(year, month, day int64) (int64, bool) {
	if year < -maxYears || year > maxYears || month < 1 || month > 12 || day < 1 || day > 31 {
		return 0, false
	}
	t := time.Date(int(year), time.Month(month), int(day), 0, 0, 0, 0, time.UTC)
	return t.UnixMicro(), t.Day() == int(day)
}

// maxYears bounds years and differences of years, so that the results stay InRange.
const maxYears = 140_000

// ClockOf returns the microseconds from the preceding midnight to t.
func ClockOf(t int64) int64 { return t - FloorTo(t, Day) }

// Add returns the instant t plus v, and reports whether the result is in range. It adds the months
// and then the days on the zone's calendar, and the rest as elapsed time. A day that the new month
// lacks becomes its last day. Infinity stays infinite.
func (z *Zone) Add(t int64, v Interval) (int64, bool) {
	if !InRange(t) || abs(int64(v.Months)) > 12*maxYears || abs(int64(v.Days)) > 365*maxYears {
		return t, Infinite(t)
	}
	if v.Months != 0 {
		local := z.Local(t)
		from := monthOf(local)
		to := from + int64(v.Months)
		t = z.Instant(min(monthStart(to)+local-monthStart(from), monthStart(to+1)-Day+ClockOf(local)))
	}
	if v.Days != 0 && InRange(t) {
		t = z.Instant(z.Local(t) + int64(v.Days)*Day)
	}
	return t + v.Micros, InRange(t) && InRange(v.Micros) && InRange(t+v.Micros)
}

// Age returns t - u in months, days and time, by subtracting field by field. As in PostgreSQL, a
// borrowed month has the length of the earlier time's month. Both times must be InRange.
func Age(t, u int64) Interval {
	if t < u {
		v, _ := Interval{}.Sub(Age(u, t)) // far from overflowing
		return v
	}
	from, to := monthOf(u), monthOf(t)
	months, rest := to-from, (t-monthStart(to))-(u-monthStart(from))
	if rest < 0 {
		months, rest = months-1, rest+monthStart(from+1)-monthStart(from)
	}
	return Interval{int32(months), int32(rest / Day), rest % Day}
}

func abs(x int64) int64 { return max(x, -x) }
