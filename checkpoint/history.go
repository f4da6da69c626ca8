package checkpoint

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

const (
	// historySpan is the time that a History covers.
	historySpan = time.Hour
	// maxSamples bounds a History. The step doubles whenever it is full, until an hour fits.
	maxSamples = 120
	firstStep  = time.Second
	lastStep   = 32 * time.Second
	// maxSeries is the number of operators that have a history. A mirror may have thousands.
	maxSeries = 256
)

// Observed holds the coordinator's measurements for a history sample. -1 means unknown.
type Observed struct {
	LagRows int64         // rows that are available and have not been read
	Lag     time.Duration // how long the oldest of them has waited
	Busy    float64       // utilization of the busiest lane
	Workers int
	Slowest *pb.SnapshotTimes // of the snapshots in the new manifest; nil: unknown
	Commit  time.Duration     // duration of the previous commit
}

// Record adds the difference between two consecutive manifests to the history of next. since is the
// end of the previous sample, or the start of the coordinator.
//
// The history is in the manifest so that it survives restarts, and exists for a stopped job,
// without a time series database or a further request. It is only for display.
func Record(next, before *pb.Manifest, o Observed, since, now time.Time) {
	h := next.History
	if h == nil {
		h = &pb.History{StepUs: firstStep.Microseconds()}
		next.History = h
	}
	s := sampleOf(next, before, o, since, now)
	if last := len(h.Samples) - 1; last >= 0 && s.ToUs-h.Samples[last].FromUs <= h.StepUs &&
		follows(h.Samples[last], s) {
		s.StateBytes = h.Samples[last].StateBytes // too expensive to recompute at every commit
		h.Samples[last] = merged(h.Samples[last], s)
		return
	}
	s.StateBytes = StateBytes(next)
	h.Samples = append(h.Samples, s)
	downsample(h)
}

// sampleOf returns the difference between two manifests, without the size of the state.
func sampleOf(next, before *pb.Manifest, o Observed, since, now time.Time) *pb.Sample {
	s := &pb.Sample{
		FromUs:   since.UnixMicro(),
		ToUs:     max(since.UnixMicro(), now.UnixMicro()),
		Commits:  1,
		Epoch:    next.Epoch,
		RowsIn:   RowsRead(next) - RowsRead(before),
		Dead:     next.Dead - before.Dead,
		Late:     next.Late - before.Late,
		LagRows:  o.LagRows,
		LagUs:    -1,
		DelayUs:  -1,
		Busy:     -1,
		Workers:  uint32(o.Workers),
		Slowest:  o.Slowest,
		CommitUs: o.Commit.Microseconds(),
	}
	// Unknown measurements must stay -1, which the unit conversions would not preserve.
	if o.Lag >= 0 {
		s.LagUs = o.Lag.Microseconds()
	}
	if o.Busy >= 0 {
		s.Busy = int32(1000 * o.Busy)
	}
	if watermark := SourceWatermark(next.Sources...); watermark != base.NoTime && watermark != base.EndOfTime {
		s.DelayUs = max(0, now.UnixMicro()-int64(watermark))
	}
	// Sinks emit nothing, so the job's output is measured at the inputs of its committed sinks.
	publishes := map[string]bool{}
	for _, d := range next.Described {
		if d.Publishes {
			publishes[d.Name] = true
		}
	}
	// The manifest's counters are cumulative, but a sample stores deltas.
	for i, c := range next.Operators {
		var was *pb.OperatorCounts
		if i < len(before.Operators) { // a checkpoint only appends operators
			was = before.Operators[i]
		}
		in, out := c.RowsIn-was.GetRowsIn(), c.RowsOut-was.GetRowsOut()
		if i < maxSeries {
			s.OperatorsIn, s.OperatorsOut = append(s.OperatorsIn, in), append(s.OperatorsOut, out)
		}
		if publishes[c.Name] {
			s.RowsOut += in
		}
	}
	return s
}

// downsample drops expired samples and halves the resolution if too many remain.
func downsample(h *pb.History) {
	oldest := h.Samples[len(h.Samples)-1].ToUs - historySpan.Microseconds()
	h.Samples = slices.DeleteFunc(h.Samples, func(s *pb.Sample) bool { return s.ToUs < oldest })
	if len(h.Samples) <= maxSamples {
		return
	}
	if h.StepUs >= lastStep.Microseconds() { // only after gaps, since an hour of this step fits
		h.Samples = slices.Delete(h.Samples, 0, len(h.Samples)-maxSamples)
		return
	}
	h.StepUs *= 2
	var out []*pb.Sample
	for _, s := range h.Samples {
		if last := len(out) - 1; last >= 0 && s.ToUs-out[last].FromUs <= h.StepUs && follows(out[last], s) {
			out[last] = merged(out[last], s)
		} else {
			out = append(out, s)
		}
	}
	h.Samples = out
}

// follows reports whether b continues a without a gap in which no coordinator ran.
func follows(a, b *pb.Sample) bool { return b.FromUs-a.ToUs < firstStep.Microseconds() }

// merged returns a sample that covers a and its successor b.
func merged(a, b *pb.Sample) *pb.Sample {
	s := proto.CloneOf(b)
	s.FromUs = a.FromUs
	s.Commits += a.Commits
	s.RowsIn += a.RowsIn
	s.RowsOut += a.RowsOut
	s.Dead += a.Dead
	s.Late += a.Late
	s.LagRows, s.LagUs, s.DelayUs = max(a.LagRows, b.LagRows), max(a.LagUs, b.LagUs), max(a.DelayUs, b.DelayUs)
	s.Busy, s.CommitUs = max(a.Busy, b.Busy), max(a.CommitUs, b.CommitUs)
	s.Slowest = SlowerSnapshot(a.Slowest, b.Slowest)
	addTo(s.OperatorsIn, a.OperatorsIn)
	addTo(s.OperatorsOut, a.OperatorsOut)
	return s
}

// addTo adds element-wise. The earlier sample may have fewer operators.
func addTo(sum, earlier []int64) {
	for i := range min(len(sum), len(earlier)) {
		sum[i] += earlier[i]
	}
}

func duration(c *pb.SnapshotTimes) int64 { return c.GetAlignUs() + c.GetEncodeUs() + c.GetUploadUs() }

// forgetOperators drops the per-operator series, whose indexes a plan change invalidates.
func forgetOperators(h *pb.History) {
	for _, s := range h.GetSamples() {
		s.OperatorsIn, s.OperatorsOut = nil, nil
	}
}

// SlowerSnapshot returns the snapshot that took longer. Either may be nil.
func SlowerSnapshot(a, b *pb.SnapshotTimes) *pb.SnapshotTimes {
	if a == nil || (b != nil && duration(b) > duration(a)) {
		return b
	}
	return a
}
