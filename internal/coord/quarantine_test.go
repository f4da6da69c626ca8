package coord

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// crash kills a worker that has work, and reconnects it.
func (c *clusterRig) crash(id WorkerID) {
	c.t.Helper()
	if !slices.Contains(c.runners(), id) {
		c.t.Fatalf("worker %s has no work", id)
	}
	c.kill(id)
	c.join(id)
}

func TestCrashingWorkerIsQuarantined(t *testing.T) {
	c := newClusterRig(t, "a", "b")
	for range crashLimit - 1 {
		c.crash("b")
		c.wait(settle)
	}
	for i, seconds := range []time.Duration{10, 20, 40} {
		c.crash("b")
		c.progress(0)
		c.wantWhy(Why{Slow: []string{
			fmt.Sprintf("worker b has failed %d times, and gets no work for another %ds", crashLimit+i, seconds),
		}})
		c.open()
		c.report("a")
		c.wait(seconds * time.Second)
		c.want("a", fmt.Sprintf("committed epoch=%d", i+1))
		c.wait(settle)
		c.wantRunners("a", "b")
	}
	c.wait(maxQuarantine) // the crashes are forgotten
	c.crash("b")
	c.wait(settle)
	c.wantRunners("a", "b")
}

// A quarantined worker usually reconnects while the restart that it has caused is being committed.
func TestQuarantinedWorkerCausesNoRestart(t *testing.T) {
	c := newClusterRig(t, "a", "b")
	for range crashLimit - 1 {
		c.crash("b")
		c.wait(settle)
	}
	clear(c.inbox)
	c.slow = true
	c.crash("b")
	c.slow = false
	c.commit()
	c.wait(minQuarantine / 2)
	c.want("a", "assign epoch=0")
}

func TestPausedCoordinatorQuarantinesNoWorker(t *testing.T) {
	c := newClusterRig(t, "a", "b")
	c.m.set.Silence = 5 * time.Second
	c.wait(9 * time.Second)
	if len(c.m.members) != 0 || len(c.m.quarantine) != 0 {
		t.Errorf("%d workers remain, and these are blamed: %v", len(c.m.members), c.m.quarantine)
	}
}

func TestOnlyWorkerIsNotQuarantined(t *testing.T) {
	c := newClusterRig(t, "a")
	for range 2 * crashLimit {
		c.crash("a")
		clear(c.inbox)
		c.wait(settle)
		c.want("a", "assign epoch=0")
		c.wantWhy(Why{})
	}
}

// loadFor sends a load report of each runner every second. Workers that are not in lanes process
// 1,000 rows in a fifth of their time.
func (c *clusterRig) loadFor(d time.Duration, lanes map[WorkerID]*pb.LaneLoad) {
	c.t.Helper()
	for range d / time.Second {
		for _, id := range c.runners() {
			l := lanes[id]
			if l == nil {
				l = &pb.LaneLoad{Stage: 1, Busy: 0.2, RowsPerSecond: 1000}
			}
			c.send(id, &pb.Progress{Load: &pb.Load{Lanes: []*pb.LaneLoad{l}}})
		}
		c.wait(time.Second)
	}
}

func TestSlowWorkerIsEvicted(t *testing.T) {
	c := newClusterRig(t, "a", "b", "c")
	slow := &pb.LaneLoad{Stage: 1, Busy: 1, RowsPerSecond: 500}
	c.loadFor(slowAfter, map[WorkerID]*pb.LaneLoad{"c": slow})
	c.want("c")
	c.loadFor(time.Second, map[WorkerID]*pb.LaneLoad{"c": slow})
	c.want("c", "stop reconnect=true")
	c.wantRunners("a", "b")
	c.join("c")
	if x := c.m.manifest.Incidents; len(x) != 1 || x[0].Text != "worker c was 10 times slower than the others" {
		t.Errorf("incidents %v", x)
	}
	c.wantWhy(Why{Slow: []string{"worker c was 10 times slower than the others, and gets no work for another 9m59s"}})
	// If the next owner is slow too, the work is the cause.
	c.loadFor(2*slowAfter, map[WorkerID]*pb.LaneLoad{"b": slow})
	c.wantRunners("a", "b")
	c.wait(maxQuarantine)
	c.wantRunners("a", "b", "c")
}

func TestBusyWorkerStays(t *testing.T) {
	for name, lane := range map[string]*pb.LaneLoad{
		"hot key":            {Stage: 1, Busy: 1, Full: 1, RowsPerSecond: 5000},
		"somewhat slower":    {Stage: 1, Busy: 1, RowsPerSecond: 2000},
		"slow, but keeps up": {Stage: 1, Busy: 0.5, RowsPerSecond: 100},
		"rate limit":         {Stage: 1, Busy: 1, Throttled: 0.9, RowsPerSecond: 10},
		"alone in its stage": {Stage: 2, Busy: 1, RowsPerSecond: 10},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterRig(t, "a", "b", "c")
			c.loadFor(3*slowAfter, map[WorkerID]*pb.LaneLoad{"c": lane})
			c.want("c")
		})
	}
}

// A checkpoint that times out evicts a worker only if it waits for no other.
func TestStuckWorkerIsEvicted(t *testing.T) {
	c := newClusterRig(t, "a", "b", "c")
	c.open()
	c.barrier(0, 1, "a")
	c.wait(time.Minute)
	c.want("c", "notice 1", "assign epoch=0")
	c.progress(0)
	c.open()
	c.barrier(0, 1, "a", "b")
	c.wait(time.Minute)
	c.wantRunners("a", "b")
	c.join("c")
	c.progress(0)
	c.wantWhy(Why{Slow: []string{"worker c did not finish its checkpoint, and gets no work for another 10m0s"}})
}
