package checkpoint

import (
	"fmt"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// importingManifest has six stages of two partitions. Stage 3 imports 1 and 2, and stage 5 imports 2.
func importingManifest() *pb.Manifest {
	manifest := &pb.Manifest{Groups: []*pb.Group{{Id: 0}}, Objects: []*pb.Object{{Key: "committed"}}}
	for id := range uint32(6) {
		manifest.Stages = append(manifest.Stages, NewStage(id+1, 2, 2))
	}
	manifest.Stages[2].Imports, manifest.Stages[4].Imports = []uint32{1, 2}, []uint32{2}
	return manifest
}

func TestColocated(t *testing.T) {
	describe := func(manifest *pb.Manifest) string {
		var sets [][]uint32
		for _, set := range Colocated(manifest) {
			var ids []uint32
			for _, st := range set {
				ids = append(ids, st.Id)
			}
			sets = append(sets, ids)
		}
		return fmt.Sprint(sets)
	}
	manifest := importingManifest()
	if got, want := describe(manifest), "[[1 2 3 5] [4] [6]]"; got != want {
		t.Errorf("the sets are %s, want %s", got, want)
	}
	manifest.Groups[0].Stages = []uint32{0}
	if got, want := describe(manifest), "[[1] [2] [3] [4] [5] [6]]"; got != want {
		t.Errorf("in waves, the sets are %s, want %s", got, want)
	}
}

func TestATaskGetsTheSegmentsThatItImports(t *testing.T) {
	manifest := importingManifest()
	manifest.Groups = []*pb.Group{{Id: 0, Stages: []uint32{1, 2}}, {Id: 1, Stages: []uint32{5}}}
	report := &pb.Report{Objects: []*pb.Object{{Key: "new"}}}
	for _, st := range manifest.Stages[:2] {
		for _, p := range st.Partitions {
			p.Refs = []*pb.Reference{{Table: "t", Lo: p.Lo, Hi: p.Hi}}
			report.Partitions = append(report.Partitions, &pb.ReportPartition{Stage: st.Id, Lo: p.Lo, Hi: p.Hi, Refs: p.Refs})
		}
	}
	manifest.Stages[4].Partitions[1].Group = 1
	projected := Project(manifest, 1)
	AddUncommitted(projected, 1, report)
	var got []string
	for st, p := range Partitions(projected) {
		for _, r := range p.Refs {
			got = append(got, fmt.Sprint(st.Id, " ", p.Lo > 0, " ", r.Table == "t", " ", projected.Objects[r.Object].Key))
		}
	}
	if want := "[2 true true committed 2 true false new]"; fmt.Sprint(got) != want {
		t.Errorf("the task has the references %v, want %s", got, want)
	}
}
