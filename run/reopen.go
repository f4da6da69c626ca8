package run

import (
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/planner/upgrade"
)

// hasMore reports whether the sources of a job that has read all its input have more by now, or may get
// more.
func (r *localRun) hasMore(old *pb.Manifest, now map[string]described) bool {
	for _, src := range r.sources(now) {
		was := checkpoint.SourceOf(old, src.Name)
		if was == nil || src.Live {
			return true
		}
		if _, added := upgrade.Splits(was, src); len(added) > 0 {
			return true
		}
	}
	return false
}

// reopened returns the manifest of a finished job in a form in which its input can go on.
func reopened(old *pb.Manifest) (*pb.Manifest, error) {
	was, err := committedPlan(old)
	if err != nil {
		return nil, err
	}
	latest := base.NoTime
	for _, n := range was.Nodes {
		if n.Source == nil {
			continue
		}
		for _, s := range checkpoint.SourceOf(old, n.Name).GetSplits() {
			if low := checkpoint.WatermarkOf(s); low != base.NoTime {
				latest = max(latest, low+base.Time(n.Source.MaxDelay.Microseconds()))
			}
		}
	}
	return checkpoint.Reopened(old, latest), nil
}
