package checkpoint

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/objstore"
)

// submittedReport returns the ledger of sampleManifest's group after it has filed sampleReport, and that
// manifest.
func submittedReport() (*Ledger, *pb.Manifest, *pb.Report) {
	manifest, r := sampleManifest(), sampleReport()
	l := NewLedger(manifest, 0)
	l.Request(&pb.Snapshot{Term: manifest.Term, Generation: 5, Snapshot: 5})
	head := l.Begin(5, "c5")
	r.Term, r.Generation, r.Run, r.Base, r.BaseId = head.Term, head.Generation, head.Run, head.Base, head.BaseId
	r.Outputs = append(r.Outputs, &pb.ReportOutput{
		Key:    &pb.OutputKey{Sink: "out", Range: "s000", Number: 5},
		Schema: []byte("s"),
	})
	l.Submit(r, map[string]objstore.Pieces{r.Objects[0].Key: {make([]byte, 40)}})
	return l, manifest, r
}

func counter() func() string {
	n := 0
	return func() string { n++; return fmt.Sprintf("y%d", n) }
}

func TestLedgerFilesUncommittedSnapshotAgain(t *testing.T) {
	l, manifest, was := submittedReport()
	before := proto.Clone(was)
	manifest = TakeOver(manifest) // the snapshot was committed, but the answer was lost with the coordinator
	if !CanResume(manifest, l.Claim(7)) || !l.Resume(manifest, 7) {
		t.Fatalf("the group cannot continue: %v", l.Claim(7))
	}
	if !l.NeedsResubmit() {
		t.Error("the uncommitted snapshot is not resubmitted")
	}
	term, generation := l.Fence()
	take, again := l.Request(&pb.Snapshot{Term: term, Generation: generation, Snapshot: 9})
	if !take || !again {
		t.Fatalf("snapshot 9: taken %v, of the snapshot before %v", take, again)
	}
	f := l.Resubmit(9, "c9", counter())
	l.Submit(f.Report, f.Bodies)
	if out := Apply(manifest, f.Report); out.Reason != Applied {
		t.Fatalf("the snapshot that was resubmitted is refused: %v", out)
	}
	if !proto.Equal(was, before) {
		t.Error("the original report was modified")
	}
	if keys := f.Keys(); len(keys) != 1 || f.Bodies[keys[0]].Len() != 40 {
		t.Errorf("objects %v", keys)
	}
	l.Committed(manifest)
	if next := l.Begin(10, "c10"); next.Base != 9 || next.BaseId != "c9" || l.NeedsResubmit() {
		t.Errorf(
			"the next snapshot builds on %d %q, want 9; a snapshot waits to be resubmitted: %v",
			next.Base, next.BaseId, l.NeedsResubmit())
	}
	if manifest.DeadSections[len(manifest.DeadSections)-1].Snapshot != 9 {
		t.Errorf("dead letters %v", manifest.DeadSections)
	}
	if o := manifest.Outputs; o[0].Number != 3 || o[len(o)-1].Number != 9 {
		t.Errorf("outputs %v, want the older one to keep its number and the new one to have that of its snapshot", o)
	}
}

// The coordinator may change again before the uncommitted snapshot has been resubmitted or applied.
func TestLedgerSurvivesSeveralCoordinators(t *testing.T) {
	l, manifest, _ := submittedReport()
	for range 3 {
		if manifest = TakeOver(manifest); !l.Resume(manifest, 0) || !l.NeedsResubmit() {
			t.Fatal("the group cannot continue with its snapshot")
		}
	}
	f := l.Resubmit(9, "c9", counter())
	l.Submit(f.Report, f.Bodies)
	if manifest = TakeOver(manifest); !l.Resume(manifest, 0) || !l.NeedsResubmit() {
		t.Fatal("the group cannot continue after it has filed its snapshot again")
	}
	f = l.Resubmit(11, "c11", counter())
	if out := Apply(manifest, f.Report); out.Reason != Applied {
		t.Fatalf("not applied: %v", out)
	}
}

func TestLedgerDropsCommittedSnapshot(t *testing.T) {
	l, manifest, r := submittedReport()
	if out := Apply(manifest, r); out.Reason != Applied {
		t.Fatal(out)
	}
	manifest = TakeOver(manifest) // the answer was lost with the coordinator
	if !l.Resume(manifest, 0) || l.NeedsResubmit() {
		t.Errorf("a committed snapshot would be resubmitted: %v", l.NeedsResubmit())
	}
	if next := l.Begin(10, "c10"); next.Base != 5 || next.BaseId != "c5" || next.Term != manifest.Term {
		t.Errorf("the next snapshot: %v", next)
	}
}

func TestCanResumeRefuses(t *testing.T) {
	for name, spoil := range map[string]func(*pb.Manifest, *pb.Claim){
		"another run":                           func(_ *pb.Manifest, c *pb.Claim) { c.Run = "run0" },
		"an unknown group":                      func(_ *pb.Manifest, c *pb.Claim) { c.Group = 3 },
		"an earlier generation":                 func(_ *pb.Manifest, c *pb.Claim) { c.Generation-- },
		"a group that was restarted since":      func(o *pb.Manifest, _ *pb.Claim) { BumpGeneration(o, 0) },
		"another snapshot is committed":         func(o *pb.Manifest, _ *pb.Claim) { o.Groups[0].SnapshotId = "other" },
		"a snapshot that was too large to keep": func(_ *pb.Manifest, c *pb.Claim) { c.CanResubmit = false },
		"an unknown snapshot is committed": func(o *pb.Manifest, _ *pb.Claim) {
			o.Groups[0].Snapshot, o.Groups[0].SnapshotId = 6, "c6"
		},
	} {
		t.Run(name, func(t *testing.T) {
			l, manifest, _ := submittedReport()
			manifest = TakeOver(manifest)
			c := l.Claim(0)
			if !CanResume(manifest, c) {
				t.Fatal("the unmodified claim is refused")
			}
			if spoil(manifest, c); CanResume(manifest, c) {
				t.Error("the group could continue")
			}
		})
	}
}

func TestLedgerIgnoresRequestsOfOtherFences(t *testing.T) {
	manifest := sampleManifest()
	l := NewLedger(manifest, 0)
	for _, c := range []struct {
		snapshot *pb.Snapshot
		take     bool
	}{{&pb.Snapshot{Term: manifest.Term, Generation: 5, Snapshot: 5}, true}, {&pb.Snapshot{Term: manifest.Term, Generation: 5, Snapshot: 5}, false},
		{&pb.Snapshot{Term: manifest.Term - 1, Generation: 5, Snapshot: 6}, false},
		{&pb.Snapshot{Term: manifest.Term, Generation: 4, Snapshot: 6}, false},
		{&pb.Snapshot{Term: manifest.Term, Generation: 5, Snapshot: 7}, true}} {
		if take, again := l.Request(c.snapshot); take != c.take || again {
			t.Errorf("%v: taken %v, of the snapshot before %v", c.snapshot, take, again)
		}
	}
}
