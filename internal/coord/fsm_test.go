package coord

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
)

// rig drives a machine and records the actions that it requests.
type rig struct {
	t   *testing.T
	m   *Machine
	now time.Time
	log []string
	end *End
}

func newRig(t *testing.T) *rig {
	now := time.Unix(1000, 0)
	manifest := checkpoint.FreshManifest(nil, checkpoint.Start{Job: "job", Run: "run", Now: now, Fingerprint: "fp",
		Sources: []*pb.Source{{Name: "src", Splits: []*pb.Split{{Id: "a", Bounded: true}}}}})
	m := NewMachine(manifest, Settings{Interval: time.Second, SnapshotTimeout: time.Minute, CompactionTimeout: time.Minute}, now)
	return &rig{t: t, m: m, now: now}
}

// act records the requested actions. If commits are automatic, it confirms a commit at once.
func (r *rig) act(commit bool) {
	for {
		x := r.m.Ready()
		for _, m := range x.Messages {
			switch m := m.Body.Message.(type) {
			case *pb.ToWorker_Assignment:
				r.note("assign gen=%d", m.Assignment.Manifest.Generation)
			case *pb.ToWorker_Snapshot:
				r.note("snapshot %d gen=%d", m.Snapshot.Snapshot, m.Snapshot.Generation)
			case *pb.ToWorker_Committed:
				r.note("committed epoch=%d", m.Committed.Manifest.Epoch)
			case *pb.ToWorker_Round:
				r.note("round %d", m.Round.Number)
				for _, source := range m.Round.Skipped {
					r.note("skip %s", source)
				}
			case *pb.ToWorker_Steps:
				r.note("large steps: %t", m.Steps.Large)
			case *pb.ToWorker_Stop:
				r.note("stop")
			}
		}
		for _, l := range x.List {
			r.note("list %s for %d", l.Source, l.Round)
		}
		for _, k := range x.Garbage {
			r.note("delete %s", k[strings.LastIndexByte(k, '-')+1:])
		}
		if x.End != nil {
			r.end = x.End
			r.note("end finished=%v", x.End.Finished)
		}
		if x.Commit != nil {
			r.note("commit epoch=%d floor=%d gen=%d", x.Commit.Epoch, x.Commit.Floor, x.Commit.Generation)
			if commit {
				r.m.CommitDone(r.now)
				continue
			}
		}
		return
	}
}

func (r *rig) note(format string, args ...any) { r.log = append(r.log, fmt.Sprintf(format, args...)) }

func (r *rig) step(m *pb.FromWorker) { r.m.Step("w", m, r.now); r.act(true) }
func (r *rig) register() {
	x := &pb.Register{Worker: "w", Fingerprint: "fp", Generation: r.m.manifest.Generation}
	r.step(&pb.FromWorker{Message: &pb.FromWorker_Register{Register: x}})
}
func (r *rig) progress(p *pb.Progress) {
	p.Generation = max(p.Generation, r.m.manifest.Generation)
	r.step(&pb.FromWorker{Message: &pb.FromWorker_Progress{Progress: p}})
}
func (r *rig) wait(d time.Duration) { r.now = r.now.Add(d); r.m.Tick(r.now); r.act(true) }

// fit returns a report of a snapshot that can be applied into the committed manifest.
func (r *rig) fit(snapshot uint64, rows int64) *pb.Report {
	return &pb.Report{
		Term:       r.m.manifest.Term,
		Generation: r.m.manifest.Generation,
		Run:        "run",
		Snapshot:   snapshot,
		Splits:     []*pb.ReportSplit{{Source: "src", Id: "a", Rows: rows}},
	}
}
func (r *rig) report(x *pb.Report) { r.step(&pb.FromWorker{Message: &pb.FromWorker_Report{Report: x}}) }

func (r *rig) want(lines ...string) {
	r.t.Helper()
	if got := strings.Join(r.log, "\n"); got != strings.Join(lines, "\n") {
		r.t.Fatalf("got\n  %s\nwant\n  %s", strings.Join(r.log, "\n  "), strings.Join(lines, "\n  "))
	}
	r.log = nil
}

func TestMachineSteadySnapshots(t *testing.T) {
	r := newRig(t)
	r.register()
	r.want("assign gen=1")
	r.progress(&pb.Progress{Rows: 10})
	r.want() // the interval has not passed
	if at := r.m.Next(r.now); !at.Equal(r.now.Add(time.Second)) {
		t.Errorf("next tick at %v", at)
	}
	r.wait(time.Second)
	r.want("snapshot 1 gen=1")
	r.progress(&pb.Progress{Rows: 12})
	r.wait(5 * time.Second)
	r.want() // a snapshot is already open
	r.report(r.fit(1, 11))
	r.want("commit epoch=1 floor=2 gen=1", "committed epoch=1", "snapshot 2 gen=1")
	r.report(r.fit(2, 12))
	r.want("commit epoch=2 floor=3 gen=1", "committed epoch=2")
	r.wait(time.Hour)
	r.progress(&pb.Progress{Rows: 12})
	r.wait(time.Hour)
	r.want() // idle
	if at := r.m.Next(r.now); !at.IsZero() {
		t.Errorf("idle, but a tick is due at %v", at)
	}
	r.progress(&pb.Progress{Rows: 12, Pending: true})
	r.want("snapshot 3 gen=1")
}

func TestRatesIncludeTheTimeOfCommits(t *testing.T) {
	r := newRig(t)
	r.register()
	for n := int64(1); n <= 3; n++ {
		r.progress(&pb.Progress{Rows: 100 * n})
		r.wait(time.Second)
		r.m.Step("w", &pb.FromWorker{Message: &pb.FromWorker_Report{Report: r.fit(uint64(n), 100*n)}}, r.now)
		r.act(false)
		r.now = r.now.Add(time.Second)
		r.m.CommitDone(r.now)
		r.act(true)
	}
	last := r.m.manifest.History.Samples[2]
	if took := time.Duration(last.ToUs-last.FromUs) * time.Microsecond; last.RowsIn != 100 || took != 2*time.Second {
		t.Errorf("the last sample has %d rows in %s, want 100 in 2s", last.RowsIn, took)
	}
}

func TestMachineEndOfInput(t *testing.T) {
	r := newRig(t)
	r.register()
	r.progress(&pb.Progress{Rows: 10, Ended: true})
	r.want("assign gen=1", "snapshot 1 gen=1")
	x := r.fit(1, 10)
	x.Ended = true
	x.Outputs = []*pb.ReportOutput{{Key: &pb.OutputKey{Sink: "s", Number: 1}, Schema: []byte("x"), Close: true}}
	r.report(x)
	r.progress(&pb.Progress{Rows: 10, Ended: true})
	r.wait(time.Hour)
	r.want("commit epoch=1 floor=2 gen=1", "committed epoch=1")
	r.progress(&pb.Progress{Rows: 10, Ended: true, Pending: true})
	r.want("snapshot 2 gen=1")
	x = r.fit(2, 10)
	x.Ended, x.Published = true, []*pb.OutputKey{{Sink: "s", Number: 1}}
	r.report(x)
	r.want("commit epoch=2 floor=3 gen=1", "stop", "end finished=true")
	r.report(r.fit(3, 10))
	r.want()
}

func TestMachineRestarts(t *testing.T) {
	r := newRig(t)
	r.register()
	r.progress(&pb.Progress{Rows: 10})
	r.wait(time.Second)
	old := r.fit(1, 10)
	r.log = nil
	r.register() // it has lost its group, so earlier reports must not be applied
	r.want("commit epoch=0 floor=2 gen=2", "assign gen=2")
	r.report(old)
	r.want()
	r.progress(&pb.Progress{Rows: 3})
	r.wait(time.Second)
	r.want("snapshot 2 gen=2")
	r.wait(time.Minute) // the worker does not answer
	r.want("commit epoch=0 floor=3 gen=3", "assign gen=3")
}

func TestMachineContinuesAfterRefusal(t *testing.T) {
	r := newRig(t)
	r.register()
	r.progress(&pb.Progress{Rows: 10})
	r.wait(time.Second)
	r.log = nil
	bad := r.fit(1, 10)
	bad.Splits = nil
	r.report(bad)
	r.want("commit epoch=0 floor=2 gen=2", "assign gen=2") // the worker has built on the refused changes
	r.progress(&pb.Progress{Rows: 10})
	r.wait(time.Second)
	r.want("snapshot 2 gen=2")
	r.report(r.fit(7, 10))
	r.want() // this snapshot was not requested
	good := r.fit(2, 10)
	r.report(good)
	r.want("commit epoch=2 floor=3 gen=2", "committed epoch=2")
	r.report(good)
	r.want() // a duplicate
}

func TestMachineGivesUpOnRefusals(t *testing.T) {
	r := newRig(t)
	r.register()
	for n := uint64(1); r.end == nil && n < 20; n++ {
		r.progress(&pb.Progress{Rows: 10, Ended: true}) // requests a snapshot at once
		bad := r.fit(n, 10)
		bad.Splits = nil
		r.report(bad)
	}
	if r.end == nil || base.KindOf(r.end.Err) != base.Internal ||
		!strings.Contains(r.end.Err.Error(), "0 of 1 splits") {
		t.Errorf("end %+v", r.end)
	}
	if n := len(r.log); n != 1+3*maxRefusals+3 {
		t.Errorf("%d events: %q", n, r.log)
	}
}

func TestMachineWaitsForTheCommit(t *testing.T) {
	r := newRig(t)
	r.register()
	r.progress(&pb.Progress{Rows: 10})
	r.wait(time.Second)
	r.log = nil
	r.m.Step("w", &pb.FromWorker{Message: &pb.FromWorker_Report{Report: r.fit(1, 10)}}, r.now)
	r.act(false)
	r.want("commit epoch=1 floor=2 gen=1")
	r.m.Step(
		"w", &pb.FromWorker{Message: &pb.FromWorker_Progress{Progress: &pb.Progress{Generation: 1, Rows: 20}}}, r.now)
	r.m.Tick(r.now.Add(time.Hour))
	r.act(false)
	r.want() // no action while the commit is in flight
	r.m.CommitFailed(base.WithKind(base.Fenced, errors.New("deposed")))
	r.act(false)
	r.want("stop", "end finished=false")
	if base.KindOf(r.end.Err) != base.Fenced {
		t.Errorf("error %v", r.end.Err)
	}
}

func TestMachineStops(t *testing.T) {
	stop := func(r *rig) { r.m.RequestStop(r.now, r.now.Add(time.Minute)); r.act(true) }
	t.Run("with something new", func(t *testing.T) {
		r := newRig(t)
		r.register()
		r.progress(&pb.Progress{Rows: 10})
		stop(r)
		r.want("assign gen=1", "snapshot 1 gen=1")
		r.report(r.fit(1, 10))
		r.want("commit epoch=1 floor=2 gen=1", "committed epoch=1", "stop", "end finished=false")
	})
	t.Run("with nothing new", func(t *testing.T) {
		r := newRig(t)
		r.register()
		stop(r)
		r.want("assign gen=1", "stop", "end finished=false")
		if r.end.Err != nil {
			t.Error(r.end.Err)
		}
	})
	t.Run("before a worker has come", func(t *testing.T) {
		r := newRig(t)
		stop(r)
		r.want("end finished=false")
	})
	t.Run("at the deadline", func(t *testing.T) {
		r := newRig(t)
		r.register()
		r.progress(&pb.Progress{Rows: 10})
		stop(r)
		r.wait(time.Minute)
		r.want("assign gen=1", "snapshot 1 gen=1", "stop", "end finished=false")
		if r.end.Err == nil {
			t.Error("the missing last checkpoint is not reported")
		}
	})
}

func TestMachineFailures(t *testing.T) {
	r := newRig(t)
	r.step(&pb.FromWorker{Message: &pb.FromWorker_Register{Register: &pb.Register{Worker: "w", Fingerprint: "other"}}})
	if r.end == nil || base.KindOf(r.end.Err) != base.Invalid {
		t.Errorf("a worker of another plan: %v", r.end)
	}
	r = newRig(t)
	r.register()
	r.step(&pb.FromWorker{Message: &pb.FromWorker_Failed{Failed: &pb.Failed{Error: "boom", Kind: "corrupt"}}})
	if r.end == nil || base.KindOf(r.end.Err) != base.Corrupt || !strings.Contains(r.end.Err.Error(), "boom") {
		t.Errorf("a failed worker: %v", r.end)
	}
}

func TestMachinePacesCommits(t *testing.T) {
	r := newRig(t)
	r.register()
	r.progress(&pb.Progress{Rows: 10})
	r.wait(time.Second)
	r.m.set.CommitGap = 2 * time.Second
	r.report(r.fit(1, 10))
	r.want("assign gen=1", "snapshot 1 gen=1")
	if at := r.m.Next(r.now); !at.Equal(r.now.Add(time.Second)) {
		t.Errorf("next tick at %v", at)
	}
	r.wait(time.Second)
	r.want("commit epoch=1 floor=2 gen=1", "committed epoch=1")
}

// A snapshot that had to wait for its commit would deliver stale rows.
func TestACommitGapLengthensTheInterval(t *testing.T) {
	r := newRig(t)
	r.m.SetCommitGap(2 * time.Second)
	r.register()
	r.progress(&pb.Progress{Rows: 10})
	r.wait(time.Second)
	r.want("assign gen=1")
	r.wait(time.Second)
	r.want("snapshot 1 gen=1")
}

func TestDrainWaitsForLargeOutput(t *testing.T) {
	r := newRig(t)
	r.register()
	r.m.manifest.Outputs = []*pb.Output{{Closed: true, Sections: []*pb.Section{{Rows: 20_000}}}}
	r.m.RequestDrain(r.now, r.now.Add(time.Second))
	r.wait(5 * time.Second)
	if r.m.end != nil {
		t.Fatalf("the drain has ended early: %v", r.m.end.Err)
	}
	r.wait(7 * time.Second)
	if r.m.end == nil {
		t.Error("the drain has no deadline")
	}
}
