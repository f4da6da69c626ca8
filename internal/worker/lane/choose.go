package lane

import (
	"cmp"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// next returns the split to read, or nil, and the watermark to use for alignment with other lanes.
func (l *sourceLane) next(now time.Time) (*activeSplit, base.Time) {
	due := func(s *activeSplit) bool { return !s.ended && !s.paused && s.silence.Quiet() && !s.retry.After(now) }
	// Empty splits are still polled during a quantum.
	if s := l.scheduler.current; s != nil && !s.paused && !slices.ContainsFunc(l.splits, due) {
		return s, s.alignedAt(min(s.watermark, l.front))
	}
	s := l.choose(now)
	if s == nil {
		return nil, base.EndOfTime
	}
	return s, s.alignedAt(s.watermark)
}

// alignedAt returns watermark, unless the split need not wait for other lanes. The watermark of unordered
// rows stands still while they are read, so lanes that waited for each other would read one file at a time.
func (s *activeSplit) alignedAt(watermark base.Time) base.Time {
	if s.defersWatermark() {
		return base.NoTime
	}
	return watermark
}

// choose implements a k-way merge by event time: it picks the readable split with the lowest
// watermark, and breaks ties round-robin. If none is readable, it picks the next one due for a
// poll.
func (l *sourceLane) choose(now time.Time) *activeSplit {
	// Apply notifications first, so that a split with new rows competes now, not at its next poll.
	for _, s := range l.splits {
		if s.notified.Swap(false) {
			s.retry = time.Time{}
		}
	}
	// Splits without event time tie with the lowest watermark, so that neither kind starves.
	lowest := base.EndOfTime
	for _, s := range l.splits {
		if s.readable() && s.in.assigners != nil && !s.retry.After(now) {
			lowest = min(lowest, s.watermark)
		}
	}
	watermark := func(s *activeSplit) base.Time {
		if s.in.assigners == nil {
			return lowest
		}
		return s.watermark
	}
	var best *activeSplit
	for _, s := range l.splits {
		if !s.readable() {
			continue
		}
		if best == nil {
			best = s
			continue
		}
		// Readiness takes precedence, or an empty split with the lowest watermark would starve the
		// rest.
		order := 0
		if s.retry.After(now) || best.retry.After(now) {
			order = s.retry.Compare(best.retry)
		}
		if cmp.Or(order, cmp.Compare(watermark(s), watermark(best)), cmp.Compare(s.lastRead, best.lastRead)) < 0 {
			best = s
		}
	}
	return best
}

// maxUpcoming limits connectors.OpenRequest.Upcoming.
const maxUpcoming = 32

// upcoming returns the lane's splits of the same source as s that it has not begun to read. choose
// picks them in this order.
func (l *sourceLane) upcoming(s *activeSplit) (splits []connectors.Split) {
	for _, x := range l.splits {
		if len(splits) == maxUpcoming {
			break
		}
		if x != s && x.in == s.in && !x.ended && x.lastRead == 0 {
			splits = append(splits, x.split)
		}
	}
	return splits
}
