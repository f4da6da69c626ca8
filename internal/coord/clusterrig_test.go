package coord

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

const settle = 2 * time.Second

// clusterRig drives a machine whose workers the test controls. The job is a chain of a source and
// two keyed stages. Like Driver, clusterRig calls Tick only when Next says so. It fails the test if
// that would spin.
type clusterRig struct {
	t       *testing.T
	m       *Machine
	now     time.Time
	inbox   map[WorkerID][]*pb.ToWorker
	groups  map[WorkerID]*pb.Assignment // the last one of each worker
	deleted []string
	packs   []*checkpoint.Pack
	sweeps  int
	slow    bool // commits stay in flight until the test calls commit
}

// newClusterRig returns a clusterRig whose workers have started and sent their first heartbeat.
func newClusterRig(t *testing.T, workers ...WorkerID) *clusterRig {
	manifest := clusterManifest(4, 4)
	manifest.Stages = append(manifest.Stages, &pb.Stage{Id: 2, Partitions: checkpoint.EvenPartitions(4)})
	c := &clusterRig{t: t, now: time.Unix(1000, 0)}
	c.begin(manifest)
	if len(workers) > 0 {
		c.join(workers...)
		c.wait(settle)
		c.progress(0)
		clear(c.inbox)
	}
	return c
}

// begin starts a term.
func (c *clusterRig) begin(manifest *pb.Manifest) {
	c.inbox, c.groups = map[WorkerID][]*pb.ToWorker{}, map[WorkerID]*pb.Assignment{}
	c.m = NewMachine(manifest, Settings{
		Interval:          time.Second,
		SnapshotTimeout:   time.Minute,
		CompactionTimeout: time.Minute,
		Settle:            settle,
		Flow:              checkpoint.Flow{1: {{Sources: []string{"src"}}}, 2: {{Stage: 1}}},
	}, c.now)
}

func (c *clusterRig) act() {
	c.t.Helper()
	x := c.m.Ready()
	for _, msg := range x.Messages {
		c.inbox[msg.To] = append(c.inbox[msg.To], msg.Body)
		if a := msg.Body.GetAssignment(); a != nil {
			c.groups[msg.To] = a
		}
	}
	c.deleted = append(c.deleted, x.Garbage...)
	if x.Pack != nil {
		c.packs = append(c.packs, x.Pack)
	}
	if x.Sweep {
		c.sweeps++
	}
	if x.End != nil && x.End.Err != nil {
		c.t.Fatal(x.End.Err)
	}
	if at := c.m.Next(c.now); !at.IsZero() && !at.After(c.now) {
		c.t.Fatalf("the driver would spin: the next tick is overdue by %v", c.now.Sub(at))
	}
	if x.Commit == nil {
		return
	}
	if err := checkpoint.Validate(x.Commit); err != nil {
		c.t.Fatal(err)
	}
	if !c.slow {
		c.commit()
	}
}

func (c *clusterRig) commit() { c.t.Helper(); c.m.CommitDone(c.now); c.act() }

func (c *clusterRig) wait(d time.Duration) {
	c.t.Helper()
	end := c.now.Add(d)
	for at := c.m.Next(c.now); !at.IsZero() && !at.After(end); at = c.m.Next(c.now) {
		c.now = at
		c.m.Tick(at)
		c.act()
	}
	c.now = end
}

// send passes a worker's message to the machine.
func (c *clusterRig) send(id WorkerID, body any) {
	c.t.Helper()
	m := &pb.FromWorker{}
	switch x := body.(type) {
	case *pb.Register:
		x.Worker, m.Message = string(id), &pb.FromWorker_Register{Register: x}
	case *pb.Progress:
		x.Generation, m.Message = c.generation(id), &pb.FromWorker_Progress{Progress: x}
	case *pb.Report:
		m.Message = &pb.FromWorker_Report{Report: x}
	case *pb.Notice:
		m.Message = &pb.FromWorker_Notice{Notice: x}
	case *pb.Consumed:
		m.Message = &pb.FromWorker_Consumed{Consumed: x}
	case *pb.Incident:
		m.Message = &pb.FromWorker_Incident{Incident: x}
	case *pb.Leave:
		m.Message = &pb.FromWorker_Leave{Leave: x}
	}
	c.m.Step(id, m, c.now)
	c.act()
}

func (c *clusterRig) generation(id WorkerID) uint64 {
	return c.groups[id].GetManifest().GetGeneration()
}

func (c *clusterRig) join(workers ...WorkerID) {
	c.t.Helper()
	for _, id := range workers {
		c.send(id, &pb.Register{})
	}
}

func (c *clusterRig) kill(id WorkerID) { c.t.Helper(); c.m.Leave(id, c.now); c.act() }

// runners returns the sorted workers that have started in the committed generation.
func (c *clusterRig) runners() []WorkerID {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.groups)), func(id WorkerID) bool {
		return c.generation(id) != c.m.manifest.Generation
	})
}

// progress sends a heartbeat of each runner.
func (c *clusterRig) progress(rows int64) {
	c.t.Helper()
	for _, id := range c.runners() {
		c.send(id, &pb.Progress{Rows: rows})
	}
}

// open makes the machine request a checkpoint.
func (c *clusterRig) open() {
	c.t.Helper()
	c.send(c.runners()[0], &pb.Progress{Pending: true, Urgent: true})
	if c.m.open == nil {
		c.t.Fatal("no checkpoint is open")
	}
	clear(c.inbox)
}

// report answers the last checkpoint that was requested.
func (c *clusterRig) report(workers ...WorkerID) {
	c.t.Helper()
	for _, id := range workers {
		c.send(id, c.reportOf(id))
	}
}

func (c *clusterRig) reportOf(id WorkerID) *pb.Report {
	m, group := c.groups[id].GetManifest(), c.groups[id].GetGroup()
	r := &pb.Report{Group: group, Term: m.GetTerm(), Generation: m.GetGeneration(), Run: "run", Snapshot: c.m.next - 1}
	for src, s := range checkpoint.SplitsOf(m, group) {
		r.Splits = append(r.Splits, &pb.ReportSplit{Source: src.Name, Id: s.Id})
	}
	for st, p := range checkpoint.PartitionsOf(m, group) {
		r.Partitions = append(r.Partitions, &pb.ReportPartition{Stage: st.Id, Lo: p.Lo, Hi: p.Hi})
	}
	return r
}

// want checks and clears the messages to a worker.
func (c *clusterRig) want(id WorkerID, want ...string) {
	c.t.Helper()
	var got []string
	for _, m := range c.inbox[id] {
		switch m := m.Message.(type) {
		case *pb.ToWorker_Assignment:
			got = append(got, fmt.Sprintf("assign epoch=%d", m.Assignment.Manifest.Epoch))
		case *pb.ToWorker_Snapshot:
			got = append(got, fmt.Sprintf("snapshot %d hold=%t", m.Snapshot.Snapshot, m.Snapshot.Hold))
		case *pb.ToWorker_Committed:
			got = append(got, fmt.Sprintf("committed epoch=%d", m.Committed.Manifest.Epoch))
		case *pb.ToWorker_Notice:
			got = append(got, fmt.Sprintf("notice %d", m.Notice.Sequence))
		case *pb.ToWorker_Released:
			got = append(got, "released "+m.Released.Object)
		case *pb.ToWorker_Stop:
			got = append(got, fmt.Sprintf("stop reconnect=%t", m.Stop.Reconnect))
		}
	}
	delete(c.inbox, id)
	if !slices.Equal(got, want) {
		c.t.Fatalf("worker %s got %q, want %q", id, got, want)
	}
}

func (c *clusterRig) wantRunners(want ...WorkerID) {
	c.t.Helper()
	if got := c.runners(); !slices.Equal(got, want) || len(c.m.manifest.Groups) != len(want) {
		c.t.Fatalf("the workers %q run the groups %v, want %q", got, c.m.manifest.Groups, want)
	}
}

func (c *clusterRig) wantWhy(want Why) {
	c.t.Helper()
	if got := c.m.Status(c.now).Why(); !slices.Equal(got.Stuck, want.Stuck) || !slices.Equal(got.Slow, want.Slow) {
		c.t.Fatalf("the diagnosis is %q, want %q", got, want)
	}
}

// One worker with new rows makes all take the checkpoint, and nothing is committed until all have
// reported.
func TestCheckpointNeedsAllGroups(t *testing.T) {
	c := newClusterRig(t, "a", "b")
	c.wait(time.Hour)
	c.want("a")
	c.send("a", &pb.Progress{Rows: 5})
	first := c.reportOf("a")
	first.Objects = []*pb.Object{{Key: checkpoint.NewPaths("job").Pack(1, 1, "unused")}}
	c.send("a", first)
	c.report("a") // a duplicate does not count for the other group
	c.want("a", "snapshot 1 hold=false")
	c.want("b", "snapshot 1 hold=false")
	c.report("b")
	c.want("a", "committed epoch=1")
	c.want("b", "committed epoch=1")
	if !slices.Equal(c.deleted, []string{first.Objects[0].Key}) {
		t.Errorf("deleted %q, want the unused pack", c.deleted)
	}
}

// Between groups, watermarks travel only with barriers. If a commit leaves a stage behind its
// input, another checkpoint must follow even without new rows.
func TestCheckpointsCarryWatermarks(t *testing.T) {
	c := newClusterRig(t, "a", "b")
	c.open()
	for n, watermark := range []int64{5, 9} {
		for _, id := range c.runners() {
			r := c.reportOf(id)
			for _, s := range r.Splits {
				s.HasWatermark, s.WatermarkUs = true, 9
			}
			for _, p := range r.Partitions {
				p.HasWatermark, p.WatermarkUs = true, watermark
			}
			c.send(id, r)
		}
		c.want("b", fmt.Sprintf("committed epoch=%d", n+1))
		c.wait(10 * time.Second)
		if watermark < 9 {
			c.want("b", "snapshot 2 hold=false")
		}
	}
	c.want("b")
}
