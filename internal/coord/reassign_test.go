package coord

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

func TestWorkersJoinInOneRestart(t *testing.T) {
	c := newClusterRig(t, "a")
	for _, id := range []WorkerID{"b", "c", "d"} {
		c.join(id)
		c.wait(settle / 2)
	}
	c.want("a")
	c.wait(time.Hour)
	c.wantRunners("a", "b", "c", "d")
	for _, id := range c.runners() {
		c.want(id, "assign epoch=0")
	}
}

// A planned change commits the rows that have been read, in the same manifest as the new
// assignment.
func TestPlannedChangeTakesCheckpointFirst(t *testing.T) {
	for name, x := range map[string]struct {
		change func(*clusterRig)
		cause  string
		want   []WorkerID
	}{
		"join":  {func(c *clusterRig) { c.join("c"); c.wait(settle) }, "of workers", []WorkerID{"a", "b", "c"}},
		"leave": {func(c *clusterRig) { c.send("b", &pb.Leave{}); c.wait(settle) }, "of workers", []WorkerID{"a"}},
		"rescale": {func(c *clusterRig) {
			if err := c.m.Rescale(8, c.now); err != nil {
				c.t.Fatal(err)
			}
			c.act()
		}, "to 8 partitions", []WorkerID{"a", "b"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterRig(t, "a", "b")
			c.m.set.Interval = time.Hour
			c.progress(5)
			x.change(c)
			c.want("a", "snapshot 1 hold=true")
			c.wait(2 * time.Second)
			why := fmt.Sprintf("a change %s has been waiting for a checkpoint for 2s", x.cause)
			if got := c.m.Status(c.now).Why().Stuck; !slices.Contains(got, why) {
				t.Errorf("the diagnosis is %q, want %q in it", got, why)
			}
			c.report("a", "b")
			c.want("a", "assign epoch=1")
			c.wantRunners(x.want...)
			if name == "leave" {
				c.want("b", "snapshot 1 hold=true", "stop reconnect=false")
			}
			if n := checkpoint.CountOf(c.m.manifest.Stages[1]); (n == 8) != (name == "rescale") {
				t.Errorf("%d partitions", n)
			}
			if len(c.m.manifest.Incidents) > 0 {
				t.Errorf("incidents %v", c.m.manifest.Incidents)
			}
		})
	}
}

func TestLeavingWorkerDoesNotWaitForever(t *testing.T) {
	c := newClusterRig(t, "a", "b")
	c.open()
	c.send("b", &pb.Leave{})
	c.wait(settle + lastCheckpointTimeout)
	c.want("a", "assign epoch=0")
	c.want("b", "stop reconnect=false")
}

func TestLastWorkerLeaves(t *testing.T) {
	for _, rows := range []bool{false, true} {
		c := newClusterRig(t, "a")
		c.send("task", &pb.Register{Stages: []uint32{1}}) // it cannot take over alone
		if rows {
			c.open()
		}
		c.send("a", &pb.Leave{})
		c.wait(settle)
		if rows {
			c.want("a")
			c.report("a")
			c.want("a", "committed epoch=1", "stop reconnect=false")
		} else {
			c.want("a", "stop reconnect=false")
		}
	}
}

func TestLostWorkerRestartsAllAtOnce(t *testing.T) {
	c := newClusterRig(t, "a", "b", "c")
	c.open()
	r, stale := c.reportOf("a"), c.reportOf("b")
	r.Objects = []*pb.Object{{Key: checkpoint.NewPaths("job").Pack(1, 1, "abandoned")}}
	c.send("a", r)
	c.kill("c")
	c.wantRunners("a", "b")
	if !slices.Equal(c.deleted, []string{r.Objects[0].Key}) || c.sweeps != 1 || len(c.m.manifest.Incidents) != 1 {
		t.Errorf("deleted %q, %d sweeps, incidents %v", c.deleted, c.sweeps, c.m.manifest.Incidents)
	}
	// The restart makes the other groups of the old generation fail, which causes no further
	// restart.
	c.send("b", &pb.Register{Generation: stale.Generation})
	c.send("b", stale)
	c.want("a", "assign epoch=0")
	c.send("b", &pb.Register{Generation: c.generation("b")})
	c.want("a", "assign epoch=0")
}

func TestSilentWorkerIsRemoved(t *testing.T) {
	c := newClusterRig(t, "a", "b")
	c.m.set.Silence = 5 * time.Second
	c.wait(4 * time.Second)
	c.send("a", &pb.Progress{})
	c.wait(time.Second)
	c.want("a", "assign epoch=0")
	c.want("b", "stop reconnect=true")
}

func TestCompleteCheckpointSurvivesFailure(t *testing.T) {
	c := newClusterRig(t, "a", "b")
	c.m.set.CommitGap = time.Second
	c.open()
	c.report("a", "b")
	c.kill("b")
	c.wait(time.Second)
	c.want("a", "assign epoch=1")
}

// Workers start only from a manifest in which every group has one.
func TestFailureDuringRestart(t *testing.T) {
	c := newClusterRig(t, "a", "b", "c")
	c.slow = true
	c.kill("c")
	c.kill("b")
	c.join("d") // must not postpone the recovery
	c.commit()
	c.want("a")
	c.commit()
	c.wantRunners("a", "d")
}

// A worker that disconnects before it gets work must not interrupt the others.
func TestPassingWorkerCausesNoRestart(t *testing.T) {
	c := newClusterRig(t, "a", "b")
	c.join("c")
	c.kill("c")
	c.wait(time.Hour)
	c.want("a")
	if c.m.Status(c.now).Moving {
		t.Error("a reassignment is still pending")
	}
}

// The driver reads its clock again for Next, so a deadline can pass right after an input.
func TestNextReportsOverdueReassignment(t *testing.T) {
	c := newClusterRig(t, "a")
	c.join("b")
	if at := c.m.Next(c.now.Add(settle)); !at.Equal(c.now.Add(settle)) {
		t.Errorf("the next tick is at %v, want %v", at, c.now.Add(settle))
	}
}

// After a takeover, each worker gets the group whose state is in its disk cache.
func TestReconnectingWorkerKeepsItsGroup(t *testing.T) {
	c := newClusterRig(t, "a", "b", "c")
	was := c.groups
	before, _, _ := ownersOf(c.m.manifest)
	c.begin(checkpoint.TakeOver(c.m.manifest))
	c.join("new", "c", "a")
	c.wait(settle)
	for id, old := range map[WorkerID]WorkerID{"a": "a", "c": "c", "new": "b"} {
		if got, want := c.groups[id].GetGroup(), was[old].Group; got != want {
			t.Errorf("worker %s has group %d, want %d", id, got, want)
		}
	}
	if after, _, _ := ownersOf(c.m.manifest); !slices.Equal(before, after) {
		t.Errorf("the assignment has changed from %v to %v", before, after)
	}
}

// After any history, the driver never spins, and the job commits again once the failures have
// ended.
func TestRandomMembership(t *testing.T) {
	for seed := range uint64(50) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r, c := rand.New(rand.NewPCG(seed, 0)), newClusterRig(t)
			c.slow, c.m.set.CommitGap = true, time.Duration(r.IntN(2))*time.Second
			for range 150 {
				c.randomStep(r)
			}
			c.slow = false
			c.commit()
			c.join("last")
			c.wait(time.Hour)
			epoch := c.m.manifest.Epoch
			for range 4 { // a pending change, or the end of a quarantine, may restart the job in between
				c.progress(r.Int64())
				c.wait(settle)
				c.report(c.runners()...)
				c.wait(settle)
			}
			if c.m.manifest.Epoch == epoch {
				t.Errorf("nothing is committed: %q", c.m.Status(c.now).Why())
			}
		})
	}
}

func (c *clusterRig) randomStep(r *rand.Rand) {
	id := WorkerID(rune('a' + r.IntN(4)))
	switch r.IntN(16) {
	case 0, 1, 2:
		c.send(id, &pb.Register{Generation: c.generation(id)})
	case 3:
		c.kill(id)
	case 4:
		c.send(id, &pb.Leave{})
	case 5:
		_ = c.m.Rescale(1+r.IntN(8), c.now) // refused during another change
		c.act()
	case 6, 7:
		c.progress(r.Int64N(3))
	case 8:
		c.report(id)
	case 9:
		c.report(c.runners()...)
	case 10, 11, 12:
		c.commit()
	default:
		c.wait(time.Duration(1<<r.IntN(8)) * time.Second / 2)
	}
}

// After a rescale to one partition, a group may own nothing but an open output.
func TestOnlyWorkerInheritsTheOutputOfAnIdleGroup(t *testing.T) {
	manifest := clusterManifest(1, 1)
	manifest.Stages = append(manifest.Stages, &pb.Stage{Id: 2, Partitions: checkpoint.EvenPartitions(1)})
	manifest.Groups = []*pb.Group{{Id: 0}, {Id: 1}}
	manifest.Outputs = []*pb.Output{{Group: 1}}
	c := &clusterRig{t: t, now: time.Unix(1000, 0)}
	c.begin(manifest)
	c.join("a")
	c.wait(settle)
	if out := c.m.manifest.Outputs[0]; c.groups["a"] == nil || out.Group != c.groups["a"].Group {
		t.Errorf("the output belongs to group %d, but the only worker has the assignment %v", out.Group, c.groups["a"])
	}
}
