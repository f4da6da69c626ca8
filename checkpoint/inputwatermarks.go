package checkpoint

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// inputWatermarked is a partition of a manifest or of a report.
type inputWatermarked interface {
	watermarked
	GetInputWatermarksUs() []int64
}

// InputWatermark returns the lowest watermark of the given inputs of a partition, which is the
// watermark of an operator that reads these inputs. Without arguments, it covers all inputs.
func InputWatermark(p inputWatermarked, inputs ...uint32) base.Time {
	stored := p.GetInputWatermarksUs()
	if len(inputs) == 0 || int(slices.Max(inputs)) >= len(stored) {
		return WatermarkOf(p)
	}
	watermark := base.EndOfTime
	for _, i := range inputs {
		watermark = min(watermark, base.Time(stored[i]))
	}
	return watermark
}

// InputWatermarks returns the watermark of each input of a partition whose stage has n inputs.
func InputWatermarks(p *pb.Partition, n int) []base.Time {
	all := make([]base.Time, n)
	for i := range all {
		all[i] = InputWatermark(p, uint32(i))
	}
	return all
}

// StoredInputWatermarks encodes per-input watermarks for a partition, as nil if all are equal.
func StoredInputWatermarks(inputs []base.Time) (us []int64) {
	if len(inputs) == 0 || slices.Min(inputs) == slices.Max(inputs) {
		return nil
	}
	for _, w := range inputs {
		us = append(us, int64(w))
	}
	return us
}

// SetInputWatermarks sets the watermarks of a partition. There must be at least one input.
func SetInputWatermarks(p *pb.Partition, inputs []base.Time) {
	p.WatermarkUs, p.HasWatermark = StoredWatermark(slices.Min(inputs))
	p.InputWatermarksUs = StoredInputWatermarks(inputs)
}

// SameWatermarks reports whether two partitions of a stage agree on the watermark of every input.
func SameWatermarks(a, b *pb.Partition) bool {
	return WatermarkOf(a) == WatermarkOf(b) && slices.Equal(a.InputWatermarksUs, b.InputWatermarksUs)
}

// watermarkFalls reports whether a report would lower the watermark of any input of a partition.
func watermarkFalls(old *pb.Partition, now *pb.ReportPartition) bool {
	for i := range uint32(len(old.InputWatermarksUs)) {
		if InputWatermark(now, i) < InputWatermark(old, i) {
			return true
		}
	}
	return WatermarkOf(now) < WatermarkOf(old)
}
