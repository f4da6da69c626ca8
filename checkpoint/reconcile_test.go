package checkpoint

import (
	"testing"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

func TestReconcileInsideTransaction(t *testing.T) {
	for _, truncate := range []bool{false, true} {
		manifest := &pb.Manifest{
			Epoch:   3,
			Groups:  []*pb.Group{{}},
			Objects: []*pb.Object{{Key: "state"}, {Key: "rows"}},
			Tables:  []*pb.Table{{Name: "out", Kind: ResultKind}},
			Stages:  []*pb.Stage{{Partitions: []*pb.Partition{{Refs: []*pb.Reference{{Table: "out"}}}}}},
			Outputs: []*pb.Output{
				{Sink: "out", Range: JobRange, Number: 3, JobWide: true, Sections: []*pb.Section{{Object: 1}}},
			},
		}
		Reconcile(manifest, "out", nil, truncate)
		if now := Publishable(manifest, 0, nil, func(*pb.Output) bool { return false }); len(now) > 0 {
			t.Fatalf("truncate=%t: a part of the transaction is publishable: %v", truncate, now)
		}
		if o := manifest.Outputs; len(o) != 1 || len(o[0].Result) != 1 || (len(o[0].Sections) == 0) != truncate {
			t.Errorf("truncate=%t: outputs %v, want one with the result and any pending deletes", truncate, o)
		}
	}
}
