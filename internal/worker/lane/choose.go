package lane

import (
	"cmp"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
)

// next returns the split to read, or nil if none is open. It also returns the watermark that
// decides whether the lane must wait for others.
func (l *sourceLane) next(now time.Time) (*activeSplit, base.Time) {
	due := func(s *activeSplit) bool { return !s.ended && s.silence.Quiet() && !s.retry.After(now) }
	if s := l.scheduler.current; s != nil && !slices.ContainsFunc(l.splits, due) { // a silent split is asked in any case
		return s, min(s.watermark, l.front)
	}
	s := l.choose(now)
	if s == nil {
		return nil, base.EndOfTime
	}
	return s, s.watermark
}

// choose returns the split to read next, or nil if none is open. Among the splits that may have
// rows it prefers the lowest watermark, and so the splits that have not been read yet. A split
// without event time counts as the lowest. Equal splits take turns. If no split may have rows,
// choose returns the one that is due to be asked first.
func (l *sourceLane) choose(now time.Time) *activeSplit {
	for _, s := range l.splits {
		if s.notified.Swap(false) {
			s.retry = time.Time{}
		}
	}
	lowest := base.EndOfTime
	for _, s := range l.splits {
		if !s.ended && !s.waits && s.in.time != nil && !s.retry.After(now) {
			lowest = min(lowest, s.watermark)
		}
	}
	watermark := func(s *activeSplit) base.Time {
		if s.in.time == nil {
			return lowest
		}
		return s.watermark
	}
	var best *activeSplit
	for _, s := range l.splits {
		if s.ended || s.waits {
			continue
		}
		if best == nil {
			best = s
			continue
		}
		order := 0
		if s.retry.After(now) || best.retry.After(now) {
			order = s.retry.Compare(best.retry)
		}
		if order == 0 {
			order = cmp.Compare(watermark(s), watermark(best))
		}
		if order == 0 {
			order = cmp.Compare(s.lastRead, best.lastRead)
		}
		if order < 0 {
			best = s
		}
	}
	return best
}
