package coord

import (
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// opened returns a rig with an open output that contains a row.
func opened(t *testing.T) *rig {
	r := newRig(t)
	r.register()
	r.progress(&pb.Progress{Rows: 10})
	r.wait(time.Second)
	x := r.fit(1, 10)
	x.Outputs = []*pb.ReportOutput{{Key: &pb.OutputKey{Sink: "s", Number: 1}, Schema: []byte("x")}}
	r.report(x)
	r.want("assign gen=1", "snapshot 1 gen=1", "commit epoch=1 floor=2 gen=1", "committed epoch=1")
	return r
}

// snapshotAsked returns the last snapshot that was requested.
func (r *rig) snapshotAsked() *pb.Snapshot {
	r.t.Helper()
	for _, m := range r.m.Ready().Messages {
		if c := m.Body.GetSnapshot(); c != nil {
			return c
		}
	}
	r.t.Fatal("no snapshot is requested")
	return nil
}

// A drain closes open outputs even if there is nothing new, waits until they are published, and
// ends.
func TestMachineDrains(t *testing.T) {
	r := opened(t)
	r.progress(&pb.Progress{Rows: 10})
	r.m.RequestDrain(r.now, r.now.Add(time.Minute))
	if c := r.snapshotAsked(); !c.Hold || !c.Close || c.Snapshot != 2 {
		t.Fatalf("the snapshot does not close the output: %v", c)
	}
	r.m.RequestDrain(r.now, r.now.Add(time.Minute)) // a second request must not turn it into a plain stop
	x := r.fit(2, 10)
	x.Outputs = []*pb.ReportOutput{{Key: &pb.OutputKey{Sink: "s", Number: 1}, Close: true}}
	r.report(x)
	r.progress(&pb.Progress{Rows: 10})
	r.wait(10 * time.Second)
	r.want("commit epoch=2 floor=3 gen=1", "committed epoch=2")
	if at := r.m.Next(r.now); !at.After(r.now) {
		t.Errorf("waiting for a publication, but a tick is due at %v, now is %v", at, r.now)
	}
	r.progress(&pb.Progress{Rows: 10, Pending: true})
	x = r.fit(3, 10)
	x.Published = []*pb.OutputKey{{Sink: "s", Number: 1}}
	r.report(x)
	r.want("snapshot 3 gen=1", "commit epoch=3 floor=4 gen=1", "committed epoch=3", "stop", "end finished=false")
	if r.end.Err != nil {
		t.Error(r.end.Err)
	}
}

// A plain stop leaves outputs open. A drain that makes no progress returns an error.
func TestMachineStopIsNoDrain(t *testing.T) {
	r := opened(t)
	r.m.RequestStop(r.now, r.now.Add(time.Minute))
	r.act(true)
	r.want("stop", "end finished=false")

	r = opened(t)
	r.m.RequestDrain(r.now, r.now.Add(time.Minute))
	r.act(true)
	r.wait(time.Minute)
	if r.end == nil || r.end.Err == nil ||
		!strings.Contains(r.end.Err.Error(), "stopped before everything was drained") {
		t.Errorf("the drain ends with %+v", r.end)
	}
}

// If a restart abandons the checkpoint that closes the outputs, the drain takes another one.
func TestDrainSurvivesRestart(t *testing.T) {
	r := opened(t)
	r.m.RequestDrain(r.now, r.now.Add(time.Minute))
	r.act(true)
	r.register()
	r.want("snapshot 2 gen=1", "commit epoch=1 floor=3 gen=2", "assign gen=2")
	r.progress(&pb.Progress{})
	r.want("snapshot 3 gen=2")
}

// A job that ends once it has read its input waits for compactions, but not for one that has failed.
func TestFailedCompactionHoldsNothing(t *testing.T) {
	r := newRig(t)
	r.m.set.UntilIdle = time.Hour
	r.register()
	in := &pb.Reference{Table: "t", Hi: 9}
	objects := []*pb.Object{{Key: "old"}}
	r.m.tasks = []task{{at: keySpace{table: "t"}, n: 1, until: r.now.Add(time.Minute), inputs: []refID{idOf(in, objects)}}}
	caughtUp := func(p *pb.Progress) {
		p.Rows, p.CaughtUp = 10, 1
		r.progress(p)
	}
	caughtUp(&pb.Progress{})
	r.wait(time.Second)
	r.report(r.fit(1, 10))
	r.want("assign gen=1", "snapshot 1 gen=1", "commit epoch=1 floor=1 gen=1", "committed epoch=1")
	caughtUp(&pb.Progress{Pending: true})
	r.wait(time.Second)
	x := r.fit(2, 10)
	x.Objects, x.Compactions = objects, []*pb.Compaction{{Snapshot: 1, Hi: 9, Inputs: []*pb.Reference{in}, Failed: true}}
	r.report(x)
	caughtUp(&pb.Progress{})
	r.want("snapshot 2 gen=1", "commit epoch=2 floor=3 gen=1", "committed epoch=2", "stop", "end finished=false")
}

// The results of compactions are committed as soon as the last one is there, if nothing else keeps the job from ending.
func TestCompactionsOfShortRuns(t *testing.T) {
	r := newRig(t)
	r.m.set.UntilIdle = time.Hour
	r.register()
	r.progress(&pb.Progress{Rows: 10})
	r.wait(time.Second)
	r.report(r.fit(1, 10))
	r.want("assign gen=1", "snapshot 1 gen=1", "commit epoch=1 floor=2 gen=1", "committed epoch=1")
	until := r.now.Add(time.Minute)
	r.m.tasks = []task{{at: keySpace{table: "t"}, n: 1, until: until}, {at: keySpace{table: "u"}, n: 1, until: until}}
	progress := func(compacted uint32) {
		r.progress(&pb.Progress{Rows: 10, CaughtUp: 1, Pending: true, Compacted: compacted})
	}
	progress(1)
	r.want()
	progress(2)
	r.want("snapshot 2 gen=1")
}

// Progress that comes with the load of a worker is as urgent as any other.
func TestUrgentSnapshotWithLoad(t *testing.T) {
	r := newRig(t)
	r.register()
	r.progress(&pb.Progress{Rows: 10})
	r.wait(time.Second)
	r.report(r.fit(1, 10))
	r.want("assign gen=1", "snapshot 1 gen=1", "commit epoch=1 floor=2 gen=1", "committed epoch=1")
	r.progress(&pb.Progress{Rows: 12, Pending: true, Urgent: true, Load: &pb.Load{}})
	r.want("snapshot 2 gen=1")
}

// A short run that catches up while a snapshot is in flight takes another snapshot, if the first one may lack
// the end of a split or a watermark.
func TestShortRunCatchesUpDuringSnapshot(t *testing.T) {
	for _, pending := range []bool{true, false} {
		r := newRig(t)
		r.m.set.UntilIdle = time.Hour
		r.m.manifest.Stages = []*pb.Stage{checkpoint.NewStage(1, 1, 1)}
		if !pending { // a stage without feeding sources should be at the end of time
			r.m.set.Flow = checkpoint.Flow{1: {{}}}
		}
		r.register()
		r.progress(&pb.Progress{Rows: 10})
		r.wait(time.Second)
		r.progress(&pb.Progress{Rows: 10, Pending: pending, CaughtUp: 1})
		x := r.fit(1, 10)
		x.Partitions = []*pb.ReportPartition{{Stage: 1, Hi: checkpoint.HashSpace}}
		r.report(x)
		r.want("assign gen=1", "snapshot 1 gen=1", "commit epoch=1 floor=2 gen=1", "committed epoch=1",
			"snapshot 2 gen=1")
	}
}

// A short run whose last checkpoint is abandoned must catch up again before it may end.
func TestShortRunCatchesUpAfterRestart(t *testing.T) {
	r := newRig(t)
	r.m.set.UntilIdle = time.Hour
	r.register()
	r.progress(&pb.Progress{Rows: 10, CaughtUp: 1})
	r.register()
	r.progress(&pb.Progress{})
	r.want("assign gen=1", "snapshot 1 gen=1", "commit epoch=0 floor=2 gen=2", "assign gen=2")
}

// caughtUp returns a rig whose short run has begun its last checkpoint, and may go two minutes
// without progress.
func caughtUp(t *testing.T) (r *rig, heartbeat func(advanced bool)) {
	r = newRig(t)
	r.m.set.UntilIdle, r.m.set.SnapshotTimeout = 2*time.Minute, 5*time.Minute
	r.register()
	heartbeat = func(advanced bool) {
		r.progress(&pb.Progress{Rows: 10, CaughtUp: 1, Load: &pb.Load{Advanced: advanced}})
	}
	heartbeat(false)
	r.want("assign gen=1", "snapshot 1 gen=1")
	return r, heartbeat
}

func TestProgressExtendsAShortRun(t *testing.T) {
	r, heartbeat := caughtUp(t)
	for range 60 {
		r.wait(time.Minute)
		heartbeat(true)
	}
	r.want()
	r.report(r.fit(1, 10))
	if r.end == nil || r.end.Err != nil {
		t.Errorf("the run ends with %+v", r.end)
	}
}

func TestShortRunEndsWithoutProgress(t *testing.T) {
	r, heartbeat := caughtUp(t)
	r.wait(time.Minute)
	heartbeat(true)
	r.wait(119 * time.Second)
	heartbeat(false)
	r.want()
	r.wait(time.Second)
	if r.end == nil || r.end.Err == nil || !strings.Contains(r.end.Err.Error(), "made no progress for 2m0s") {
		t.Errorf("the run ends with %+v", r.end)
	}
}

func TestProgressDoesNotExtendARequestedStop(t *testing.T) {
	r, heartbeat := caughtUp(t)
	r.m.RequestStop(r.now, r.now.Add(2*time.Minute))
	r.wait(time.Minute)
	heartbeat(true)
	r.wait(time.Minute)
	if r.end == nil || r.end.Err == nil || !strings.Contains(r.end.Err.Error(), "took too long") {
		t.Errorf("the stop ends with %+v", r.end)
	}
}
