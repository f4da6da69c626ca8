package checkpoint

import (
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/timers"
)

// watermarked is a message that has a watermark: a split, a partition, or the load of a lane.
type watermarked interface {
	GetHasWatermark() bool
	GetWatermarkUs() int64
}

// WatermarkOf returns the watermark of a split, partition or lane, or base.NoTime if it has none
// yet.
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

// SourceWatermark returns the lowest watermark of some sources, or base.EndOfTime if all have ended.
// It ignores idle sources that have never had a watermark. If only such sources remain, low is
// base.NoTime and idle is true.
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

// summarize returns the summary from which the watermark of a source is derived.
func summarize(src *pb.Source) timers.Source {
	sum := timers.NewSource(src.GetLive(), WatermarkOf(src))
	for _, s := range src.GetSplits() {
		sum.Add(splitTime(s))
	}
	return sum
}

func splitTime(s *pb.Split) timers.Split {
	bounded := !hasSuccessors(s)
	return timers.Split{Watermark: WatermarkOf(s), Idle: s.Idle, Ended: s.Ended, Bounded: bounded, Settled: s.Settled}
}

// remains reports whether a source can still have rows. A live one always can.
func remains(src *pb.Source) bool { return summarize(src).Watermark() != base.EndOfTime }

// HoldsWatermark reports whether a split counts for the watermark of its source, see timers.Split.Open.
func HoldsWatermark(src *pb.Source, s *pb.Split) bool { return splitTime(s).Open(src.Live) }

// recordWatermark raises the recorded watermark of a source. A split may be read to its end, or become
// idle, between two snapshots, and no manifest then lists it with rows to come. If no other split has rows, it
// was the last one to determine the watermark. Partitions of a topic often become idle together, so
// without this rule it would depend on their order whether the last windows fire. The source may be
// about to get further splits.
func recordWatermark(src *pb.Source, added ...*pb.Split) {
	src.WatermarkUs, src.HasWatermark = StoredWatermark(highest(src, added...))
}

// raiseIdle raises the recorded watermarks of idle sources to the lowest one of the sources that they meet and that have
// rows. Otherwise a join or union would wait for them. If none has rows, all continue at the highest watermark, as
// the splits of one source do.
func raiseIdle(manifest *pb.Manifest) {
	for _, src := range manifest.Sources {
		if src.Component == "" || !remains(src) || !isIdle(src) {
			continue
		}
		watermark, high, reading := base.EndOfTime, WatermarkOf(src), false
		for _, other := range manifest.Sources {
			switch {
			case other.Component != src.Component || !remains(other):
			case isIdle(other):
				high = max(high, WatermarkOf(other))
			default:
				w, _ := SourceWatermark(other)
				watermark, reading = min(watermark, w), true
			}
		}
		if !reading {
			watermark = high
		}
		src.WatermarkUs, src.HasWatermark = StoredWatermark(max(watermark, WatermarkOf(src)))
	}
}

// isIdle reports whether a source is idle as a whole: all of its open splits are or, if it has none, no new one has come
// for its idle timeout.
func isIdle(src *pb.Source) bool {
	sum := summarize(src)
	return !sum.Active() && (sum.Open() || src.Idle)
}

// highest returns the watermark that recordWatermark records. It is never base.EndOfTime, because a
// later run may find more input.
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

// Watermark returns the watermark of a job: the lowest one of its keyed stages, or that of its
// sources if it has none.
func Watermark(manifest *pb.Manifest) base.Time {
	if len(manifest.Stages) == 0 {
		watermark, _ := SourceWatermark(manifest.Sources...)
		return watermark
	}
	watermark := base.EndOfTime
	for _, st := range manifest.Stages {
		watermark = min(watermark, StageWatermark(st))
	}
	return watermark
}
