package checkpoint

import (
	"slices"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/timers"
)

// watermarked is a message that has a watermark: a split, a partition, or the load of a lane.
type watermarked interface {
	GetHasWatermark() bool
	GetWatermarkUs() int64
}

// WatermarkOf returns the watermark of a split, partition or lane, or base.NoTime if it has none.
func WatermarkOf(x watermarked) base.Time {
	if !x.GetHasWatermark() {
		return base.NoTime
	}
	return base.Time(x.GetWatermarkUs())
}

// StoredWatermark returns a watermark as the fields of a message.
func StoredWatermark(watermark base.Time) (us int64, has bool) {
	if watermark == base.NoTime {
		return 0, false
	}
	return int64(watermark), true
}

// PendingOf decodes pending watermarks, which may be nil.
func PendingOf(p *pb.PendingWatermarks) timers.Pending {
	return timers.Pending{First: base.Time(p.GetFirstUs()), Last: base.Time(p.GetLastUs()), Any: p != nil}
}

// StoredPending is the inverse of PendingOf.
func StoredPending(p timers.Pending) *pb.PendingWatermarks {
	if !p.Any {
		return nil
	}
	return &pb.PendingWatermarks{FirstUs: int64(p.First), LastUs: int64(p.Last)}
}

// TrailOf decodes a trail, which may be nil.
func TrailOf(stored *pb.Trail) timers.Trail {
	t := timers.Trail{Waited: time.Duration(stored.GetWaitedUs()) * time.Microsecond, Polled: base.Time(stored.GetPolledUs())}
	for _, m := range stored.GetMarks() {
		t.Marks = append(t.Marks, timers.Mark{At: base.Time(m.AtUs), Watermark: base.Time(m.WatermarkUs)})
	}
	return t
}

// StoredTrail is the inverse of TrailOf.
func StoredTrail(t timers.Trail) *pb.Trail {
	if t.Waited == 0 && len(t.Marks) == 0 {
		return nil
	}
	stored := &pb.Trail{WaitedUs: t.Waited.Microseconds(), PolledUs: int64(t.Polled)}
	for _, m := range t.Marks {
		stored.Marks = append(stored.Marks, &pb.TrailMark{AtUs: int64(m.At), WatermarkUs: int64(m.Watermark)})
	}
	return stored
}

// SourceWatermark returns the minimum watermark of the sources, or base.EndOfTime if all have ended.
func SourceWatermark(sources ...*pb.Source) base.Time {
	watermark := base.EndOfTime
	for _, src := range sources {
		watermark = min(watermark, summarize(src).Watermark())
	}
	return watermark
}

// summarize adapts a committed source to timers.Source, whose watermark rules the lanes use too.
func summarize(src *pb.Source) timers.Source {
	sum := timers.NewSource(src.GetLive(), WatermarkOf(src))
	for _, s := range src.GetSplits() {
		sum.Add(splitTime(s))
	}
	if src.GetTruncated() {
		sum.AddUnlisted(WatermarkOf(src))
	}
	return sum
}

func splitTime(s *pb.Split) timers.Split {
	bounded := !hasSuccessors(s)
	return timers.Split{Watermark: WatermarkOf(s), Ended: s.Ended, Bounded: bounded, Settled: s.Settled}
}

// remains reports whether a source can still have rows. A live one always can.
func remains(src *pb.Source) bool { return summarize(src).Watermark() != base.EndOfTime }

// HoldsWatermark reports whether a split bounds its source's watermark; see timers.Split.Open.
func HoldsWatermark(src *pb.Source, s *pb.Split) bool { return splitTime(s).Open(src.Live) }

// LowestSplit returns the split at which a source's watermark stands, or nil if it waits for none.
func LowestSplit(src *pb.Source) (lowest *pb.Split) {
	for _, s := range src.GetSplits() {
		// A split that waits for its predecessors has their watermark.
		if !HoldsWatermark(src, s) || len(s.After) > 0 {
			continue
		}
		if lowest == nil || WatermarkOf(s) < WatermarkOf(lowest) {
			lowest = s
		}
	}
	return lowest
}

// recordWatermark stores a source's watermark so that it survives the removal of splits. added
// lists splits that are about to join the source.
func recordWatermark(src *pb.Source, added ...*pb.Split) {
	src.WatermarkUs, src.HasWatermark = StoredWatermark(highest(src, added...))
}

// Front returns the watermark that the silent splits of a source follow: the highest of its own splits, and
// of the other sources in its component. Joins and unions would otherwise wait for a quiet source forever.
//
// Events never follow the versions of a table, which keep up with the clock. A join has nothing to
// emit without events, and those that arrive after a pause would be late.
func Front(manifest *pb.Manifest, src *pb.Source) base.Time {
	front := highestOf(src)
	for _, other := range manifest.Sources {
		switch {
		case src.GetComponent() == "" || other.Component != src.Component || !remains(other):
		case other.Versions && !src.Versions:
		default:
			front = max(front, delayedFor(src, other, highestOf(other)))
		}
	}
	return front
}

// highestOf returns the highest watermark that a source or any of its splits has reached. The source may be nil.
func highestOf(src *pb.Source) base.Time {
	if src != nil && src.HighestUs != nil {
		return base.Time(*src.HighestUs)
	}
	return summarize(src).Highest()
}

// delayedFor converts a watermark of another source for an idle source whose rows may take longer to arrive.
func delayedFor(idle, other *pb.Source, watermark base.Time) base.Time {
	return watermark.Delayed(base.Time(max(0, idle.MaxDelayUs-other.MaxDelayUs)))
}

// highest returns a source's watermark, but never base.EndOfTime: a later run may find more input.
func highest(src *pb.Source, added ...*pb.Split) base.Time {
	sum := summarize(src)
	for _, s := range added {
		sum.Add(splitTime(s))
	}
	return max(WatermarkOf(src), min(sum.Watermark(), sum.Highest()))
}

// StageWatermark returns the lowest watermark of the given inputs of a keyed stage, over all of its
// partitions. Without arguments, it covers all inputs.
func StageWatermark(st *pb.Stage, inputs ...uint32) base.Time {
	watermark := base.EndOfTime
	for _, p := range st.GetPartitions() {
		watermark = min(watermark, InputWatermark(p, inputs...))
	}
	return watermark
}

// isUntimedLookup reports whether streams look up a source that has no watermark. It holds no window back.
func isUntimedLookup(src *pb.Source) bool {
	return src.CaughtUpTerm != 0 && summarize(src).Watermark() == base.NoTime
}

// StreamWatermark returns the minimum watermark of a job's sources, apart from lookup tables without one.
func StreamWatermark(manifest *pb.Manifest) base.Time {
	streams := slices.DeleteFunc(slices.Clone(manifest.Sources), isUntimedLookup)
	watermark := SourceWatermark(streams...)
	if watermark == base.EndOfTime && len(streams) < len(manifest.Sources) { // the tables have not ended
		return base.NoTime
	}
	return watermark
}

// Watermark returns the minimum watermark of a job's keyed stages. If it has none, or a lookup table leaves
// some without a watermark, it returns StreamWatermark.
func Watermark(manifest *pb.Manifest) base.Time {
	if len(manifest.Stages) == 0 || slices.ContainsFunc(manifest.Sources, isUntimedLookup) {
		return StreamWatermark(manifest)
	}
	watermark := base.EndOfTime
	for _, st := range manifest.Stages {
		watermark = min(watermark, StageWatermark(st))
	}
	return watermark
}
