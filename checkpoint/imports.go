package checkpoint

import (
	"slices"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// A stage may read tables of earlier stages, its pb.Stage.Imports. Its lanes need the rows that these stages have
// not committed yet. Either one group owns the same partitions of all these stages, or else the stages run in waves,
// and each wave reads the segments that the earlier waves have just written.

// Colocated returns the sets of stages whose partitions must have the same owners, unless the job runs in waves. Each
// stage of the manifest is in exactly one set. The sets and their stages are in ascending order.
func Colocated(manifest *pb.Manifest) (sets [][]*pb.Stage) {
	parents := map[uint32]uint32{} // a union-find structure, whose roots are the lowest ids
	root := func(id uint32) uint32 {
		for parents[id] != 0 {
			id = parents[id]
		}
		return id
	}
	for _, st := range manifest.Stages {
		for _, imported := range st.Imports {
			if a, b := root(st.Id), root(imported); a != b && !InWaves(manifest) {
				parents[max(a, b)] = min(a, b)
			}
		}
	}
	indexOf := map[uint32]int{} // by root
	for _, st := range manifest.Stages {
		if root(st.Id) == st.Id {
			indexOf[st.Id], sets = len(sets), append(sets, nil)
		}
		i := indexOf[root(st.Id)]
		sets[i] = append(sets[i], st)
	}
	return sets
}

// importsPartition reports whether a group reads the tables of a partition that belongs to another group.
func importsPartition(manifest *pb.Manifest, group, stage uint32, p *pb.Partition) bool {
	for _, st := range manifest.Stages {
		if !slices.Contains(st.Imports, stage) {
			continue
		}
		for _, own := range st.Partitions {
			if own.Group == group && own.Lo < p.Hi && p.Lo < own.Hi {
				return true
			}
		}
	}
	return false
}

// UncommittedTable returns the name under which AddUncommitted lists the new segments of a table.
func UncommittedTable(table string) string { return table + "\x00uncommitted" }

// AddUncommitted adds the segments of a report to the manifest of a task, if the task's group imports them. The
// report comes from a task of an earlier wave, for the checkpoint that follows the manifest. The result must not be
// committed.
func AddUncommitted(manifest *pb.Manifest, group uint32, r *pb.Report) {
	objects := newObjectIndex(manifest)
	for _, reported := range r.Partitions {
		for _, p := range StageOf(manifest, reported.Stage).GetPartitions() {
			if p.Lo != reported.Lo || !importsPartition(manifest, group, reported.Stage, p) {
				continue
			}
			for _, ref := range reported.Refs {
				ref = CopyReference(ref)
				ref.Table, ref.Object = UncommittedTable(ref.Table), objects.intern(r.Objects[ref.Object])
				p.Refs = append(p.Refs, ref)
			}
		}
	}
}
