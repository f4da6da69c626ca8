package coord

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// takenOver returns a machine after a takeover of a job with two groups, which own splits a and b
// and have last committed snapshots 3 and 4.
func takenOver(t *testing.T) *rig {
	now := time.Unix(1000, 0)
	manifest := checkpoint.FreshManifest(nil, checkpoint.Start{Job: "job", Run: "run", Now: now, Fingerprint: "fp",
		Sources: []*pb.Source{{Name: "src", Splits: []*pb.Split{{Id: "a"}, {Id: "b", Group: 1}}}}})
	manifest.Epoch = 4
	manifest.Groups = []*pb.Group{
		{Id: 0, Generation: 7, Previous: -1, Snapshot: 3, SnapshotId: "c3"},
		{Id: 1, Generation: 2, Previous: -1, Snapshot: 4, SnapshotId: "c4"},
	}
	m := NewMachine(checkpoint.TakeOver(manifest), Settings{
		Interval:        time.Second,
		SnapshotTimeout: time.Minute,
		Settle:          time.Second,
	}, now)
	return &rig{t: t, m: m, now: now}
}

func (r *rig) come(id WorkerID, c *pb.Claim) (resumes bool) {
	r.m.Step(
		id,
		&pb.FromWorker{Message: &pb.FromWorker_Register{Register: &pb.Register{Worker: string(id), Fingerprint: "fp",
			Claim: c}}},
		r.now)
	for _, msg := range r.m.Ready().Messages {
		resumes = resumes || msg.To == id && msg.Body.GetAssignment() != nil && msg.Body.GetAssignment().Resume
	}
	return resumes
}

func claimOf(group uint32, generation, snapshot uint64, id string) *pb.Claim {
	return &pb.Claim{Run: "run", Group: group, Generation: generation, Snapshot: snapshot, SnapshotId: id, Requested: snapshot}
}

func TestMachineAcceptsClaims(t *testing.T) {
	r := takenOver(t)
	if r.come("x", claimOf(0, 6, 3, "c3")) {
		t.Error("a claim with an earlier generation is accepted")
	}
	if !r.come("w0", claimOf(0, 7, 3, "c3")) {
		t.Error("the claim of the group's last worker is refused")
	}
	if r.come("w0again", claimOf(0, 7, 3, "c3")) {
		t.Error("a second claim to one group is accepted")
	}
	frozen := &pb.Claim{
		Run:         "run",
		Group:       1,
		Generation:  2,
		Snapshot:    9,
		SnapshotId:  "c9",
		Base:        4,
		BaseId:      "c4",
		Requested:   12,
		CanResubmit: true,
	}
	if !r.come("w1", frozen) {
		t.Error("the claim of a worker whose last snapshot is not committed is refused")
	}
	if r.m.next != 13 {
		t.Errorf("the next snapshot is %d, want one above the highest that was requested", r.m.next)
	}
}

func TestMachineWaitsForClaims(t *testing.T) {
	r := takenOver(t)
	r.come("new", nil)
	r.wait(claimWindow - time.Millisecond)
	if r.m.commit != nil || len(r.log) != 0 {
		t.Fatalf("the groups are reassigned before their workers could claim them: %q", r.log)
	}
	if !r.come("w0", claimOf(0, 7, 3, "c3")) {
		t.Error("a claim that arrives in time is refused")
	}
	r.wait(time.Second) // until the groups are reassigned
	if g := r.m.group(1); g.Worker != "new" || g.Previous != -1 {
		t.Errorf("group 1 is %v, want it with the new worker, and no further claims to it", g)
	}
	if r.come("w1", claimOf(1, 2, 4, "c4")) {
		t.Error("a claim to a group that another worker runs is accepted")
	}
}

// A snapshot that is resubmitted contains only rows that were read before it was first taken. Another
// snapshot must follow for the rows read since, even if no more arrive.
func TestMachineSnapshotsAgainAfterResubmission(t *testing.T) {
	r := takenOver(t)
	r.come("w1", claimOf(1, 2, 4, "c4"))
	if !r.come("w", &pb.Claim{
		Run:         "run",
		Group:       0,
		Generation:  7,
		Snapshot:    5,
		SnapshotId:  "c5",
		Base:        3,
		BaseId:      "c3",
		Requested:   5,
		CanResubmit: true,
	}) {
		t.Fatal("the claim of a worker whose last snapshot is not committed is refused")
	}
	r.progress(&pb.Progress{Rows: 6, Pending: true})
	r.wait(time.Second)
	w := r.m.member("w")
	if w.open == nil {
		t.Fatalf("no snapshot is requested: %q", r.log)
	}
	again := r.fit(w.open.n, 4)
	r.report(again)
	r.wait(time.Second)
	if g := r.m.group(0); g.SnapshotId != again.SnapshotId {
		t.Fatalf("group 0 is %v, want snapshot %d", g, again.Snapshot)
	}
	r.progress(&pb.Progress{Rows: 6})
	r.wait(time.Second)
	if w.open == nil {
		t.Errorf("no snapshot follows for the two rows that the refiled one does not contain: %q", r.log)
	}
}
