package coord

import (
	"fmt"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// Garbage of one group must be deleted even if another group never has anything new.
func TestMachineDeletesWhileAGroupIsSilent(t *testing.T) {
	r := takenOver(t)
	r.come("w0", claimOf(0, 7, 3, "c3"))
	if !r.come("silent", claimOf(1, 2, 4, "c4")) {
		t.Fatal("the claims of the groups are refused")
	}
	const snapshots = 50
	var deleted int
	var open []*pb.Snapshot
	act := func() {
		for {
			x := r.m.Ready()
			deleted += len(x.Garbage)
			for _, msg := range x.Messages {
				if c := msg.Body.GetSnapshot(); c != nil && msg.To == "w0" {
					open = append(open, c)
				}
			}
			if x.Commit == nil {
				return
			}
			r.m.CommitDone(r.now)
		}
	}
	var published []*pb.OutputKey
	for i := range snapshots {
		r.now = r.now.Add(2 * time.Second)
		generation := r.m.group(0).Generation
		r.m.Step(
			"w0",
			&pb.FromWorker{Message: &pb.FromWorker_Progress{Progress: &pb.Progress{Generation: generation,
				Rows: int64(i + 1)}}},
			r.now)
		act()
		if len(open) != i+1 {
			t.Fatalf("%d snapshots were requested, want %d", len(open), i+1)
		}
		x := r.fit(open[i].Snapshot, int64(i+1))
		x.Objects = []*pb.Object{{Key: checkpoint.NewPaths("job").Pack(x.Term, x.Snapshot, fmt.Sprint("x", i)), Size: 10}}
		key := &pb.OutputKey{Sink: "s", Range: "s000", Number: x.Snapshot}
		x.Outputs = []*pb.ReportOutput{{
			Key:      key,
			Schema:   []byte("x"),
			Close:    true,
			Sections: []*pb.Section{{Length: 10, Rows: 1}},
		}}
		x.Published, published = published, []*pb.OutputKey{key}
		r.m.Step("w0", &pb.FromWorker{Message: &pb.FromWorker_Report{Report: x}}, r.now)
		act()
	}
	if deleted < snapshots-2 {
		t.Errorf("%d objects are deleted after %d snapshots, and %d kept", deleted, snapshots, len(r.m.garbage))
	}
}
