package lane

import (
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// The watermark of a split without rows advances in three ways: with the rows that were ahead of the
// clock, with the clock itself if the user has asked for that, and with the other splits.
//
// Only a reader that has just found no input may do this. A timer in the coordinator would make the
// backlog of an outage late.

// advanceSilent advances the watermark of a split whose source has just confirmed that it is empty.
func (l *sourceLane) advanceSilent(s *activeSplit, now time.Time) {
	before := s.watermark
	s.admitDueTimes(now)
	if at := s.in.watermarks.ByClock(now); !at.IsZero() && s.idle() {
		s.watermark = max(s.watermark, base.TimeOf(at))
	}
	waited := s.trail.Waited
	s.watermark = max(s.watermark, s.trail.Poll(base.TimeOf(now), s.in.idle, true))
	// A short run must commit its step of the timeout. A long one needs no commit for each step.
	hasStepped := l.noteFront(s, now) || s.trail.Waited > waited
	if s.watermark > before || (hasStepped && !s.hasTrailed) {
		l.dirty.Store(true)
	}
	s.hasTrailed = s.hasTrailed || hasStepped
}

// noteFront records how far the other splits have come while a split is silent. It reports whether that has
// added a mark to its trail.
func (l *sourceLane) noteFront(s *activeSplit, now time.Time) bool {
	if s.in.idle == 0 || s.ended || !s.silence.Empty() {
		return false
	}
	front := max(s.in.peers.highest(), s.in.front.of(l.manifest.Load(), s.in.name))
	return front < base.EndOfTime && s.trail.Note(base.TimeOf(now), s.in.idle, s.watermark, front)
}

// committedFront caches checkpoint.Front, which takes a pass over the splits of several sources.
type committedFront struct {
	manifest  *pb.Manifest
	watermark base.Time
}

func (f *committedFront) of(manifest *pb.Manifest, source string) base.Time {
	if f.manifest != manifest {
		f.manifest, f.watermark = manifest, checkpoint.Front(manifest, checkpoint.SourceOf(manifest, source))
	}
	return f.watermark
}

// minClockLead is more than any clock that is merely inexact, and less than any time zone.
const minClockLead = 10 * time.Minute

// warnIfAhead tells the user once if all rows of a split are well ahead of the clock. East of Greenwich,
// local times that are read as UTC delay each window by hours.
func (l *sourceLane) warnIfAhead(s *activeSplit, now time.Time) {
	for i, times := range s.assigned {
		if s.in.hasWarnedOfClock || !times.ahead.Any || times.peak.Rows > 0 {
			continue
		}
		lead := time.Duration(times.ahead.First-s.in.assigners[i].WatermarkAt(base.TimeOf(now))) * time.Microsecond
		if lead > minClockLead {
			s.in.hasWarnedOfClock = true
			l.request.Log.Warn("the event times of new rows are ahead of the clock, so their windows close later. "+
				"If they are local times, declare the column as timestamptz, and SET TIME ZONE",
				"source", s.in.label, "ahead", lead.Round(time.Minute))
		}
	}
}
