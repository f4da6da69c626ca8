package checkpoint

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// Reopened returns the manifest of a finished job in a form in which its input can go on.
//
// Event time continues where the sources had left it. The end of the input had emitted all windows,
// and they stay closed: rows that belong to them are late. For a manifest of an earlier version, which does
// not record the latest row of its windows, this is assumed to be latest.
func Reopened(old *pb.Manifest, latest base.Time) *pb.Manifest {
	manifest := proto.Clone(old).(*pb.Manifest)
	manifest.Ended, manifest.FinishedUs = false, 0
	for _, g := range manifest.Groups {
		g.Ended = false
	}
	watermark := LastTime(manifest)
	for _, src := range manifest.Sources {
		recordWatermark(src)
	}
	for _, st := range manifest.Stages {
		for _, p := range st.Partitions {
			SetInputWatermarks(p, []base.Time{watermark})
		}
	}
	for _, o := range manifest.Operators {
		switch {
		case o.LatestUs != nil:
			o.ClosedUs = proto.Int64(*o.LatestUs)
		case o.ClosedUs == nil && latest != base.NoTime:
			o.ClosedUs = proto.Int64(int64(latest))
		}
	}
	return manifest
}

// LastTime returns the watermark that the sources had reached at the end of the input, or have reached so far.
func LastTime(manifest *pb.Manifest) base.Time {
	watermark := base.EndOfTime
	for _, src := range manifest.Sources {
		watermark = min(watermark, highest(src))
	}
	return watermark
}

// Reopen is Reopened for an unfinished job in which only some sources had ended. It lowers the
// watermark of each input that had reached the end of time but can have rows again. Manifest is the
// first manifest of a term and is modified in place.
func (f Flow) Reopen(manifest *pb.Manifest) {
	for _, st := range manifest.Stages { // upstream stages come first
		feeds := make([]base.Time, len(f[st.Id]))
		for i, feed := range f[st.Id] {
			feeds[i], _ = feed.Watermark(manifest)
		}
		for _, p := range st.Partitions {
			inputs := InputWatermarks(p, len(feeds))
			for i, w := range feeds {
				if w == base.EndOfTime || inputs[i] != base.EndOfTime {
					continue
				}
				inputs[i] = max(w, closeReaders(manifest, st.Id, p, uint32(i)))
				for _, g := range manifest.Groups {
					g.Ended, g.Previous = false, -1 // running lanes still have the old watermark
				}
			}
			SetInputWatermarks(p, inputs)
		}
	}
}

// closeReaders marks the operators that read an input and have seen the end of time as closed. It
// returns the highest watermark of the input's other readers, which must not fall.
func closeReaders(manifest *pb.Manifest, stage uint32, p *pb.Partition, input uint32) base.Time {
	floor := base.NoTime
	for _, t := range manifest.Tables {
		if t.Stage != stage || !Reads(t, input) {
			continue
		}
		if w := InputWatermark(p, t.Inputs...); w != base.EndOfTime {
			floor = max(floor, w)
			continue
		}
		for _, o := range manifest.Operators {
			if o.Name == t.Operator && o.LatestUs != nil {
				o.ClosedUs = proto.Int64(*o.LatestUs)
			}
		}
	}
	return floor
}

// Reads reports whether the watermark of a table depends on an input of its stage.
func Reads(t *pb.Table, input uint32) bool {
	return len(t.Inputs) == 0 || slices.Contains(t.Inputs, input)
}

// Closing reports whether the end of the input has closed windows of a job that is about to finish.
// It reads no new input until then. A job with an endless source never finishes, see Flow.Reopen.
func Closing(manifest *pb.Manifest) bool {
	if manifest.FinishedUs != 0 || manifest.Ended {
		return manifest.FinishedUs == 0
	}
	for _, src := range manifest.Sources {
		if src.Live || slices.ContainsFunc(src.Splits, func(s *pb.Split) bool { return !s.Bounded && !s.Ended }) {
			return false
		}
	}
	for _, p := range Partitions(manifest) {
		if WatermarkOf(p) == base.EndOfTime {
			return true
		}
	}
	return false
}

// ClosedOf returns the time up to which earlier input had ended for an operator, as operators.Lane
// describes it, or nil if its input has never ended.
func ClosedOf(manifest *pb.Manifest, operator string) *base.Time {
	i := slices.IndexFunc(manifest.Operators, func(o *pb.OperatorCounts) bool { return o.Name == operator })
	if i < 0 || manifest.Operators[i].ClosedUs == nil {
		return nil
	}
	closed := base.Time(manifest.Operators[i].GetClosedUs())
	return &closed
}
