package coord

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// notice returns a worker's notice of a shuffle object with ten bytes for each reader. Without
// readers, it has no object.
func (c *clusterRig) notice(id WorkerID, stage uint32, sequence uint64, readers ...WorkerID) *pb.Notice {
	n := &pb.Notice{Term: 1, Generation: c.generation(id), Stage: stage, Sender: c.groups[id].Group, Sequence: sequence}
	for i, reader := range readers {
		random := fmt.Sprintf("%x%08x%08x", id, stage, sequence)
		n.Object = checkpoint.NewPaths("job").Shuffle(n.Term, n.Generation, random)
		n.Blocks = append(n.Blocks, &pb.ShuffleBlock{Reader: c.groups[reader].Group, Offset: int64(10 * i), Length: 10})
	}
	return n
}

// barrier sends the barrier of the open checkpoint from a stage of each worker.
func (c *clusterRig) barrier(stage uint32, sequence uint64, workers ...WorkerID) {
	c.t.Helper()
	for _, id := range workers {
		n := c.notice(id, stage, sequence)
		n.Barrier = c.m.open.n
		c.send(id, n)
	}
}

func TestNoticesReachEveryReader(t *testing.T) {
	c := newClusterRig(t, "a", "b", "c", "d")
	n := c.notice("b", 1, 1, "a", "c")
	n.Barrier, n.Progress = 7, []*pb.InputProgress{{Stage: 2}}
	c.send("b", n)
	c.send("b", n) // a duplicate
	// A reader without rows still needs the sequence number and the barrier.
	for id, blocks := range map[WorkerID][]*pb.ShuffleBlock{"a": n.Blocks[:1], "c": n.Blocks[1:], "d": nil} {
		want := proto.CloneOf(n)
		want.Blocks = blocks
		if got := c.inbox[id]; len(got) != 1 || !proto.Equal(got[0].GetNotice(), want) {
			t.Errorf("worker %s got %v, want %v", id, got, want)
		}
	}
	c.want("b")
}

func TestLastReaderReturnsCredit(t *testing.T) {
	c := newClusterRig(t, "a", "b", "c")
	n := c.notice("a", 0, 1, "b", "c")
	c.send("a", n)
	done := &pb.Consumed{Object: n.Object}
	c.send("b", done)
	c.send("b", done)
	c.want("a")
	if got := c.m.Status(c.now).Shuffled; got != 20 {
		t.Errorf("%d bytes are in transit, want 20", got)
	}
	c.send("c", done)
	c.send("c", done)
	c.want("a", "released "+n.Object)
	if got := c.m.Status(c.now).Shuffled; got != 0 || len(c.deleted) > 0 {
		t.Errorf("%d bytes are in transit, and %q is deleted before a commit", got, c.deleted)
	}
	// Rows behind the barrier belong to the next checkpoint, and must survive this commit.
	c.open()
	c.send("a", c.notice("a", 0, 2, "b"))
	c.report("a", "b", "c")
	if !slices.Equal(c.deleted, []string{n.Object}) {
		t.Errorf("deleted %q, want only %s", c.deleted, n.Object)
	}
}

func TestMissingNoticeRestarts(t *testing.T) {
	c := newClusterRig(t, "a", "b")
	first, third, late := c.notice("a", 0, 1, "b"), c.notice("a", 0, 3, "b"), c.notice("a", 1, 1, "b")
	c.send("a", first)
	c.send("a", third)
	c.want("b", "notice 1", "assign epoch=0")
	if !slices.Equal(c.deleted, []string{first.Object, third.Object}) || c.sweeps != 1 {
		t.Errorf("deleted %q in %d sweeps, want both objects and one sweep", c.deleted, c.sweeps)
	}
	// The old generation is fenced off, and sequence numbers start again.
	c.send("a", late)
	c.send("b", &pb.Consumed{Object: first.Object})
	otherTerm := c.notice("a", 0, 1)
	otherTerm.Term++
	c.send("a", otherTerm)
	c.want("a", "assign epoch=0")
	c.want("b")
	c.send("a", c.notice("a", 0, 1))
	c.want("b", "notice 1")
	c.progress(0)
	c.open()
	c.report("a", "b")
	if !slices.Contains(c.deleted, late.Object) {
		t.Errorf("deleted %q, but not the object of the stale notice", c.deleted)
	}
}

// Alignment stalls all workers, so the status must name only the one that the others wait for.
func TestAwaited(t *testing.T) {
	c := newClusterRig(t, "a", "b", "c")
	want := func(want ...WorkerID) {
		t.Helper()
		var got []WorkerID
		for _, w := range c.m.Status(c.now).Workers {
			if w.Open != 0 {
				got = append(got, w.ID)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("the checkpoint waits for %q, want %q", got, want)
		}
	}
	want()
	c.open()
	want("a", "b", "c")
	c.barrier(0, 1, "a", "b")
	want("c")
	n := c.notice("c", 0, 1, "a", "b")
	c.send("c", n)
	c.send("a", &pb.Consumed{Object: n.Object})
	want("b") // the sender waits for its credit
	c.send("b", &pb.Consumed{Object: n.Object})
	want("c")
	c.barrier(0, 2, "c")
	c.barrier(1, 1, "b", "c")
	want("a")
	c.wait(slowSnapshot)
	c.progress(0)
	c.wantWhy(Why{Stuck: []string{"checkpoint 1 has been open at a for 10s: the worker has not started it"}})
	c.barrier(1, 1, "a")
	c.report("a", "c")
	want("b")
	c.report("b")
	want()
}

func TestGroupsOfOneStage(t *testing.T) {
	c := newClusterRig(t)
	stages := map[WorkerID]uint32{"a": 0, "b": 0, "c": 1, "d": 1, "e": 2}
	for _, id := range []WorkerID{"a", "b", "c", "d", "e"} {
		c.wait(time.Minute)
		if len(c.groups) > 0 {
			t.Fatalf("the job has started without %s, although stage 2 has no worker", id)
		}
		c.send(id, &pb.Register{Stages: []uint32{stages[id]}})
	}
	c.wait(settle)
	c.wantRunners("a", "b", "c", "d", "e")
	for id, stage := range stages {
		r := c.reportOf(id)
		if (len(r.Splits) > 0) != (stage == 0) || (len(r.Partitions) > 0) != (stage > 0) ||
			slices.ContainsFunc(r.Partitions, func(p *pb.ReportPartition) bool { return p.Stage != stage }) {
			t.Errorf("worker %s of stage %d has the splits %v and partitions %v", id, stage, r.Splits, r.Partitions)
		}
	}
	c.progress(0)
	c.open()
	c.barrier(0, 1, "a")
	c.want("b")
	c.want("c", "notice 1")
	c.want("d", "notice 1")
	c.want("e")
	// The checkpoint waits for b alone, but a task of a function is never evicted.
	c.wait(time.Minute)
	c.want("b", "assign epoch=0")
	c.progress(0)
	c.open()
	c.report("a", "b", "c", "d", "e")
	c.want("a", "committed epoch=2")
}
