package lane

import (
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/timers"
)

// An event time reaches the watermark of its split in up to three steps. While it is ahead of the clock,
// it waits in assignedTimes.ahead. While unordered rows may follow, it waits in splitState.deferred.
// Checkpoints store both, so a restart does not change which windows close.
//
// The backlog of a log counts as unordered. A split is in its backlog from its first row until it
// has caught up. Meanwhile its checkpoints always have pb.Split.DeferredUs, by which a restart
// recognizes it.

// assignedTimes describes the event times that one assigner has given to the rows of a split.
type assignedTimes struct {
	watermark base.Time // since the lane started
	ahead     timers.Pending
}

// resumeTimes restores the event times that have yet to reach the watermark.
func (s *activeSplit) resumeTimes(committed *pb.Split) {
	s.deferred = base.NoTime
	if committed.DeferredUs != nil {
		s.deferred = base.Time(*committed.DeferredUs)
	}
	s.inBacklog = s.in.backlog != connectors.NoBacklog && (committed.Rows == 0 || committed.DeferredUs != nil)
	s.assigned = make([]assignedTimes, len(s.in.assigners))
	for i := range s.assigned {
		s.assigned[i].watermark = base.NoTime
	}
	if len(s.assigned) == 1 {
		s.assigned[0].ahead = checkpoint.PendingOf(committed.Ahead)
	}
}

// storedAhead returns the value of pb.Split.Ahead. With several assigners, the watermark needs a new row
// for each of them after a restart, so nothing is stored.
func (s *activeSplit) storedAhead() timers.Pending {
	if len(s.assigned) != 1 {
		return timers.Pending{}
	}
	return s.assigned[0].ahead
}

// storedDeferred returns the value of pb.Split.DeferredUs.
func (s *splitState) storedDeferred() *int64 {
	hasBegunBacklog := s.inBacklog && (s.rows > 0 || s.deferred != base.NoTime)
	if s.deferred <= s.watermark && !hasBegunBacklog {
		return nil
	}
	return new(int64(s.deferred))
}

// collectTimes takes the event times of a batch of the split that has passed through the stage.
func (s *activeSplit) collectTimes(now time.Time) {
	for i, a := range s.in.assigners {
		watermark, ahead := a.TakeWatermark()
		if watermark == base.NoTime && !ahead.Any {
			continue
		}
		times := &s.assigned[i]
		times.ahead = times.ahead.With(ahead)
		if watermark == base.NoTime { // all rows are ahead of the clock, so there is no backlog
			watermark = times.ahead.Take(a.WatermarkAt(base.TimeOf(now)))
		}
		s.assign(i, watermark)
		s.noteRecords(now, true)
	}
}

// assign raises the watermark of an assigner.
func (s *activeSplit) assign(assigner int, watermark base.Time) {
	s.assigned[assigner].watermark = max(s.assigned[assigner].watermark, watermark)
	lowest := base.EndOfTime
	for _, times := range s.assigned {
		lowest = min(lowest, times.watermark)
	}
	s.deferred = max(s.deferred, lowest)
}

// advanceAfter advances the watermark past the rows of a chunk, as far as no later row becomes late.
func (s *activeSplit) advanceAfter(chunk connectors.Chunk) {
	s.unordered = chunk.Unordered && !s.in.watermarks.Ordered
	switch {
	case !s.defersWatermark():
		s.watermark = max(s.watermark, s.deferred)
	case !chunk.NotBefore.IsZero():
		s.watermark = max(s.watermark, min(s.deferred, base.TimeOf(chunk.NotBefore)))
	}
}

// defersWatermark reports whether rows of any event time may follow.
func (s *activeSplit) defersWatermark() bool { return s.unordered || (s.inBacklog && !s.ended) }

// endUnordered advances the watermark of a split that has ended. If the split is in its backlog, it
// remains so, because the backlog continues in its successors.
func (s *activeSplit) endUnordered() { s.advanceAfter(connectors.Chunk{}) }

// hasCaughtUpWith reports whether a connectors.OpenEndedBacklog has reached the rows of a time.
func (s *activeSplit) hasCaughtUpWith(at base.Time) bool {
	return s.in.backlog == connectors.OpenEndedBacklog && s.deferred >= at
}

// endBacklog advances the watermark of a split past the rows of its backlog.
func (l *sourceLane) endBacklog(s *activeSplit) {
	if s.storedDeferred() != nil {
		l.dirty.Store(true)
	}
	s.inBacklog = false
	s.advanceAfter(connectors.Chunk{Unordered: s.unordered})
	s.pollAgain() // The empty polls so far have not counted toward idleness.
}

// awaitsClock reports whether the split has had rows that were ahead of the clock, and do not count yet.
func (s *activeSplit) awaitsClock() bool {
	for _, times := range s.assigned {
		if times.ahead.Any {
			return true
		}
	}
	return false
}

// hasEndedAhead reports whether only the clock can advance the watermark of an ended split. That matters
// while its source waits for further splits.
func (s *activeSplit) hasEndedAhead() bool {
	return s.ended && s.in.live && !s.interrupted && s.awaitsClock()
}

// admitDueTimes advances the watermark by the rows whose time has come, and reports whether it has risen.
// The split must have no rows left, or the backlog of an outage would be late.
func (s *activeSplit) admitDueTimes(now time.Time) bool {
	if s.defersWatermark() || !s.awaitsClock() {
		return false
	}
	for i, a := range s.in.assigners {
		s.assign(i, s.assigned[i].ahead.Take(a.WatermarkAt(base.TimeOf(now))))
	}
	before := s.watermark
	s.watermark = max(s.watermark, s.deferred)
	return s.watermark > before
}
