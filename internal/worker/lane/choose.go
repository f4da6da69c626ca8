package lane

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
)

// track is a set of sources that are merged and aligned by event time. Tracks take turns, so a backlog
// delays only the sources whose rows meet its own. The builds of a component have a track of their
// own, because they begin far in the past, and the serving results would get no row until they have
// caught up.
type track int

func (in *sourceInput) track() track {
	if in.hidden {
		return track(2*in.component + 1)
	}
	return track(2 * in.component)
}

// componentsOf numbers the components of the sources, and returns the number of their tracks.
// All sources without event time form one component.
func componentsOf(p *plan.Plan, manifest *pb.Manifest) (bySource map[string]int, tracks int) {
	labels := p.TimeComponents()
	ids := map[string]int{}
	for i, n := range p.Nodes {
		ids[n.Name] = i
	}
	twins := map[string]int{} // a source with each value of pb.Source.Twins
	for _, src := range manifest.Sources {
		id := ids[src.Name]
		if src.Twins == "" || labels[id] < 0 {
			continue
		}
		twin, ok := twins[src.Twins]
		if !ok {
			twins[src.Twins] = id
			continue
		}
		// Twins share a reader, so neither can advance without the other.
		from, to := labels[id], labels[twin]
		for i, label := range labels {
			if label == from {
				labels[i] = to
			}
		}
	}
	bySource = map[string]int{}
	numbers := map[int]int{}
	for _, src := range manifest.Sources {
		label := labels[ids[src.Name]]
		if _, ok := numbers[label]; !ok {
			numbers[label] = len(numbers)
		}
		bySource[src.Name] = numbers[label]
	}
	return bySource, 2 * len(numbers)
}

// trackState is the progress of a track in one lane.
type trackState struct {
	front    base.Time    // lowest watermark of the splits that may have rows
	lastRead uint64       // the latest activeSplit.lastRead of its splits
	best     *activeSplit // as of the last call of choose; nil if no split is readable
}

// next returns the split to read, or nil. If that must wait for other lanes, it also returns a channel that
// closes when one of them moves. The tracks take turns.
func (l *sourceLane) next(now time.Time) (*activeSplit, <-chan struct{}) {
	due := func(s *activeSplit) bool { return !s.ended && !s.paused && s.silence.Quiet() && !s.retry.After(now) }
	// Empty splits are still polled during a quantum.
	if s := l.scheduler.current; s != nil && !s.paused && !slices.ContainsFunc(l.splits, due) {
		return s, l.aheadAt(s, min(s.watermark, l.tracks[s.in.track()].front))
	}
	// Apply notifications first, so that a split with new rows competes now, not at its next poll.
	for _, s := range l.splits {
		if s.notified.Swap(false) {
			s.retry = time.Time{}
		}
	}
	l.choose(now)
	var ready *trackState
	var waiting *activeSplit
	var moved <-chan struct{}
	for i := range l.tracks {
		t := &l.tracks[i]
		s := t.best
		if s == nil {
			continue
		}
		ahead := l.aheadAt(s, s.watermark)
		if ahead == nil && !s.retry.After(now) && (ready == nil || t.lastRead < ready.lastRead) {
			ready = t
		}
		if moved == nil { // The first channel also reports the moves since its track was examined.
			moved = ahead
		}
		if waiting == nil || s.retry.Before(waiting.retry) {
			waiting = s
		}
	}
	if ready != nil {
		return ready.best, nil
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
	l.tracks[s.in.track()].lastRead = l.reads
}

// alignedAt returns watermark, unless the split need not wait for other lanes. The watermark of unordered
// rows stands still while they are read, so lanes that waited for each other would read one file at a time.
func (s *activeSplit) alignedAt(watermark base.Time) base.Time {
	if s.defersWatermark() {
		return base.NoTime
	}
	return watermark
}

// choose sets trackState.best. It implements a k-way merge by event time for each track.
func (l *sourceLane) choose(now time.Time) {
	for i := range l.tracks {
		l.tracks[i].best = nil
	}
	for _, s := range l.splits {
		if !s.readable() {
			continue
		}
		if t := &l.tracks[s.in.track()]; t.best == nil || s.precedes(t.best, now) {
			t.best = s
		}
	}
}

// precedes reports whether s is read before another split of its track. The lower watermark wins, and
// ties are broken round-robin.
func (s *activeSplit) precedes(other *activeSplit, now time.Time) bool {
	// Readiness takes precedence, or an empty split with the lowest watermark would starve the rest.
	isWaiting := s.retry.After(now) || other.retry.After(now)
	if isWaiting && !s.retry.Equal(other.retry) {
		return s.retry.Before(other.retry)
	}
	if s.in.assigners != nil && s.watermark != other.watermark {
		return s.watermark < other.watermark
	}
	// Sources take turns before their splits do, or a topic would wait for each of a thousand files.
	if s.in.lastRead != other.in.lastRead {
		return s.in.lastRead < other.in.lastRead
	}
	return s.lastRead < other.lastRead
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
