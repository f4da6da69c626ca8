package checkpoint

import (
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

func TestFreshManifest(t *testing.T) {
	start := Start{Job: "job", Run: "run2", Plan: []byte("{}"), Fingerprint: "fp2", Now: time.UnixMicro(77),
		Sources: []*pb.Source{{Name: "src", Splits: []*pb.Split{{Id: "a"}}}},
		Stages:  []*pb.Stage{{Id: 1, Partitions: EvenPartitions(3)}}}
	first := FreshManifest(nil, start)
	if err := Validate(first); err != nil {
		t.Fatal(err)
	}
	if first.Term != 1 || first.Epoch != 0 || first.Floor != 1 || first.Generation != 1 ||
		first.StartedUs != 77 || len(first.OldRuns) != 0 {
		t.Errorf("first manifest %v", first)
	}
	old := sampleManifest()
	old.OldRuns = []string{"run0"}
	start.Sources = []*pb.Source{{Name: "src", Splits: []*pb.Split{{Id: "a"}}}}
	again := FreshManifest(old, start)
	if err := Validate(again); err != nil {
		t.Fatal(err)
	}
	switch {
	case again.Term != old.Term+1:
		t.Errorf("term %d", again.Term)
	case again.Epoch != old.Epoch || again.Floor != old.Floor:
		t.Errorf("checkpoint numbers restart: epoch %d, floor %d", again.Epoch, again.Floor)
	case again.Generation <= old.Generation:
		t.Errorf("generation %d", again.Generation)
	case !slices.Equal(again.OldRuns, []string{"run0", "run1"}):
		t.Errorf("old runs %q", again.OldRuns)
	case len(again.Objects)+len(again.Outputs)+len(again.DeadSections) > 0 || RowsRead(again) != 0:
		t.Error("state is left")
	}
}

func TestTakeOverVoidsEarlierReports(t *testing.T) {
	old := sampleManifest()
	manifest := TakeOver(old)
	if manifest.Term != old.Term+1 || manifest.Epoch != old.Epoch || manifest.Nonce != "" || old.Nonce == "" {
		t.Errorf("term %d, epoch %d, nonce %q", manifest.Term, manifest.Epoch, manifest.Nonce)
	}
	if manifest.Generation != old.Generation+1 {
		t.Errorf("generation %d after %d", manifest.Generation, old.Generation)
	}
	if out := Apply(manifest, sampleReport()); out.Reason != WrongTerm {
		t.Errorf("a report of the term before: %v", out)
	}
}

func TestFloor(t *testing.T) {
	manifest := sampleManifest() // epoch 4, floor 3
	for _, c := range []struct {
		next uint64
		open []uint64
		want uint64
	}{
		{5, nil, 5},
		{9, nil, 9},
		{9, []uint64{4, 7}, 4}, // held back by a compaction
		{9, []uint64{1}, 3},    // never decreases
		{2, nil, 3},
	} {
		if got := Floor(manifest, c.next, c.open...); got != c.want {
			t.Errorf("next %d, open %d: floor %d, want %d", c.next, c.open, got, c.want)
		}
	}
}

func TestFinish(t *testing.T) {
	now := time.UnixMicro(99)
	done := func() *pb.Manifest { return &pb.Manifest{Ended: true} }
	if r := done(); !Finish(r, now) || r.FinishedUs != 99 || !Finish(r, time.UnixMicro(100)) || r.FinishedUs != 99 {
		t.Errorf("finished at %d", r.FinishedUs)
	}
	for name, spoil := range map[string]func(*pb.Manifest){
		"input":        func(r *pb.Manifest) { r.Ended = false },
		"output":       func(r *pb.Manifest) { r.Outputs = []*pb.Output{{}} },
		"dead letters": func(r *pb.Manifest) { r.DeadSections = []*pb.DeadSection{{}} },
		"old run":      func(r *pb.Manifest) { r.OldRuns = []string{"x"} },
	} {
		r := done()
		spoil(r)
		if Finish(r, now) || r.FinishedUs != 0 {
			t.Errorf("finished with %s left", name)
		}
	}
}

func TestPartitionsCoverTheSpace(t *testing.T) {
	for _, n := range []int{1, 2, 3, 7, 1000} {
		r := sampleManifest()
		r.Stages = []*pb.Stage{{Partitions: EvenPartitions(n)}}
		if err := Validate(r); err != nil || len(r.Stages[0].Partitions) != n {
			t.Errorf("%d: %v", n, err)
		}
	}
}
