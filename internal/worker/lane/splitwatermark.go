package lane

import (
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/timers"
)

// An event time reaches the watermark of its split in up to four steps. While it is ahead of the clock,
// it waits in assignedTimes.ahead. While it may be a stray time, it waits in assignedTimes.peak. While
// unordered rows may follow, it waits in splitState.deferred. Checkpoints store all three, so a restart
// does not change which windows close.
//
// The backlog of a log counts as unordered. A split is in its backlog from each start of its lane until it
// has caught up.

// assignedTimes describes the watermarks of the event times that one assigner has given to the rows of a split.
type assignedTimes struct {
	peak  timers.Peak
	ahead timers.Pending
}

// resumeTimes restores the event times that have yet to reach the watermark.
func (s *activeSplit) resumeTimes(committed *pb.Split) {
	s.inBacklog = s.in.backlog != connectors.NoBacklog && (!committed.Ended || committed.DeferredUs != nil)
	s.assigned = make([]assignedTimes, len(s.in.assigners))
	for i := range s.assigned {
		s.assigned[i].peak = timers.NoPeak()
		if committed.StrayUs != nil {
			s.assigned[i].peak.Top, s.assigned[i].peak.IsDoubted = base.Time(*committed.StrayUs), true
		}
	}
	if len(s.assigned) == 1 {
		s.assigned[0].ahead = checkpoint.PendingOf(committed.Ahead)
	}
	s.deferred = base.NoTime
	s.inheritDeferred(committed)
	s.trail = checkpoint.TrailOf(committed.Trail)
}

// inheritDeferred adopts the deferred watermark of a committed split.
func (s *activeSplit) inheritDeferred(committed *pb.Split) {
	if committed.DeferredUs == nil {
		return
	}
	s.deferred = max(s.deferred, base.Time(*committed.DeferredUs))
	for i := range s.assigned {
		s.assigned[i].peak.Confirm(s.deferred)
	}
}

// storedStray returns the value of pb.Split.StrayUs.
func (s *activeSplit) storedStray() *int64 {
	lowest := base.EndOfTime
	for _, times := range s.assigned {
		lowest = min(lowest, times.peak.Top)
	}
	if len(s.assigned) == 0 || lowest <= max(s.watermark, s.deferred) {
		return nil
	}
	return new(int64(lowest))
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
	isContinued := s.ended && s.inBacklog && s.deferred != base.NoTime // by the successors of a shard
	if s.deferred <= s.watermark && !isContinued {
		return nil
	}
	return new(int64(s.deferred))
}

// collectTimes takes the event times of a batch of the split that has passed through the stage.
func (s *activeSplit) collectTimes(now time.Time) {
	for i, a := range s.in.assigners {
		peak, ahead := a.TakeWatermarks()
		if peak.Rows == 0 && !ahead.Any {
			continue
		}
		times := &s.assigned[i]
		times.peak.Append(peak)
		times.ahead = times.ahead.With(ahead)
		if peak.Rows == 0 { // all rows are ahead of the clock, so there is no backlog
			times.admitDue(a.WatermarkAt(base.TimeOf(now)))
		}
		s.trail = timers.Trail{}
		s.noteRecords(now, true)
		s.updateDeferred(now)
	}
}

// admitDue counts the rows whose time has come, given the watermark of a row with the time of the clock.
func (t *assignedTimes) admitDue(present base.Time) {
	isLone := t.ahead.First == t.ahead.Last
	switch due := t.ahead.Take(present); {
	case due == base.NoTime:
	case isLone:
		t.peak.Add(due)
	default:
		t.peak.Confirm(due)
	}
}

// updateDeferred computes the watermark of all rows so far. Until that applies, later rows may still show
// that one of them is a stray.
func (s *activeSplit) updateDeferred(now time.Time) {
	s.deferred = base.EndOfTime
	for i, a := range s.in.assigners {
		s.assigned[i].peak.Confirm(s.watermark)
		s.deferred = min(s.deferred, a.Trusted(&s.assigned[i].peak, now))
	}
}

// advanceAfter advances the watermark past the rows of a chunk, as far as no later row becomes late.
func (s *activeSplit) advanceAfter(chunk connectors.Chunk) {
	s.unordered = chunk.Unordered && !s.in.watermarks.Ordered
	switch {
	case !s.defersWatermark():
		s.watermark = max(s.watermark, s.deferred)
		s.dropRefutedStray()
	case !chunk.NotBefore.IsZero():
		s.watermark = max(s.watermark, min(s.deferred, base.TimeOf(chunk.NotBefore)))
	}
}

// dropRefutedStray forgets a stray time if the rows after it have stayed behind.
func (s *activeSplit) dropRefutedStray() {
	if len(s.assigned) == 1 { // otherwise the watermark may wait for another assigner, and say nothing about this one
		s.assigned[0].peak.Confirm(s.watermark)
		s.assigned[0].peak.DropRefuted()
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
		s.assigned[i].admitDue(a.WatermarkAt(base.TimeOf(now)))
	}
	s.updateDeferred(now)
	before := s.watermark
	s.watermark = max(s.watermark, s.deferred)
	return s.watermark > before
}
