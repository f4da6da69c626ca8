package startup

import (
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/edit"
	"github.com/sabot-stream/sabot/internal/plan"
)

// hasMore reports whether a job that has reached the end of its input has new splits, a live
// source or dead letters to replay.
func (b basis) hasMore(old *pb.Manifest) bool {
	for _, src := range b.input.entries(b.intent) {
		was := checkpoint.SourceOf(old, src.Name)
		if was == nil || src.Live {
			return true
		}
		if _, added := edit.Splits(was, src); len(added) > 0 {
			return true
		}
	}
	return b.replays
}

// reopened returns a finished job's manifest, prepared to accept more input. was is its plan.
func reopened(old *pb.Manifest, was *plan.Plan) *pb.Manifest {
	// Recover the highest event time by adding the allowed delay back to each split's watermark.
	latest := base.NoTime
	for _, n := range was.Nodes {
		if n.Source == nil {
			continue
		}
		for _, s := range checkpoint.SourceOf(old, n.Name).GetSplits() {
			if watermark := checkpoint.WatermarkOf(s); watermark != base.NoTime {
				latest = max(latest, watermark+base.Time(was.WatermarksOf(n).MaxDelay.Microseconds()))
			}
		}
	}
	return checkpoint.Reopened(old, latest)
}
