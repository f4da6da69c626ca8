package coord

import (
	"fmt"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// BenchmarkCommit measures a coordinator's CPU time per checkpoint with many workers. It covers
// progress, snapshots and reports, building, encoding and projecting the manifest, and scheduling
// compactions.
func BenchmarkCommit(b *testing.B) {
	for _, x := range []struct{ workers, splits, partitions int }{
		{3, 6, 8},
		{3, 5000, 65_536},
		{30, 5000, 65_536},
	} {
		b.Run(fmt.Sprintf("%d workers, %d splits, %d partitions", x.workers, x.splits, x.partitions), func(b *testing.B) {
			f := newFleet(b, x.workers, x.splits, x.partitions)
			for range 20 { // until compactions reach a steady state
				f.checkpoint()
			}
			for b.Loop() {
				f.checkpoint()
			}
		})
	}
}

// fleet is a machine with many workers that only send reports.
type fleet struct {
	b        *testing.B
	m        *Machine
	now      time.Time
	workers  []WorkerID
	group    map[WorkerID]uint32
	rows     map[WorkerID]int64 // rows read since the worker's group started
	snapshot map[WorkerID]int64 // ... of which this many have been reported
	tasks    map[WorkerID][]*pb.CompactionTask
}

func newFleet(b *testing.B, workers, splits, partitions int) *fleet {
	f := &fleet{
		b:        b,
		now:      time.Unix(1000, 0),
		group:    map[WorkerID]uint32{},
		rows:     map[WorkerID]int64{},
		snapshot: map[WorkerID]int64{},
		tasks:    map[WorkerID][]*pb.CompactionTask{},
	}
	src := &pb.Source{Name: "src"}
	for i := range splits {
		src.Splits = append(src.Splits, &pb.Split{
			Id:      fmt.Sprint("data/part-", i, ".parquet"),
			Bounded: true,
			Bytes:   1 << 20,
		})
	}
	manifest := checkpoint.FreshManifest(nil, checkpoint.Start{Job: "job", Run: "run", Now: f.now, Sources: []*pb.Source{src},
		Stages: []*pb.Stage{checkpoint.NewStage(1, partitions, checkpoint.TargetEntries(8))}})
	f.m = NewMachine(manifest, Settings{
		Interval:          time.Second,
		SnapshotTimeout:   time.Minute,
		CompactionTimeout: time.Minute,
		Settle:            time.Second,
	}, f.now)
	for i := range workers {
		id := WorkerID(fmt.Sprint("w", i))
		f.workers = append(f.workers, id)
		r := &pb.Register{Worker: string(id), Lanes: 8}
		f.step(id, &pb.FromWorker{Message: &pb.FromWorker_Register{Register: r}})
	}
	for len(f.group) < workers {
		f.now = f.now.Add(time.Second)
		f.m.Tick(f.now)
		f.act()
	}
	return f
}

func (f *fleet) step(id WorkerID, m *pb.FromWorker) {
	f.m.Step(id, m, f.now)
	f.act()
}

// act carries out the machine's actions. Workers answer a snapshot at once.
func (f *fleet) act() {
	for x := f.m.Ready(); len(x.Messages) > 0 || x.Commit != nil; x = f.m.Ready() {
		if x.End != nil {
			f.b.Fatal(x.End.Err)
		}
		var snapshots []Message
		for _, m := range x.Messages {
			switch {
			case m.Body.GetAssignment() != nil:
				f.group[m.To], f.rows[m.To], f.snapshot[m.To] = m.Body.GetAssignment().Group, 0, 0
			case m.Body.GetSnapshot() != nil:
				snapshots = append(snapshots, m)
			case m.Body.GetCompaction() != nil:
				f.tasks[m.To] = append(f.tasks[m.To], m.Body.GetCompaction())
			}
		}
		if x.Commit != nil {
			if _, err := checkpoint.EncodeManifest(x.Commit); err != nil {
				f.b.Fatal(err)
			}
			f.m.CommitDone(f.now)
		}
		for _, c := range snapshots {
			f.m.Step(
				c.To, &pb.FromWorker{Message: &pb.FromWorker_Report{Report: f.report(c.To, c.Body.GetSnapshot())}}, f.now)
		}
	}
}

// checkpoint lets every worker read some rows, and returns after the commit of their snapshots.
func (f *fleet) checkpoint() {
	epoch := f.m.manifest.Epoch
	for _, id := range f.workers {
		f.rows[id] += 100
		for range 10 { // progress is sent several times per checkpoint
			f.rows[id]++
			p := &pb.Progress{Generation: f.m.manifest.Generation, Rows: f.rows[id]}
			f.step(id, &pb.FromWorker{Message: &pb.FromWorker_Progress{Progress: p}})
		}
	}
	for n := 0; f.m.manifest.Epoch == epoch; n++ {
		if n == 100 {
			f.b.Fatal(f.m.Status(f.now).Why())
		}
		f.now = f.now.Add(time.Second)
		f.m.Tick(f.now)
		f.act()
	}
}

// report returns the report of a snapshot, with a new reference for each of the group's ranges and the
// results of its compactions.
func (f *fleet) report(id WorkerID, c *pb.Snapshot) *pb.Report {
	manifest, group := f.m.manifest, f.group[id]
	r := &pb.Report{
		Group:      group,
		Term:       c.Term,
		Generation: c.Generation,
		Run:        manifest.Run,
		Snapshot:   c.Snapshot,
		Objects:    []*pb.Object{{Key: checkpoint.NewPaths(manifest.Job).Pack(c.Term, c.Snapshot, "x"), Size: 1000}},
	}
	fraction := f.rows[id] - f.snapshot[id]
	for _, sp := range manifest.Sources[0].Splits {
		if sp.Group == group {
			r.Splits = append(r.Splits, &pb.ReportSplit{Source: "src", Id: sp.Id, Rows: sp.Rows + fraction})
			fraction = 0
		}
	}
	for _, p := range manifest.Stages[0].Partitions {
		if p.Group == group {
			r.Partitions = append(r.Partitions, &pb.ReportPartition{Stage: 1, Lo: p.Lo, Hi: p.Hi,
				Refs: []*pb.Reference{{Table: "counts", Length: 1000, Lo: p.Lo, Hi: p.Hi, Rows: 9, Snapshot: c.Snapshot}}})
		}
	}
	f.snapshot[id] = f.rows[id]
	for _, t := range f.tasks[id] {
		base := uint32(len(r.Objects))
		r.Objects = append(r.Objects, t.Objects...)
		k := t.Compaction
		done := &pb.Compaction{Term: k.Term, Snapshot: k.Snapshot, Stage: k.Stage, Lo: k.Lo, Hi: k.Hi, Bottom: k.Bottom}
		lo, hi := k.Inputs[0].Lo, k.Inputs[0].Hi
		for _, in := range k.Inputs {
			lo, hi = min(lo, in.Lo), max(hi, in.Hi)
			done.Inputs = append(done.Inputs, &pb.Reference{Table: in.Table, Object: in.Object + base,
				Offset: in.Offset, Length: in.Length, Lo: in.Lo, Hi: in.Hi})
		}
		done.Outputs = []*pb.Reference{{Table: "counts", Length: 1000, Lo: lo, Hi: hi, Rows: 9, Snapshot: k.Snapshot}}
		r.Compactions = append(r.Compactions, done)
	}
	f.tasks[id] = nil
	return r
}
