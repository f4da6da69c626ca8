package objstate

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
)

// Period is a half-open time range [Lo,Hi) whose segments expire together. A table that is not
// partitioned by time uses the zero Period.
type Period struct{ Lo, Hi base.Time }

// Contains reports whether t lies in the interval.
func (i Period) Contains(t base.Time) bool { return t >= i.Lo && t < i.Hi }

// endOfTime is the period of rows that are due at sabot.EndOfTime.
var endOfTime = Period{base.EndOfTime - 1, base.EndOfTime}

// farthest bounds the aligned periods, to prevent overflow. All times beyond ±farthest share one
// period on each side.
const farthest = base.Time(1) << 60

// periodOf returns the live period that contains t, or else a new period aligned to its width.
//
// The width is the largest power-of-two multiple of minWidth that is at most a quarter of the
// distance from reference to t, and at least minWidth. It is halved until the period overlaps no
// live period. If all live periods were created with the same minWidth, a period of that width
// always fits.
func periodOf(t, reference base.Time, minWidth int64, live []Period) Period {
	for _, l := range live {
		if l.Contains(t) {
			return l
		}
	}
	switch {
	case t >= base.EndOfTime-1:
		return endOfTime
	case t >= farthest:
		return Period{farthest, base.EndOfTime - 1}
	case t < -farthest:
		return Period{base.NoTime, -farthest}
	}
	distance := int64(max(0, t-max(reference, -farthest)))
	width := minWidth
	for width <= distance/8 && width < int64(farthest)/4 {
		width *= 2
	}
	for {
		lo := t - mod(t, width)
		i := Period{max(lo, -farthest), min(lo+base.Time(width), farthest)}
		if width <= minWidth || !slices.ContainsFunc(live, func(l Period) bool { return l.Lo < i.Hi && l.Hi > i.Lo }) {
			return i
		}
		width /= 2
	}
}

// mod returns t modulo width, which is never negative.
func mod(t base.Time, width int64) base.Time {
	m := t % base.Time(width)
	if m < 0 {
		m += base.Time(width)
	}
	return m
}

// cluster is a maximal set of overlapping periods. Periods written by different partitions can
// overlap, and still do after the partitions are merged. A row may then have versions in several of
// them, so a cluster must be read as a unit.
type cluster struct {
	Period  // from the start of the first period to the end of the last
	Periods []Period
}

// clusters groups periods that overlap. The periods must be in ascending order.
func clusters(periods []Period) (out []cluster) {
	for _, b := range periods {
		if n := len(out); n == 0 || b.Lo >= out[n-1].Hi {
			out = append(out, cluster{Period: b})
		}
		last := &out[len(out)-1]
		last.Hi, last.Periods = max(last.Hi, b.Hi), append(last.Periods, b)
	}
	return out
}

// Expiring returns s for a table whose suffixes start with a time. Its stored rows are dropped once
// the watermark has reached that time, plus the lateness. The width is the least width of a period.
func (s Spec) Expiring(width, lateness base.Time) Spec {
	s.PeriodWidth, s.Time = int64(width), SuffixTime
	s.ExpiredBefore = func(watermark base.Time) base.Time { return ExpiredAt(watermark, lateness) + 1 }
	return s
}
