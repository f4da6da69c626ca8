package coord

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/plan"
)

// newBehindRig returns a running job with a sink, whose results would be visible at each checkpoint.
func newBehindRig(t *testing.T) *rig {
	r := newRig(t)
	r.m.manifest.Results = []*pb.Result{{Name: "out", Operator: "out", Sink: true}}
	r.register()
	return r
}

func behindFor(age time.Duration) *pb.Progress {
	return &pb.Progress{Rows: 1 + age.Milliseconds(), Backlogs: []*pb.Backlog{{Operator: "src", AgeMs: age.Milliseconds()}}}
}

func TestCheckpointsOfABacklog(t *testing.T) {
	const doubling = "[1 2 4 8 16 32 48]"
	build := func(r *rig) { r.m.manifest.Results = nil }
	for _, c := range []struct {
		name    string
		prepare func(*rig)
		seconds int
		want    string // the seconds at which checkpoints begin
	}{
		{"the interval doubles", func(*rig) {}, 50, doubling},
		{"no result serves yet", build, 50, "[16 32 48]"},
		{"a build after a crash", func(r *rig) {
			build(r)
			r.m.manifest.Incidents = []*pb.Incident{checkpoint.NewIncident(pb.Incident_KILLED, "", "worker", r.now)}
		}, 50, doubling},
		{"a long interval", func(r *rig) { r.m.set.Interval = 20 * time.Second }, 200, "[20 40 80 140 200]"},
		{"a deadline nears", func(r *rig) {
			build(r)
			r.m.set.Deadline = r.now.Add(20 * time.Second)
		}, 7, "[2 4 5 6 7]"},
	} {
		r := newBehindRig(t)
		c.prepare(r)
		var got []int
		for second := range c.seconds + 1 {
			p := behindFor(time.Duration(second) * time.Second)
			r.progress(p)
			if r.m.open != nil {
				got = append(got, second)
				r.report(r.fit(r.m.open.n, p.Rows))
			}
			r.now = r.now.Add(time.Second)
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: got checkpoints at %v, want %s", c.name, got, c.want)
		}
	}
}

func TestWhatEndsALongInterval(t *testing.T) {
	progress := func(change func(*pb.Progress)) func(*rig) {
		return func(r *rig) {
			p := behindFor(time.Minute)
			change(p)
			r.progress(p)
		}
	}
	for name, event := range map[string]func(*rig){
		"catching up":     progress(func(p *pb.Progress) { p.Backlogs = nil }),
		"memory pressure": progress(func(p *pb.Progress) { p.Urgent = true }),
		"a worker's veto": progress(func(p *pb.Progress) { p.KeepsInterval = true }),
		"a fresh read":    func(r *rig) { r.m.RequestSync(false, r.now) },
		"a drain":         func(r *rig) { r.m.RequestDrain(r.now, r.now.Add(time.Minute)) },
	} {
		r := newBehindRig(t)
		r.progress(behindFor(time.Minute))
		r.wait(5 * time.Second)
		r.want("assign gen=1", "large steps: true")
		event(r)
		r.act(true)
		if !slices.Contains(r.log, "snapshot 1 gen=1") {
			t.Errorf("%s: got %q, want a checkpoint", name, r.log)
		}
	}
}

func TestASlowCheckpointLeavesABacklogTimeToRead(t *testing.T) {
	r := newBehindRig(t)
	r.progress(behindFor(time.Minute))
	r.wait(16 * time.Second)
	r.wait(30 * time.Second)
	r.report(r.fit(1, 1))
	if got := r.m.checkpointDue(r.now).Sub(r.now); got != 16*time.Second {
		t.Errorf("the next checkpoint is due in %s, want 16s", got)
	}
}

func TestAResultThatServesKeepsTheInterval(t *testing.T) {
	encoded, err := checkpoint.EncodePlan(&plan.Plan{Nodes: []*plan.Node{
		{ID: 0, Name: "a"},
		{ID: 1, Name: "b"},
		{ID: 2, Name: "of a", Inputs: []int{0}, View: &plan.ViewSpec{}},
		{ID: 3, Name: "backfill", Inputs: []int{0}},
		{ID: 4, Name: "of both", Inputs: []int{1, 3}, View: &plan.ViewSpec{}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	manifest := &pb.Manifest{Plan: encoded, Sources: []*pb.Source{{Live: true}}}
	for behind, want := range map[string]time.Duration{"": 0, "b": 0, "backfill b": 0, "a b": 1, "b a": 2} {
		ages := map[string]time.Duration{}
		for i, operator := range strings.Fields(behind) {
			ages[operator] = time.Duration(i + 1)
		}
		if got, all := leastDelay(manifest, ages); got != want || all != (want > 0) {
			t.Errorf("with the backlogs %v: got %d and %t, want %d", ages, got, all, want)
		}
	}
}

func TestDeferredCompactionsStillBoundLookups(t *testing.T) {
	p := Policy{isDeferred: true}.withDefaults()
	for n, want := range map[int]bool{p.FanIn - 5: false, p.FanIn - 4: true} {
		from, to, _ := p.choose(slices.Repeat([]sortedRun{{size: 1 << 20, rows: 1000}}, n), true)
		if (to > from) != want {
			t.Errorf("%d of %d runs are merged", to-from, n)
		}
	}
}
