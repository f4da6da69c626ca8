package checkpoint

import (
	"slices"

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

// SourceWatermark returns the minimum watermark of the sources, or base.EndOfTime if all have
// ended. It skips idle sources without a watermark. If only such sources remain, it returns NoTime
// and true.
func SourceWatermark(sources ...*pb.Source) (watermark base.Time, idle bool) {
	watermark = base.EndOfTime
	for _, src := range sources {
		if w := summarize(src).Watermark(); w == base.NoTime && isIdle(src) {
			idle = true
		} else {
			watermark = min(watermark, w)
		}
	}
	if idle && watermark == base.EndOfTime {
		return base.NoTime, true
	}
	return watermark, false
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
	return timers.Split{Watermark: WatermarkOf(s), Idle: s.Idle, Ended: s.Ended, Bounded: bounded, Settled: s.Settled}
}

// remains reports whether a source can still have rows. A live one always can.
func remains(src *pb.Source) bool { return summarize(src).Watermark() != base.EndOfTime }

// HoldsWatermark reports whether a split bounds its source's watermark; see timers.Split.Open.
func HoldsWatermark(src *pb.Source, s *pb.Split) bool { return splitTime(s).Open(src.Live) }

// LowestSplit returns the split at which a source's watermark stands, or nil if it waits for none.
func LowestSplit(src *pb.Source) (lowest *pb.Split) {
	for _, s := range src.GetSplits() {
		// A split that waits for its predecessors has their watermark.
		if !HoldsWatermark(src, s) || s.Idle || len(s.After) > 0 {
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

// raiseIdle advances each idle source to the minimum watermark of the active sources in its
// component, so that joins and unions do not wait for it. If all are idle, the maximum applies.
//
// Events never follow the versions of a table, which keep up with the clock. A join has nothing to
// emit without events, and those that arrive after a pause would be late.
//
// In Flink, operators ignore idle inputs instead, which needs the status of each input in every
// exchange. Here the manifest decides, so all workers agree, but windows wait one more checkpoint.
func raiseIdle(manifest *pb.Manifest) {
	for _, src := range manifest.Sources {
		if src.Component == "" || !remains(src) || !isIdle(src) {
			continue
		}
		watermark, high, reading := base.EndOfTime, WatermarkOf(src), false
		for _, other := range manifest.Sources {
			switch {
			case other.Component != src.Component || !remains(other):
			case other.Versions && !src.Versions:
			case isIdle(other):
				high = max(high, delayedFor(src, other, WatermarkOf(other)))
			default:
				w, _ := SourceWatermark(other)
				watermark, reading = min(watermark, delayedFor(src, other, w)), true
			}
		}
		if !reading {
			watermark = high
		}
		src.WatermarkUs, src.HasWatermark = StoredWatermark(max(watermark, WatermarkOf(src)))
	}
}

// delayedFor converts a watermark of another source for an idle source whose rows may take longer to arrive.
func delayedFor(idle, other *pb.Source, watermark base.Time) base.Time {
	return watermark.Delayed(base.Time(max(0, idle.MaxDelayUs-other.MaxDelayUs)))
}

// isIdle reports whether all open splits are idle, or none has been open for the idle timeout.
func isIdle(src *pb.Source) bool {
	sum := summarize(src)
	return !sum.Active() && (sum.Open() || src.Idle)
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
	watermark, _ := SourceWatermark(streams...)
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
