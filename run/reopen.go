package run

import (
	"context"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/deadletter"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/planner/upgrade"
)

// hasMore reports whether a job that has reached the end of its input has new splits, a live
// source or dead letters to replay.
func (r *jobProcess) hasMore(old *pb.Manifest, now map[string]sourceInfo) bool {
	for _, src := range r.sources(now) {
		was := checkpoint.SourceOf(old, src.Name)
		if was == nil || src.Live {
			return true
		}
		if _, added := upgrade.Splits(was, src); len(added) > 0 {
			return true
		}
	}
	return r.replays
}

// findReplay records whether a replay was requested for a job that has reached the end of its input.
func (r *jobProcess) findReplay(ctx context.Context, old *pb.Manifest) error {
	r.replays = false
	hasEnded := old != nil && (old.FinishedUs != 0 || checkpoint.Closing(old))
	if !hasEnded || r.opt.Fresh || r.opt.Drain {
		return nil
	}
	request, err := deadletter.Store{Bucket: r.bucket, Manifest: old}.Request(ctx, old.Replay.GetRequest())
	r.replays = request != nil && r.opt.role == roleStandalone
	return err
}

// reopened returns a finished job's manifest, prepared to accept more input.
func reopened(old *pb.Manifest) (*pb.Manifest, error) {
	was, err := committedPlan(old)
	if err != nil {
		return nil, err
	}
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
	return checkpoint.Reopened(old, latest), nil
}
