package checkpoint

import (
	"maps"
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// Feed identifies the origin of a stage's input: a keyed stage or, if Stage is 0, some sources.
type Feed struct {
	Stage   uint32
	Inputs  []uint32  // the inputs of Stage from which the rows derive; empty: all
	Delay   base.Time // by which operators of Stage hold the watermark back
	Sources []string
	// Backfills names the operators of Stage that hold the watermark back until they have replayed all rows.
	Backfills []string
}

// Watermark returns the feed's committed watermark.
func (f Feed) Watermark(manifest *pb.Manifest) base.Time {
	if slices.ContainsFunc(f.Backfills, func(name string) bool { return BackfillOf(manifest, name) != nil }) {
		return base.NoTime
	}
	if f.Stage != 0 {
		return StageWatermark(StageOf(manifest, f.Stage), f.Inputs...).Delayed(f.Delay)
	}
	sources := make([]*pb.Source, len(f.Sources))
	for i, name := range f.Sources {
		sources[i] = SourceOf(manifest, name)
	}
	return SourceWatermark(sources...)
}

// Flow is the stage graph of a job. It maps the id of each keyed stage to its inputs.
type Flow map[uint32][]Feed

// Waves groups the stages by the length of their longest path from stage 0. A stage is fed only by
// earlier waves, so the stages of one wave are independent. Each wave is in ascending order.
func (f Flow) Waves() [][]uint32 {
	waves, waveOf := [][]uint32{{0}}, map[uint32]int{}
	for _, stage := range slices.Sorted(maps.Keys(f)) { // stages are numbered in topological order
		for _, in := range f[stage] {
			waveOf[stage] = max(waveOf[stage], waveOf[in.Stage]+1)
		}
		if waveOf[stage] == len(waves) {
			waves = append(waves, nil)
		}
		waves[waveOf[stage]] = append(waves[waveOf[stage]], stage)
	}
	return waves
}

// Settled reports whether every input of every stage has reached the watermark of its feed. Inside
// a source transaction, lookups hold watermarks back, and no checkpoint can change that without input.
func (f Flow) Settled(manifest *pb.Manifest) bool {
	if manifest.Transaction != nil {
		return true
	}
	for _, st := range manifest.Stages {
		for i, in := range f[st.Id] {
			if StageWatermark(st, uint32(i)) < in.Watermark(manifest) {
				return false
			}
		}
	}
	return true
}
