package coord

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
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

// assignTo replaces the groups of a manifest and rebalances it.
func assignTo(manifest *pb.Manifest, groups ...uint32) {
	manifest.Groups = nil
	for _, id := range groups {
		manifest.Groups = append(manifest.Groups, &pb.Group{Id: id})
	}
	assign(manifest, nil, nil)
}

// ownersOf returns the owner of each split and partition as text, and the number that each group
// has of each kind.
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
	live := []uint32{0, 1, 2, 3}
	assignTo(manifest, live...)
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

// When workers join and leave, the assignment is complete, even and stable.
func TestAssign(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		manifest := clusterManifest(1+r.IntN(10), 1+r.IntN(20))
		live := []uint32{0}
		for id := range uint32(12) {
			if r.IntN(2) == 0 && len(live) > 1 {
				live = slices.Delete(live, 0, 1)
			} else if len(live) < 6 {
				live = append(live, id+1)
			}
			assignTo(manifest, live...)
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
			assignTo(manifest, live...)
			if again, _, _ := ownersOf(manifest); !slices.Equal(again, now) {
				t.Fatalf("seed %d: assigning a second time changes %v to %v", seed, now, again)
			}
		}
	}
}

func TestAssignKeepsWhatItCan(t *testing.T) {
	manifest := clusterManifest(6, 12)
	assignTo(manifest, 0, 1, 2)
	was, _, _ := ownersOf(manifest)
	assignTo(manifest, 0, 1, 2, 3)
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

func TestAssignHandsOverOutputs(t *testing.T) {
	for name, c := range map[string]struct{ was, want *pb.Output }{
		"of a remaining group":     {&pb.Output{Group: 2}, &pb.Output{Group: 2}},
		"of a lost group":          {&pb.Output{Group: 3}, &pb.Output{Group: 1, Closed: true}},
		"job-wide":                 {&pb.Output{JobWide: true}, &pb.Output{JobWide: true, Group: 1}},
		"behind a new first group": {&pb.Output{JobWide: true, Group: 2}, &pb.Output{JobWide: true, Group: 1}},
		"job-wide and closed": {
			&pb.Output{JobWide: true, Closed: true}, &pb.Output{JobWide: true, Closed: true, Group: 1},
		},
	} {
		manifest := clusterManifest(1, 1)
		manifest.Outputs = []*pb.Output{c.was}
		assignTo(manifest, 1, 2)
		if !proto.Equal(c.was, c.want) {
			t.Errorf("%s: the output is %v, want %v", name, c.was, c.want)
		}
	}
}

func TestAssignHandsOverDeadLetters(t *testing.T) {
	manifest := clusterManifest(1, 1)
	manifest.DeadSections = []*pb.DeadSection{{Group: 2}, {Group: 3}}
	assignTo(manifest, 1, 2)
	if d := manifest.DeadSections; d[0].Group != 2 || d[1].Group != 1 {
		t.Errorf("dead letters %v, want them with groups 2 and 1", d)
	}
}

// Sources that share a change log have one owner, which changes only when it is lost.
func TestAssignSharedChangeLog(t *testing.T) {
	manifest := clusterManifest(6, 12)
	manifest.Sources = append(manifest.Sources,
		&pb.Source{Name: "orders", ChangeLog: "db", Splits: []*pb.Split{{Id: "a", Group: 2}, {Id: "b"}}},
		&pb.Source{Name: "other", ChangeLog: "other db", Splits: []*pb.Split{{Id: "a", Group: 1}}},
		&pb.Source{Name: "items", ChangeLog: "db", Splits: []*pb.Split{{Id: "a", Group: 1, Ended: true}}})
	for _, c := range []struct{ groups, want []uint32 }{
		{[]uint32{0, 1, 2}, []uint32{2, 2, 1, 2}},
		{[]uint32{0, 1, 2, 3}, []uint32{2, 2, 1, 2}},
		{[]uint32{0, 1, 3}, []uint32{0, 0, 1, 0}},
	} {
		assignTo(manifest, c.groups...)
		var got []uint32
		for src, s := range checkpoint.Splits(manifest) {
			if src.ChangeLog != "" {
				got = append(got, s.Group)
			}
		}
		if _, splits, parts := ownersOf(manifest); !slices.Equal(got, c.want) || len(splits) != len(c.groups) ||
			len(parts) != len(c.groups) {
			t.Errorf("groups %v: the logs belong to %v, want %v; other splits %v, partitions %v",
				c.groups, got, c.want, splits, parts)
		}
	}
}

// The stages have different loads, and one of them has other owners so far.
func TestAssignKeepsImportsWithTheirOwners(t *testing.T) {
	manifest := clusterManifest(1, 8)
	for id := range uint32(2) {
		manifest.Stages = append(manifest.Stages, &pb.Stage{Id: 2 + id, Partitions: checkpoint.EvenPartitions(8)})
	}
	manifest.Stages[2].Imports = []uint32{1}
	manifest.Groups = []*pb.Group{{Id: 0}, {Id: 1}, {Id: 2}}
	busy := loads{}
	for i, p := range manifest.Stages[2].Partitions {
		p.Group, busy[laneKey{3, p.Lo}] = 2, 0.01
		if i == 0 {
			busy[laneKey{3, p.Lo}] = 1
		}
	}
	assign(manifest, busy, nil)
	owners := func(st *pb.Stage) (groups []uint32) {
		for _, p := range st.Partitions {
			groups = append(groups, p.Group)
		}
		return groups
	}
	owner, reader := owners(manifest.Stages[0]), owners(manifest.Stages[2])
	if !slices.Equal(owner, reader) || slices.Contains(reader[1:], reader[0]) {
		t.Errorf("the table has the owners %v, and its reader %v; want equal ones, and a group for the busy one alone", owner, reader)
	}
	if other := owners(manifest.Stages[1]); slices.Equal(other, owner) {
		t.Errorf("an unrelated stage has the same owners %v", other)
	}
}
