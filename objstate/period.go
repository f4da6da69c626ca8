package objstate

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
)

// Period is a period: the times from Lo up to but excluding Hi. A table without periods
// uses the zero Period.
type Period struct{ Lo, Hi base.Time }

// Contains reports whether t lies in the interval.
func (i Period) Contains(t base.Time) bool { return t >= i.Lo && t < i.Hi }

// endOfTime is the period of rows that are due at sabot.EndOfTime.
var endOfTime = Period{base.EndOfTime - 1, base.EndOfTime}

// farthest limits the times for which periods are aligned. All times beyond it share one period on
// each side.
const farthest = base.Time(1) << 60

// periodOf returns the period for t. If a live period contains t, it is that one.
//
// Otherwise it is a new period, aligned to its width. The width is the largest power-of-two
// multiple of base that is at most a quarter of t's distance from the reference, and at least base.
// It is halved until the period overlaps no live one. All live periods must come from this function
// with the same base; then a period of width base always fits.
func periodOf(t, reference base.Time, origin int64, live []Period) Period {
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
	width := origin
	for width <= distance/8 && width < int64(farthest)/4 {
		width *= 2
	}
	for {
		lo := t - mod(t, width)
		i := Period{max(lo, -farthest), min(lo+base.Time(width), farthest)}
		if width <= origin || !slices.ContainsFunc(live, func(l Period) bool { return l.Lo < i.Hi && l.Hi > i.Lo }) {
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

// cluster is a set of periods that overlap. The periods of one partition are disjoint, but
// those of different partitions may overlap, also after the partitions were united. A key may then
// have rows in several of them, so a cluster must be read as a whole.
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
