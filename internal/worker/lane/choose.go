package lane

import (
	"cmp"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
)

// track is a set of sources that are merged and aligned by event time. Builds have their own, because
// they begin far in the past, and the serving results would get no row until they have caught up.
type track int

const (
	servingTrack track = iota
	buildTrack
	trackCount
)

func (t track) other() track { return buildTrack - t }

func (in *sourceInput) track() track {
	if in.hidden {
		return buildTrack
	}
	return servingTrack
}

// next returns the split to read, or nil. If that must wait for other lanes, it also returns a channel that
// closes when one of them moves. The tracks take turns.
func (l *sourceLane) next(now time.Time) (*activeSplit, <-chan struct{}) {
	due := func(s *activeSplit) bool { return !s.ended && !s.paused && s.silence.Quiet() && !s.retry.After(now) }
	// Empty splits are still polled during a quantum.
	if s := l.scheduler.current; s != nil && !s.paused && !slices.ContainsFunc(l.splits, due) {
		return s, l.aheadAt(s, min(s.watermark, l.front[s.in.track()]))
	}
	// Apply notifications first, so that a split with new rows competes now, not at its next poll.
	for _, s := range l.splits {
		if s.notified.Swap(false) {
			s.retry = time.Time{}
		}
	}
	var waiting *activeSplit
	var moved <-chan struct{}
	for _, t := range [...]track{l.lastTrack.other(), l.lastTrack} {
		s := l.choose(now, t)
		if s == nil {
			continue
		}
		ahead := l.aheadAt(s, s.watermark)
		if ahead == nil && !s.retry.After(now) {
			return s, nil
		}
		if moved == nil { // The first channel also reports the moves since the first track was examined.
			moved = ahead
		}
		if waiting == nil || s.retry.Before(waiting.retry) {
			waiting = s
		}
	}
	return waiting, moved
}

// aheadAt is aligner.ahead for a split at the given watermark.
func (l *sourceLane) aheadAt(s *activeSplit, watermark base.Time) <-chan struct{} {
	return l.align.ahead(l.index, s.in.track(), s.alignedAt(watermark))
}

// noteTurn records that a split is about to be read.
func (l *sourceLane) noteTurn(s *activeSplit) {
	l.reads++
	s.lastRead = l.reads
	s.in.lastRead = l.reads
	l.lastTrack = s.in.track()
}

// alignedAt returns watermark, unless the split need not wait for other lanes. The watermark of unordered
// rows stands still while they are read, so lanes that waited for each other would read one file at a time.
func (s *activeSplit) alignedAt(watermark base.Time) base.Time {
	if s.defersWatermark() {
		return base.NoTime
	}
	return watermark
}

// choose implements a k-way merge by event time: it picks the track's readable split with the
// lowest watermark, and breaks ties round-robin. If none is readable, it picks the next one due for a
// poll.
func (l *sourceLane) choose(now time.Time, t track) *activeSplit {
	competes := func(s *activeSplit) bool { return s.in.track() == t && s.readable() }
	// Splits without event time tie with the lowest watermark, so that neither kind starves.
	lowest := base.EndOfTime
	for _, s := range l.splits {
		if competes(s) && s.in.assigners != nil && !s.retry.After(now) {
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
		if !competes(s) {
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
		// Sources take turns before their splits do, or a topic would wait for each of a thousand files.
		turn := cmp.Or(cmp.Compare(s.in.lastRead, best.in.lastRead), cmp.Compare(s.lastRead, best.lastRead))
		if cmp.Or(order, cmp.Compare(watermark(s), watermark(best)), turn) < 0 {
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
