package checkpoint

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Distributed reports whether several groups run the job, and so shuffle through the bucket.
func Distributed(manifest *pb.Manifest) bool { return len(manifest.Groups) > 1 }

// FirstGroup returns the group that does job-wide work, such as publishing job-wide outputs.
func FirstGroup(manifest *pb.Manifest) uint32 { return manifest.Groups[0].Id }

// RunsStage reports whether a group may own the splits (stage 0) or the partitions of a stage.
func RunsStage(g *pb.Group, stage uint32) bool {
	return len(g.Stages) == 0 || slices.Contains(g.Stages, stage)
}

// InWaves reports whether the groups of a manifest, which may be nil, run only some stages each, as
// the tasks of an invocation do.
func InWaves(manifest *pb.Manifest) bool {
	return len(manifest.GetGroups()) > 0 && len(manifest.Groups[0].Stages) > 0
}

// GroupsIn returns the sorted ids of the groups that have lanes in a stage. They are fixed for a
// generation: stage 0 includes the groups without splits, because a discovery may give them some.
func GroupsIn(manifest *pb.Manifest, stage uint32) (ids []uint32) {
	for _, g := range manifest.Groups {
		if stage == 0 && RunsStage(g, 0) {
			ids = append(ids, g.Id)
		}
	}
	for _, p := range StageOf(manifest, stage).GetPartitions() {
		ids = append(ids, p.Group)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Readers returns the sorted ids of the groups that get the notices of a stage: all groups with
// lanes in a stage that it feeds. A sender is not its own reader, so callers skip it.
func (f Flow) Readers(manifest *pb.Manifest, stage uint32) (ids []uint32) {
	for to, feeds := range f {
		if slices.ContainsFunc(feeds, func(in Feed) bool { return in.Stage == stage }) {
			ids = append(ids, GroupsIn(manifest, to)...)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
