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

func clusterManifest(splits, partitions int) *pb.Manifest {
	src := &pb.Source{Name: "src"}
	for i := range splits {
		src.Splits = append(src.Splits, &pb.Split{Id: fmt.Sprint(i), Bounded: true})
	}
	return checkpoint.FreshManifest(nil, checkpoint.Start{
		Job:     "job",
		Run:     "run",
		Now:     time.Unix(1, 0),
		Sources: []*pb.Source{src},
		Stages:  []*pb.Stage{{Id: 1, Partitions: checkpoint.EvenPartitions(partitions)}},
	})
}

// owners returns the owner of each split and partition as text, and the number that each group has
// of each kind.
func ownersOf(manifest *pb.Manifest) (who []string, splits, parts map[uint32]int) {
	splits, parts = map[uint32]int{}, map[uint32]int{}
	for _, sp := range manifest.Sources[0].Splits {
		who = append(who, fmt.Sprint("s", sp.Id, " ", sp.Group))
		splits[sp.Group]++
	}
	for _, p := range manifest.Stages[0].Partitions {
		who = append(who, fmt.Sprint("p", p.Lo, " ", p.Group))
		parts[p.Group]++
	}
	return who, splits, parts
}

// Readable splits and their waiting successors are each spread evenly over the groups.
func TestAssignDividesSplitsThatWait(t *testing.T) {
	manifest := clusterManifest(200, 1)
	for _, sp := range manifest.Sources[0].Splits[100:] {
		sp.After = []string{"99"}
	}
	live := []uint32{0, newGroup(manifest), newGroup(manifest), newGroup(manifest)}
	assign(manifest, live, nil)
	now, later := map[uint32]int{}, map[uint32]int{}
	for _, sp := range manifest.Sources[0].Splits {
		if len(sp.After) == 0 {
			now[sp.Group]++
		} else {
			later[sp.Group]++
		}
	}
	for _, g := range live {
		if now[g] != 25 || later[g] != 25 {
			t.Errorf("group %d has %d splits to read now and %d that wait, want 25 of each", g, now[g], later[g])
		}
	}
}

// When workers join and leave, the assignment is complete and even and moves no more than
// necessary. Every group whose share changes gets a new generation.
func TestAssign(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		manifest := clusterManifest(1+r.IntN(10), 1+r.IntN(20))
		live := []uint32{0}
		for range 12 {
			if r.IntN(2) == 0 && len(live) > 1 {
				live = slices.Delete(live, 0, 1)
			} else if id := newGroup(manifest); len(live) < 6 {
				live = append(live, id)
			}
			was, _, _ := ownersOf(manifest)
			generations := map[uint32]uint64{}
			for _, g := range manifest.Groups {
				generations[g.Id] = g.Generation
			}
			changed := assign(manifest, slices.Clone(live), nil)
			if err := checkpoint.Validate(manifest); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			now, splits, parts := ownersOf(manifest)
			for what, n := range map[string]map[uint32]int{"splits": splits, "partitions": parts} {
				least, most, total := 1<<30, 0, 0
				for _, g := range live {
					least, most, total = min(least, n[g]), max(most, n[g]), total+n[g]
				}
				if most-least > 1 {
					t.Fatalf("seed %d: %s are assigned as %v", seed, what, n)
				}
				all := len(manifest.Sources[0].Splits)
				if what == "partitions" {
					all = len(manifest.Stages[0].Partitions)
				}
				if total != all {
					t.Fatalf("seed %d: only %d of %d %s belong to live groups", seed, total, all, what)
				}
			}
			if again := assign(manifest, slices.Clone(live), nil); len(again) > 0 {
				t.Fatalf("seed %d: assigning a second time changes groups %v", seed, again)
			}
			if slices.Equal(was, now) && len(changed) > 0 && checkpoint.Distributed(manifest) {
				t.Fatalf("seed %d: nothing moves, but groups %v restart", seed, changed)
			}
			for _, g := range manifest.Groups {
				if raised := g.Generation > generations[g.Id]; raised != slices.Contains(changed, g.Id) {
					t.Fatalf(
						"seed %d: group %d has a new generation: %v; groups to restart: %v",
						seed, g.Id, raised, changed)
				}
			}
		}
	}
}

func TestAssignKeepsWhatItCan(t *testing.T) {
	manifest := clusterManifest(6, 12)
	for range 2 {
		newGroup(manifest)
	}
	assign(manifest, []uint32{0, 1, 2}, nil)
	was, _, _ := ownersOf(manifest)
	newGroup(manifest)
	assign(manifest, []uint32{0, 1, 2, 3}, nil)
	now, _, _ := ownersOf(manifest)
	moved := 0
	for i := range was {
		if was[i] != now[i] {
			moved++
		}
	}
	if moved != 4 { // one split and three partitions move to the fourth worker
		t.Errorf("a fourth worker moves %d of 18 splits and partitions, want 4:\n%v\n%v", moved, was, now)
	}
}

// The group that gets an output does not restart, so it would never learn that the output is open.
func TestOpenOutputsOfALostGroupAreClosed(t *testing.T) {
	manifest := checkpoint.FreshManifest(nil, checkpoint.Start{
		Job:     "job",
		Run:     "run",
		Sources: []*pb.Source{{Name: "src", Splits: []*pb.Split{{Id: "a"}}}},
	})
	manifest.Groups = append(manifest.Groups, &pb.Group{Id: 1})
	manifest.Outputs = []*pb.Output{{Sink: "s", Range: "mine", Number: 1}, {Sink: "s", Range: "lost", Number: 2, Group: 1}}
	if changed := assign(manifest, []uint32{0}, nil); len(changed) != 0 {
		t.Fatalf("groups %v restart, want none", changed)
	}
	if o := manifest.Outputs[0]; o.Closed {
		t.Error("the output of a remaining group is closed")
	}
	if o := manifest.Outputs[1]; !o.Closed || o.Group != 0 {
		t.Errorf("the lost group's output is %v, want it closed and owned by group 0", o)
	}
}

// A job that must stay together has one owner, which changes only when it is lost.
func TestAssignTogether(t *testing.T) {
	manifest := clusterManifest(6, 12)
	manifest.SingleGroup = true
	newGroup(manifest)
	newGroup(manifest)
	owner := func(live ...uint32) uint32 {
		t.Helper()
		assign(manifest, live, nil)
		owners := checkpoint.Owners(manifest)
		if len(owners) != 1 || !slices.Contains(live, owners[0]) {
			t.Fatalf("with the groups %v, the owners are %v", live, owners)
		}
		return owners[0]
	}
	first := owner(0, 1, 2)
	if again := owner(2, 1, 0); again != first {
		t.Errorf("the job moves from group %d to %d for nothing", first, again)
	}
	owner((first+1)%3, (first+2)%3)
}

// A single-group job keeps a transactional output open for its next owner, unless new rows could
// then overtake another output.
func TestAssignHandsOverOutput(t *testing.T) {
	for _, c := range []struct {
		other *pb.Output
		open  bool
	}{
		{&pb.Output{Range: "g0", Number: 4, Layout: 2, Closed: true}, true},
		{&pb.Output{Range: "g1", Number: 4, Layout: 1, Closed: true}, true},
		{&pb.Output{Range: "g1", Number: 4, Layout: 2, Closed: true}, false},
		{&pb.Output{Range: "g1", Number: 4, Layout: 1, Group: 1}, false},
	} {
		manifest, o := clusterManifest(1, 1), &pb.Output{Range: "g0", Number: 5, Layout: 2}
		manifest.SingleGroup, manifest.Outputs = true, []*pb.Output{c.other, o}
		next := newGroup(manifest)
		restarts := assign(manifest, []uint32{next}, nil)
		if o.Closed == c.open || o.Group != next || !slices.Contains(restarts, next) {
			t.Errorf("beside %v: output %v and restarts %v, want open: %t", c.other, o, restarts, c.open)
		}
	}
}
