package compaction

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Current reports whether a manifest still names all inputs of a task, with the same clips. If it does
// not, for example because a period has expired, the result could not be folded, and the
// inputs need not be read.
func Current(manifest *pb.Manifest, t *pb.CompactionTask) bool {
	k := t.Compaction
	for _, p := range checkpoint.StageOf(manifest, k.Stage).GetPartitions() {
		if p.Lo != k.Lo || p.Hi != k.Hi {
			continue
		}
		return !slices.ContainsFunc(k.Inputs, func(in *pb.Reference) bool {
			return !slices.ContainsFunc(p.Refs, func(r *pb.Reference) bool {
				return manifest.Objects[r.Object].Key == t.Objects[in.Object].Key && r.Offset == in.Offset &&
					r.Length == in.Length && r.Table == in.Table &&
					r.PeriodLo == in.PeriodLo && r.PeriodHi == in.PeriodHi && r.Lo == in.Lo && r.Hi == in.Hi
			})
		})
	}
	return false
}

// Obsolete returns the report entry for a task that was skipped because it is not current. It has
// no term, so it changes nothing. The coordinator learns from it that no result will follow.
func Obsolete(t *pb.CompactionTask) *Result {
	k := t.Compaction
	return &Result{Task: &pb.Compaction{
		Snapshot: k.Snapshot,
		Stage:    k.Stage,
		Lo:       k.Lo,
		Hi:       k.Hi,
		Inputs:   proto.Clone(k).(*pb.Compaction).Inputs,
	}, Inputs: t.Objects}
}

// Failed returns the report entry for a task that has failed. Like that of an obsolete one, it changes nothing.
func Failed(t *pb.CompactionTask) *Result {
	d := Obsolete(t)
	d.Task.Failed = true
	return d
}
