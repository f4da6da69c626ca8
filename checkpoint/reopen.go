package checkpoint

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// Reopened returns a copy of a finished manifest that accepts more input.
//
// Watermarks return to where the sources left off. Windows that fired at the end of input stay
// closed, so new rows for them are late. latest is the assumed time of their last row if an old
// manifest did not record it.
//
// Each operator closes the windows up to its own latest row. Raising the watermark to the end of
// the last window instead would let daily windows make a whole day of rows late for hourly ones.
func Reopened(old *pb.Manifest, latest base.Time) *pb.Manifest {
	manifest := proto.CloneOf(old)
	manifest.Ended, manifest.FinishedUs = false, 0
	watermark := LastTime(manifest)
	for _, src := range manifest.Sources {
		recordWatermark(src)
	}
	for _, p := range Partitions(manifest) {
		SetInputWatermarks(p, []base.Time{watermark})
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

// LastTime returns the highest finite watermark that all sources have reached.
func LastTime(manifest *pb.Manifest) base.Time {
	watermark := base.EndOfTime
	for _, src := range manifest.Sources {
		watermark = min(watermark, highest(src))
	}
	return watermark
}

// Reopen is Reopened for an unfinished job in which only some sources had ended. It rewinds inputs
// that are at the end of time but can receive rows again. It modifies the first manifest of a term.
func (f Flow) Reopen(manifest *pb.Manifest) {
	for _, st := range manifest.Stages { // upstream stages come first
		feeds := make([]base.Time, len(f[st.Id]))
		for i, feed := range f[st.Id] {
			feeds[i] = feed.Watermark(manifest)
		}
		for _, p := range st.Partitions {
			inputs := InputWatermarks(p, len(feeds))
			for i, w := range feeds {
				if w == base.EndOfTime || inputs[i] != base.EndOfTime {
					continue
				}
				inputs[i] = max(w, closeReaders(manifest, st.Id, p, uint32(i)))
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
		if o := OperatorOf(manifest, t.Operator); o != nil && o.LatestUs != nil {
			o.ClosedUs = proto.Int64(*o.LatestUs)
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

// ClosedTimes returns the event time up to which an earlier end of input closed the windows of each
// operator. It omits the operators whose input has never ended.
func ClosedTimes(manifest *pb.Manifest) map[string]*base.Time {
	closed := map[string]*base.Time{}
	for _, o := range manifest.Operators {
		if o.ClosedUs != nil {
			closed[o.Name] = new(base.Time(*o.ClosedUs))
		}
	}
	return closed
}
