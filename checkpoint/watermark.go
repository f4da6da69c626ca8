package checkpoint

import (
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/timers"
)

// marked is a message that has a watermark: a split, a partition, or the load of a lane.
type marked interface {
	GetHasWatermark() bool
	GetWatermarkUs() int64
}

// WatermarkOf returns the watermark of a split, partition or lane, or base.NoTime if it has none
// yet.
func WatermarkOf(x marked) base.Time {
	if !x.GetHasWatermark() {
		return base.NoTime
	}
	return base.Time(x.GetWatermarkUs())
}

// StoredWatermark returns a watermark as the fields of a message.
func StoredWatermark(low base.Time) (us int64, has bool) {
	if low == base.NoTime {
		return 0, false
	}
	return int64(low), true
}

// SourceWatermark returns the lowest watermark of some sources, or base.EndOfTime if all have ended.
// It ignores idle sources that have never had a watermark. If only such sources remain, low is
// base.NoTime and idle is true.
func SourceWatermark(sources ...*pb.Source) (low base.Time, idle bool) {
	low = base.EndOfTime
	for _, src := range sources {
		if w := summarize(src).Watermark(); w == base.NoTime && idles(src) {
			idle = true
		} else {
			low = min(low, w)
		}
	}
	if idle && low == base.EndOfTime {
		return base.NoTime, true
	}
	return low, false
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

// Holds reports whether a split counts for the watermark of its source, see timers.Split.Open.
func Holds(src *pb.Source, s *pb.Split) bool { return splitTime(s).Open(src.Live) }

// keepHighest raises the recorded watermark of a source. A split may be read to its end, or become
// idle, between two snapshots, and no manifest then lists it with rows to come. If no other split has rows, it
// was the last one to determine the watermark. Partitions of a topic often become idle together, so
// without this rule it would depend on their order whether the last windows fire. The source may be
// about to get further splits.
func keepHighest(src *pb.Source, added ...*pb.Split) {
	src.WatermarkUs, src.HasWatermark = StoredWatermark(highest(src, added...))
}

// raiseIdle raises the recorded watermarks of idle sources to the lowest one of the sources that they meet and that have
// rows. Otherwise a join or union would wait for them. If none has rows, all continue at the highest watermark, as
// the splits of one source do.
func raiseIdle(manifest *pb.Manifest) {
	for _, src := range manifest.Sources {
		if src.Component == "" || !remains(src) || !idles(src) {
			continue
		}
		low, high, reading := base.EndOfTime, WatermarkOf(src), false
		for _, other := range manifest.Sources {
			switch {
			case other.Component != src.Component || !remains(other):
			case idles(other):
				high = max(high, WatermarkOf(other))
			default:
				w, _ := SourceWatermark(other)
				low, reading = min(low, w), true
			}
		}
		if !reading {
			low = high
		}
		src.WatermarkUs, src.HasWatermark = StoredWatermark(max(low, WatermarkOf(src)))
	}
}

// idles reports whether a source is idle as a whole: all of its open splits are or, if it has none, no new one has come
// for its idle timeout.
func idles(src *pb.Source) bool {
	sum := summarize(src)
	return !sum.Active() && (sum.Open() || src.Idle)
}

// highest returns the watermark that keepHighest records. It is never base.EndOfTime, because a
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
	low := base.EndOfTime
	for _, p := range st.GetPartitions() {
		low = min(low, InputWatermark(p, inputs...))
	}
	return low
}

// Watermark returns the watermark of a job: the lowest one of its keyed stages, or that of its
// sources if it has none.
func Watermark(manifest *pb.Manifest) base.Time {
	if len(manifest.Stages) == 0 {
		low, _ := SourceWatermark(manifest.Sources...)
		return low
	}
	low := base.EndOfTime
	for _, st := range manifest.Stages {
		low = min(low, StageWatermark(st))
	}
	return low
}
