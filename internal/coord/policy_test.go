package coord

import (
	"fmt"
	"math/rand"
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// plan returns the compactions for a group.
func (p Policy) plan(manifest *pb.Manifest, group uint32, n uint64, busy []task) []planned {
	return p.tasks(manifest, p.usage(manifest), group, n, busy)
}

// sized returns a manifest with one partition whose references have the given sizes, oldest first. Each
// is in an object of its own.
func sized(sizes ...int64) *pb.Manifest {
	p := &pb.Partition{Hi: checkpoint.HashSpace}
	manifest := &pb.Manifest{
		Format: checkpoint.Format,
		Job:    "job",
		Run:    "r",
		Term:   1,
		Groups: []*pb.Group{{}},
		Stages: []*pb.Stage{{Id: 1, Partitions: []*pb.Partition{p}}},
	}
	for i, s := range sizes {
		manifest.Objects = append(manifest.Objects, &pb.Object{Key: fmt.Sprint("o", i), Size: s})
		p.Refs = append(p.Refs, &pb.Reference{Table: "t", Object: uint32(i), Length: s, Hi: checkpoint.HashSpace})
	}
	return manifest
}

func repeat(n int, size int64) []int64 {
	a := make([]int64, n)
	for i := range a {
		a[i] = size
	}
	return a
}

// If periods overlap, references are not merged past an older one that may hold the same keys.
func TestPolicyMergesNothingAcrossOverlaps(t *testing.T) {
	manifest := sized(repeat(14, 1<<10)...)
	refs := manifest.Stages[0].Partitions[0].Refs
	for _, r := range refs {
		r.PeriodLo, r.PeriodHi = 0, 10
	}
	refs[4].PeriodHi = 40
	tasks := Policy{FanIn: 40}.withDefaults().plan(manifest, 0, 7, nil) // lookups read far fewer references
	if len(tasks) != 1 {
		t.Fatalf("%d tasks, want 1", len(tasks))
	}
	k := tasks[0].Compaction
	if n, first := len(k.Inputs), tasks[0].Objects[k.Inputs[0].Object].Key; n != 9 || first != "o5" || k.Bottom {
		t.Errorf(
			"merges %d references from %s on, at the bottom: %t; want 9 from o5 on, not at the bottom",
			n, first, k.Bottom)
	}
	refs[4].Table = "other"
	tasks = Policy{}.withDefaults().plan(manifest, 0, 7, nil)
	if len(tasks) != 1 || len(tasks[0].Compaction.Inputs) != 13 || !tasks[0].Compaction.Bottom {
		t.Errorf("plans %v, want a task of 13 at the bottom", tasks)
	}
}

// While the bucket does not answer reads, compactions fail and references pile up. The coordinator plans after
// each commit and must stay responsive.
func TestPolicyAfterManyFailures(t *testing.T) {
	manifest := sized(repeat(1000, 1<<10)...)
	for i, r := range manifest.Stages[0].Partitions[0].Refs {
		r.Table = []string{"t", "other"}[i%2]
	}
	began := time.Now()
	if tasks := (Policy{}).withDefaults().plan(manifest, 0, 7, nil); len(tasks) == 0 {
		t.Error("nothing is compacted")
	}
	if took := time.Since(began); tier.IsAlone() && took > time.Second {
		t.Errorf("a plan for 1000 references took %s", took)
	}
}

func TestPolicyChooses(t *testing.T) {
	const kb, mb = int64(1 << 10), int64(1 << 20)
	for _, c := range []struct {
		name     string
		sizes    []int64
		from, to int // from == to: none
		bottom   bool
	}{
		{"nothing", nil, 0, 0, false},
		{"one", []int64{mb}, 0, 0, false},
		{"seven small", repeat(7, kb), 0, 0, false},
		{"eight small", repeat(8, kb), 0, 8, true},
		{"eight small on a big one", append([]int64{100 * mb}, repeat(8, kb)...), 1, 9, false},
		{"a third above the bottom", []int64{99 * mb, 28 * mb, 5 * mb}, 0, 3, true},
		{"less than a third", []int64{99 * mb, 28 * mb, 4 * mb}, 0, 0, false},
		{"four of a tier", []int64{1000 * mb, 5 * mb, 5 * mb, 5 * mb, 5 * mb}, 1, 5, false},
		{"a tier with small ones between", []int64{1000 * mb, 5 * mb, kb, 5 * mb, 5 * mb, kb, 5 * mb}, 1, 7, false},
		{"more than one compaction may read", []int64{2400 * mb, 800 * mb}, 0, 2, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			manifest := sized(c.sizes...)
			tasks := Policy{WholeBytes: 2 << 30}.withDefaults().plan(manifest, 0, 7, nil)
			if c.from == c.to {
				if len(tasks) > 0 {
					t.Fatalf("compacts %v", tasks)
				}
				return
			}
			if len(tasks) != 1 {
				t.Fatalf("%d tasks", len(tasks))
			}
			k := tasks[0].Compaction
			var from, n = -1, 0
			for _, in := range k.Inputs {
				key := tasks[0].Objects[in.Object].Key
				if from < 0 {
					_, _ = fmt.Sscanf(key, "o%d", &from)
				}
				if want := fmt.Sprint("o", from+n); key != want {
					t.Errorf("input %d is %s, want %s", n, key, want)
				}
				n++
			}
			if from != c.from || from+n != c.to || k.Bottom != c.bottom || k.Term != 1 || k.Snapshot != 7 {
				t.Errorf(
					"references %d-%d, bottom %v, term %d, snapshot %d; want %d-%d, bottom %v",
					from, from+n, k.Bottom, k.Term, k.Snapshot, c.from, c.to, c.bottom)
			}
		})
	}
}

func TestRoundSparesRunsWithManyMoreRows(t *testing.T) {
	for _, c := range []struct {
		name   string
		rows   []int64 // the runs that precede eight of two rows each
		inputs int
	}{
		{"a table with few rows", []int64{60}, 9},
		{"a table with many rows", []int64{5000}, 8},
		{"two tiers", []int64{5000, 500}, 8},
		{"a small second run", []int64{5000, 30}, 9},
		{"two similar runs", []int64{5000, 2000}, 10},
	} {
		rows := slices.Concat(c.rows, repeat(8, 2))
		manifest := sized(repeat(len(rows), 2<<10)...)
		for i, r := range manifest.Stages[0].Partitions[0].Refs {
			r.Rows = rows[i]
		}
		tasks := Policy{}.withDefaults().forRound().plan(manifest, 0, 7, nil)
		if len(tasks) != 1 {
			t.Fatalf("%s: %d tasks", c.name, len(tasks))
		}
		if k := tasks[0].Compaction; len(k.Inputs) != c.inputs || k.Bottom != (c.inputs == len(rows)) {
			t.Errorf("%s: %d runs are merged, at the bottom: %t; want %d", c.name, len(k.Inputs), k.Bottom, c.inputs)
		}
	}
}

func TestPolicySkips(t *testing.T) {
	p := Policy{}.withDefaults()
	manifest := sized(repeat(8, 100)...)
	part := manifest.Stages[0].Partitions[0]
	at := keySpace{stage: 1, hi: checkpoint.HashSpace, table: "t"}
	under := task{at: at, inputs: []refID{idOf(part.Refs[0], manifest.Objects), idOf(part.Refs[1], manifest.Objects)}}
	if tasks := p.plan(manifest, 0, 1, []task{under}); len(tasks) > 0 {
		t.Error("plans to merge the inputs of a running compaction")
	}
	for i := range 3 { // now 9 references are newer than the running compaction
		manifest.Objects = append(manifest.Objects, &pb.Object{Key: fmt.Sprint("newer", i), Size: 100})
		part.Refs = append(part.Refs, &pb.Reference{
			Table:  "t",
			Object: uint32(len(manifest.Objects) - 1),
			Length: 100,
			Hi:     checkpoint.HashSpace,
		})
	}
	if tasks := p.plan(manifest, 0, 1, []task{under}); len(tasks) != 1 || len(tasks[0].Compaction.Inputs) != 9 ||
		tasks[0].Compaction.Bottom {
		t.Errorf("plans %v, want the references newer than the running compaction", tasks)
	}
	if tasks := p.plan(manifest, 1, 1, nil); len(tasks) > 0 {
		t.Error("plans compactions for another group's partitions")
	}
	if tasks := p.plan(manifest, 0, 1, make([]task, p.Tasks)); len(tasks) > 0 {
		t.Error("plans more compactions than allowed")
	}
}

// A period that the watermark has passed is still in use as long as the manifest lists it: its
// windows accept late rows, or its timers use the other clock. It is compacted like any other.
func TestPolicyCompactsBehindTheWatermark(t *testing.T) {
	manifest := sized(repeat(8, 100)...)
	part := manifest.Stages[0].Partitions[0]
	for _, r := range part.Refs {
		r.PeriodLo, r.PeriodHi = 10, 20
	}
	part.HasWatermark, part.WatermarkUs = true, 20
	if tasks := (Policy{}).withDefaults().plan(manifest, 0, 1, nil); len(tasks) != 1 {
		t.Errorf("%d tasks, want 1", len(tasks))
	}
}

func TestPolicyApportionsSegments(t *testing.T) { // a quarter of a segment counts for each of four partitions
	manifest := sized(1 << 20)
	part := manifest.Stages[0].Partitions[0]
	for range 3 {
		part.Refs = append(part.Refs, part.Refs[0])
	}
	if got, _ := measure(manifest).apportioned(part.Refs[0]); got != 1<<18 {
		t.Errorf("share %d, want %d", got, 1<<18)
	}
}

// When there are many dead bytes, the objects with the smallest live share are rewritten. Small
// references in them are merged with their small neighbors.
func TestPolicyEmptiesSparseObjects(t *testing.T) {
	const mb = int64(1 << 20)
	p := Policy{WholeBytes: 2 << 30}.withDefaults()
	for _, c := range []struct {
		name  string
		sizes []int64 // of references
		dead  []int64 // additional dead bytes in their objects
		want  []string
	}{
		{"a tenth is dead", []int64{100 * mb, mb}, []int64{0, 9 * mb}, nil},
		{"more, and small", []int64{100 * mb, mb / 8, mb / 8, mb / 8}, []int64{0, 0, 20 * mb, 0},
			[]string{"o1", "o2", "o3"}},
		{"more, and large", []int64{100 * mb, 8 * mb, mb / 8}, []int64{0, 20 * mb, 0}, []string{"o1"}},
		{"the sparsest", []int64{100 * mb, 8 * mb, 9 * mb}, []int64{0, 4 * mb, 90 * mb}, []string{"o2"}},
		{"little in all", []int64{1000, 100}, []int64{0, 1000}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			manifest := sized(c.sizes...)
			for i, d := range c.dead {
				manifest.Objects[i].Size += d
			}
			var got []string
			for _, x := range p.plan(manifest, 0, 1, nil) {
				for _, in := range x.Compaction.Inputs {
					got = append(got, x.Objects[in.Object].Key)
				}
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("merges %v, want %v", got, c.want)
			}
		})
	}
	manifest := sized(100*mb, mb)
	manifest.Objects[1].Size += 20 * mb
	manifest.Pins = []*pb.Pin{{Id: "p", Objects: []uint32{1}}}
	if len(p.plan(manifest, 0, 1, nil)) > 0 {
		t.Error("rewrites an object that a pin keeps")
	}
	manifest.Pins = nil
	manifest.Outputs = []*pb.Output{{Sections: []*pb.Section{{Object: 1, Offset: mb, Length: 10}}}}
	if len(p.plan(manifest, 0, 1, nil)) > 0 {
		t.Error("rewrites an object that contains an output")
	}
}

// The outputs of one compaction, which have ascending hash ranges, count as a single reference.
func TestPolicyTakesTilesTogether(t *testing.T) {
	const mb = int64(1 << 20)
	manifest := sized(60*mb, 60*mb, 60*mb, 60*mb, 30*mb, 30*mb, 20*mb)
	refs := manifest.Stages[0].Partitions[0].Refs
	for i, r := range refs[:4] {
		r.Lo, r.Hi = uint64(i)<<30, uint64(i+1)<<30
	}
	refs[2].Lo, refs[2].Continues = refs[2].Lo-1, true // a large key spans two of them
	p := Policy{WholeBytes: 2 << 30}.withDefaults()
	if n := len(sortedRuns(refs, []int{0, 1, 2, 3, 4, 5, 6}, measure(manifest))); n != 4 {
		t.Errorf("%d sorted runs, want 4", n)
	}
	tasks := p.plan(manifest, 0, 1, nil)
	if len(tasks) != 1 || len(tasks[0].Compaction.Inputs) != 7 || !tasks[0].Compaction.Bottom {
		t.Errorf(
			"plans %v, want a full merge, because the newer references have a third of the oldest one's size", tasks)
	}
}

// Only a fraction of the state is compacted at a time, because inputs and outputs coexist in the
// bucket. Small compactions do not queue behind large compactions.
func TestPolicyBudget(t *testing.T) {
	const mb = int64(1 << 20)
	manifest := sized()
	manifest.Stages[0].Partitions = checkpoint.EvenPartitions(8)
	for i, part := range manifest.Stages[0].Partitions {
		// A full merge is due, or else one of the small references.
		sizes := append([]int64{100 * mb, 40 * mb}, repeat(8, 1000)...)
		if i < 2 {
			sizes = append([]int64{130 * mb}, repeat(8, 1000)...)
		}
		for j, n := range sizes {
			manifest.Objects = append(manifest.Objects, &pb.Object{Key: fmt.Sprintf("o%d.%d", i, j), Size: n})
			part.Refs = append(part.Refs, &pb.Reference{
				Table:  "t",
				Object: uint32(len(manifest.Objects) - 1),
				Length: n,
				Lo:     part.Lo,
				Hi:     part.Hi,
			})
		}
	}
	p := Policy{}.withDefaults()
	var long, short int
	var busy []task
	for _, x := range p.plan(manifest, 0, 1, nil) {
		busy = append(busy, task{at: x.at, bytes: x.bytes, inputs: inputsOf(x.Compaction, x.Objects)})
		if quick(x.bytes) {
			short++
		} else {
			long++
		}
	}
	if long != 1 || short != 2+5 {
		t.Errorf("%d long tasks and %d short ones, want 1 and 7, even if a long one has to wait", long, short)
	}
	if again := p.plan(manifest, 0, 1, busy); len(again) > 0 {
		t.Errorf("%d more tasks while the long one is running", len(again))
	}
}

// Overlapping periods are merged into the widest one if a lookup reads too many references in
// all of them together.
func TestPolicyMergesOverlappingBuckets(t *testing.T) {
	manifest := sized(repeat(17, 1<<10)...)
	for i, r := range manifest.Stages[0].Partitions[0].Refs {
		r.PeriodLo, r.PeriodHi = 0, 80
		if i > 2 {
			r.PeriodLo = int64(i%2) * 40
			r.PeriodHi = r.PeriodLo + 40
		}
	}
	p := Policy{Level0: 20}.withDefaults() // nothing else is due
	if tasks := p.plan(manifest, 0, 1, nil); len(tasks) > 0 {
		t.Errorf("plans %v, although a lookup reads only 10 references", tasks)
	}
	p.FanIn = 14
	tasks := p.plan(manifest, 0, 1, nil)
	if len(tasks) != 1 || len(tasks[0].Compaction.Inputs) != 17 || !tasks[0].Compaction.Bottom {
		t.Errorf("plans %v, want one task with all references", tasks)
	}
}

// Read and write amplification stay bounded for any write pattern.
func TestPolicyBoundsFanIn(t *testing.T) {
	for seed := range int64(20) {
		r := rand.New(rand.NewSource(seed))
		p := Policy{}.withDefaults()
		var sizes []int64
		var wrote, rewrote int64
		most := 0
		for range 3000 {
			s := int64(1) << (8 + r.Intn(14))
			wrote += s
			sizes = append(sizes, s)
			most = max(most, len(sizes))
			runs := make([]sortedRun, len(sizes))
			for i, n := range sizes {
				runs[i].size = n
			}
			from, to, _ := p.choose(runs, true)
			if to-from == 1 || from == to {
				continue
			}
			n := sum(sizes[from:to])
			rewrote += n
			sizes = append(append(append([]int64(nil), sizes[:from]...), n), sizes[to:]...)
		}
		t.Logf(
			"seed %d: %d MiB rewrote %.1f times, at most %d references",
			seed, wrote>>20, float64(rewrote)/float64(wrote), most)
		if most >= p.FanIn {
			t.Errorf("seed %d: %d references", seed, most)
		}
		if rewrote > 15*wrote {
			t.Errorf("seed %d: each byte was rewritten %.1f times", seed, float64(rewrote)/float64(wrote))
		}
	}
}

func BenchmarkPlan(b *testing.B) { // the cost for each commit if nothing is due
	manifest := sized()
	manifest.Stages[0].Partitions = checkpoint.EvenPartitions(256)
	for i, p := range manifest.Stages[0].Partitions {
		for j := range 6 {
			manifest.Objects = append(manifest.Objects, &pb.Object{Key: fmt.Sprint(i, j), Size: 100})
			p.Refs = append(p.Refs, &pb.Reference{
				Table:  "t",
				Object: uint32(len(manifest.Objects) - 1),
				Length: 100,
				Lo:     p.Lo,
				Hi:     p.Hi,
			})
		}
	}
	p := Policy{}.withDefaults()
	for b.Loop() {
		if len(p.plan(manifest, 0, 1, nil)) > 0 {
			b.Fatal("something was due")
		}
	}
}
