package coord

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// newInlineRig returns a job with one worker, whose checkpoints may have 1,000 inline bytes.
func newInlineRig(t *testing.T) *clusterRig {
	c := newClusterRig(t, "a")
	c.m.set.Inline = InlineLimits{Checkpoint: 1000, Round: 4000, Move: 6000, Manifest: 8000}
	c.m.set.Random = func() string { return fmt.Sprint("moved", len(c.packs)) }
	return c
}

// inline takes a checkpoint that adds an inline segment to each of some tables. It returns the
// compactions that follow.
func (c *clusterRig) inline(size int64, tables ...string) (tasks []*pb.CompactionTask) {
	c.t.Helper()
	c.open()
	r := c.reportOf("a")
	p := r.Partitions[0]
	for i, table := range tables {
		key := checkpoint.NewPaths("job").Pack(r.Term, r.Snapshot, table)
		r.Objects = append(r.Objects, &pb.Object{Key: key, Size: size, Inline: make([]byte, size)})
		p.Refs = append(p.Refs, &pb.Reference{Table: table, Object: uint32(i), Length: size, Lo: p.Lo, Hi: p.Hi})
	}
	c.send("a", r)
	if c.m.manifest.Epoch != r.Snapshot {
		c.t.Fatalf("checkpoint %d was not committed", r.Snapshot)
	}
	for _, m := range c.inbox["a"] {
		if t := m.GetCompaction(); t != nil {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// Nothing is compacted until one table has too many segments. Then all inline state is.
func TestSmallCheckpointsAreCompactedInRounds(t *testing.T) {
	c := newInlineRig(t)
	c.inline(10, "cold", "hot")
	for n := 2; n < c.m.set.Policy.FanIn-4; n++ {
		if tasks := c.inline(10, "hot"); len(tasks) > 0 {
			t.Fatalf("%d segments are compacted: %v", n, tasks)
		}
	}
	inputs := 0
	for _, task := range c.inline(10, "hot") {
		inputs += len(task.Compaction.Inputs)
	}
	if all := len(c.m.manifest.Objects); inputs != all || len(c.packs) > 0 {
		t.Errorf("the round has %d of %d segments, and %d packs were written", inputs, all, len(c.packs))
	}
}

func TestCheckpointWithASmallPackIsSmall(t *testing.T) {
	c := newInlineRig(t)
	for size, want := range map[int64]bool{4000: true, 4001: false} {
		shared := &pb.ReportPartition{Refs: []*pb.Reference{{Length: size}}}
		r := &pb.Report{Objects: []*pb.Object{{Size: size}}, Partitions: []*pb.ReportPartition{shared, shared}}
		if got := c.m.isSmall([]*pb.Report{r}); got != want {
			t.Errorf("a checkpoint with a pack of %d bytes is small: %t", size, got)
		}
	}
}

// A compaction that never ends keeps its inputs inline. The rest moves, and the bound holds.
func TestInlineObjectsMoveToAPack(t *testing.T) {
	c := newInlineRig(t)
	c.m.set.Policy.Level0 = 100
	for n := 1; n <= 4; n++ {
		if tasks := c.inline(1000, "t"); (len(tasks) > 0) != (n == 4) {
			t.Fatalf("%d000 inline bytes cause the compactions %v", n, tasks)
		}
	}
	for range 4 {
		c.inline(c.m.inlineAllowance(), "t")
	}
	if got := c.m.inlineAllowance(); got != 0 || len(c.packs) > 0 {
		t.Fatalf("a full manifest allows %d more bytes, and %d packs were written", got, len(c.packs))
	}

	c.wait(time.Minute) // the compaction times out
	if err := c.m.Savepoint("id", "name", c.now); err != nil {
		t.Fatal(err)
	}
	c.act()
	m := c.m.manifest
	if len(c.packs) != 1 || len(m.Objects) != 1 || m.Objects[0].Key != c.packs[0].Key || len(c.deleted) > 0 {
		t.Fatalf("after %d packs, the manifest has %d objects, and %q are deleted", len(c.packs), len(m.Objects), c.deleted)
	}
	if !slices.Equal(m.Pins[0].Objects, []uint32{0}) || c.m.inlineAllowance() != 1000 {
		t.Errorf("the savepoint holds %v, and the allowance is %d", m.Pins[0].Objects, c.m.inlineAllowance())
	}
}

func TestStopLeavesNoInlineObjects(t *testing.T) {
	c := newInlineRig(t)
	c.inline(10, "t")
	c.progress(0)
	c.m.RequestStop(c.now, c.now.Add(time.Minute))
	c.act()
	if left := checkpoint.InlineBytes(c.m.manifest); left > 0 || len(c.packs) != 1 || c.m.end == nil {
		t.Errorf("%d inline bytes are left after %d packs; the end is %v", left, len(c.packs), c.m.end)
	}
}
