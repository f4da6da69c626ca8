package compaction

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Current reports whether a task has not timed out, and a manifest still contains all its inputs.
// If not, the result would be rejected, so the task can be skipped.
func Current(manifest *pb.Manifest, t *pb.CompactionTask) bool {
	k := t.Compaction
	if k.Snapshot < manifest.Floor {
		return false
	}
	for st, p := range checkpoint.StatePartitions(manifest) {
		// The readers of all splits share one range, so a later partition may still match.
		if st.Id == k.Stage && p.Lo == k.Lo && p.Hi == k.Hi && hasInputs(manifest, p, t) {
			return true
		}
	}
	return false
}

func hasInputs(manifest *pb.Manifest, p *pb.Partition, t *pb.CompactionTask) bool {
	for _, in := range t.Compaction.Inputs {
		isInput := func(r *pb.Reference) bool { return checkpoint.HasInput(r, manifest.Objects, in, t.Objects) }
		if !slices.ContainsFunc(p.Refs, isInput) {
			return false
		}
	}
	return true
}

// Obsolete returns the result of a skipped task. It has no term, so it only completes the task.
func Obsolete(t *pb.CompactionTask) *Result {
	k := t.Compaction
	return &Result{Task: &pb.Compaction{
		Snapshot: k.Snapshot,
		Stage:    k.Stage,
		Lo:       k.Lo,
		Hi:       k.Hi,
		Inputs:   proto.CloneOf(k).Inputs,
	}, Inputs: t.Objects}
}

// Failed is like Obsolete, but also makes the coordinator back off.
func Failed(t *pb.CompactionTask) *Result {
	d := Obsolete(t)
	d.Task.Failed = true
	return d
}
