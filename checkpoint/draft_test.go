package checkpoint

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// withIdleStage returns sampleManifest with a second stage, which has a segment in the given object, and
// a report that leaves this stage alone.
func withIdleStage(object uint32) (*pb.Manifest, *pb.Report) {
	manifest, r := sampleManifest(), sampleReport()
	ref := &pb.Reference{Table: "idle", Object: object, Length: 5, Hi: HashSpace}
	manifest.Stages = append(manifest.Stages, &pb.Stage{Id: 2, Partitions: []*pb.Partition{
		{Hi: HashSpace, Refs: []*pb.Reference{ref}},
	}})
	manifest.Operators = append(manifest.Operators, &pb.OperatorCounts{Name: "idle", RowsIn: 1})
	r.Partitions = append(r.Partitions, &pb.ReportPartition{Stage: 2, Hi: HashSpace})
	return manifest, r
}

func TestDraftSharesWhatACheckpointLeavesAlone(t *testing.T) {
	committed, r := withIdleStage(0)
	next := Draft(committed)
	mustApply(t, next, r)
	if next.Stages[1] != committed.Stages[1] || next.Stages[0].Partitions[1] != committed.Stages[0].Partitions[1] {
		t.Error("a partition without changes was copied")
	}
	if next.Operators[1] != committed.Operators[1] || next.Objects[0] != committed.Objects[0] {
		t.Error("an idle operator or an object was copied")
	}
}

// Each edit must have the same result on a draft as on a deep copy, and leave the committed manifest alone.
func TestDraftIsAsGoodAsACopy(t *testing.T) {
	for name, edit := range map[string]func(next, committed *pb.Manifest, r *pb.Report){
		"checkpoint": func(next, _ *pb.Manifest, r *pb.Report) { mustApply(t, next, r) },
		"expiry": func(next, _ *pb.Manifest, r *pb.Report) {
			r.Partitions[0].Refs = nil
			r.Partitions[0].Expired = []*pb.Expiry{{Table: "w", BeforeUs: 100}}
			mustApply(t, next, r)
		},
		"publication": func(next, _ *pb.Manifest, r *pb.Report) {
			r.Published = []*pb.OutputKey{{Sink: "out", Range: "r1", Number: 2, Accepted: true}}
			mustApply(t, next, r)
		},
		"renumbering": func(next, _ *pb.Manifest, _ *pb.Report) {
			next.Stages = next.Stages[1:]
			dropUnreferenced(next)
		},
		"move": func(next, _ *pb.Manifest, _ *pb.Report) {
			MoveInline(next, NewPaths("job").Pack(2, 5, "moved"), IsInline)
		},
		"history": func(next, committed *pb.Manifest, _ *pb.Report) {
			Record(next, committed, Observed{}, time.UnixMicro(2), time.UnixMicro(3))
		},
		"rescale": func(next, _ *pb.Manifest, _ *pb.Report) {
			UnshareStages(next)
			Fit(next, 8)
		},
	} {
		sample := func() (*pb.Manifest, *pb.Report) {
			manifest, r := withIdleStage(2)
			manifest.Objects[2].Inline = make([]byte, manifest.Objects[2].Size)
			manifest.History = &pb.History{StepUs: 100, Samples: []*pb.Sample{{FromUs: 1, ToUs: 2}}}
			manifest.Operators = append(manifest.Operators, &pb.OperatorCounts{Name: "out"},
				&pb.OperatorCounts{Name: "failing", Failures: &pb.FailingRows{Changes: []*pb.FailureCause{{Rows: 1}}}})
			return manifest, r
		}
		before, r := sample()
		want := proto.CloneOf(before)
		want.Nonce = ""
		edit(want, before, r)

		committed, r := sample()
		got := Draft(committed)
		edit(got, committed, r)
		if d := cmp.Diff(want, got, protocmp.Transform()); d != "" {
			t.Errorf("%s: the draft differs from the copy: %s", name, d)
		}
		if d := cmp.Diff(before, committed, protocmp.Transform()); d != "" {
			t.Errorf("%s: the committed manifest has changed: %s", name, d)
		}
	}
}

func TestCopiesHaveAllFields(t *testing.T) {
	for message, copied := range map[proto.Message]int{&pb.Stage{}: 4, &pb.Partition{}: 7, &pb.Reference{}: 16} {
		if d := message.ProtoReflect().Descriptor(); d.Fields().Len() != copied {
			t.Errorf("%s has %d fields, but the function that copies it knows %d", d.Name(), d.Fields().Len(), copied)
		}
	}
}
