package coord

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// topics returns sources with the given numbers of unbounded splits.
func topics(splits ...int) (all []*pb.Source) {
	for i, n := range splits {
		src := &pb.Source{Name: fmt.Sprint("t", i)}
		for k := range n {
			src.Splits = append(src.Splits, &pb.Split{Id: fmt.Sprint(k)})
		}
		all = append(all, src)
	}
	return all
}

func splitGroups(manifest *pb.Manifest) (groups []uint32) {
	for _, s := range checkpoint.Splits(manifest) {
		groups = append(groups, s.Group)
	}
	return groups
}

func TestAssignSplits(t *testing.T) {
	for name, c := range map[string]struct {
		splits    []int
		rows      []float64 // negative: unknown
		was, want []uint32  // of three groups
	}{
		"topics of one partition": {[]int{1, 1, 1}, nil, []uint32{0, 0, 0}, []uint32{0, 1, 2}},
		"each topic is spread":    {[]int{3, 3}, nil, []uint32{0, 0, 0, 0, 0, 0}, []uint32{0, 2, 1, 1, 2, 0}},
		"balanced":                {[]int{4}, []float64{9, 4, 10, 5}, []uint32{2, 0, 1, 0}, []uint32{2, 0, 1, 0}},
		"unknown is not idle":     {[]int{4}, []float64{90, -1, 0, 0}, []uint32{0, 0, 1, 2}, []uint32{0, 1, 2, 2}},
		"few rows may be expensive": {
			[]int{2, 3}, []float64{3e6, 3e6, 1200, 1200, 1200}, []uint32{0, 1, 2, 2, 2}, []uint32{0, 1, 2, 0, 1},
		},
		"busy topics of one partition": {
			[]int{1, 1, 1, 1}, []float64{900, 900, 5, 5}, []uint32{0, 0, 1, 2}, []uint32{0, 1, 2, 2},
		},
		"beside a huge lag": {
			[]int{5}, []float64{1e9, 42e3, 42e3, 0, 0}, []uint32{0, 1, 1, 2, 2}, []uint32{0, 1, 2, 2, 1},
		},
		"no single move helps": {
			[]int{8}, []float64{8, 8, 3, 3, 3, 3, 3, 3},
			[]uint32{0, 0, 1, 1, 1, 2, 2, 2}, []uint32{0, 1, 2, 2, 2, 0, 1, 2},
		},
	} {
		manifest := &pb.Manifest{Sources: topics(c.splits...)}
		d, i := demands{}, 0
		for src, s := range checkpoint.Splits(manifest) {
			s.Group = c.was[i]
			if c.rows != nil && c.rows[i] >= 0 {
				d[splitKey{src.Name, s.Id}] = c.rows[i]
			}
			i++
		}
		assignSplits(manifest, d, []uint32{0, 1, 2})
		if got := splitGroups(manifest); !slices.Equal(got, c.want) {
			t.Errorf("%s: the splits have groups %v, want %v", name, got, c.want)
		}
	}
}

func TestTasksGetSplitsByLag(t *testing.T) {
	source, keyed := []uint32{0}, []uint32{1}
	manifest := &pb.Manifest{
		Groups:  []*pb.Group{{Id: 0, Stages: keyed}, {Id: 1, Stages: source}, {Id: 2, Stages: source}},
		Sources: topics(1, 1, 1),
	}
	assign(manifest, nil, new(traffic).demands([]SplitStatus{
		{Source: "t0", ID: "0", LagRows: 10},
		{Source: "t1", ID: "0", LagRows: 500},
		{Source: "t2", ID: "0", LagRows: -1, LagBytes: 1e6},
	}))
	if got, want := splitGroups(manifest), []uint32{2, 2, 1}; !slices.Equal(got, want) {
		t.Errorf("the splits have groups %v, want %v", got, want)
	}
}

func randomSources(r *rand.Rand) (*pb.Manifest, demands) {
	manifest := &pb.Manifest{Sources: topics(r.IntN(30), r.IntN(9), r.IntN(9), r.IntN(3), 1)}
	d := demands{}
	sometimes := func() string { return []string{"a", "b", "", "", "", ""}[r.IntN(6)] }
	for _, src := range manifest.Sources {
		src.ChangeLog = sometimes()
		src.Twins = sometimes()
		src.Sequential = r.IntN(5) == 0
		for i, s := range src.Splits {
			s.Group = r.Uint32N(9)
			s.Ended = r.IntN(6) == 0
			if i > 0 && r.IntN(6) == 0 {
				s.After = []string{"0"}
			}
			if r.IntN(5) > 0 {
				d[splitKey{src.Name, s.Id}] = float64(r.IntN(1 << r.IntN(12)))
			}
		}
	}
	return manifest, d
}

// checkOwners checks that all splits have live owners, and share them where they must.
func checkOwners(t *testing.T, seed uint64, manifest *pb.Manifest) {
	t.Helper()
	owners := map[any]uint32{}
	for src, s := range checkpoint.Splits(manifest) {
		if checkpoint.GroupOf(manifest, s.Group) == nil {
			t.Fatalf("seed %d: split %s of %s has the lost group %d", seed, s.Id, src.Name, s.Group)
		}
		twin, isTwin := checkpoint.TwinKeyOf(src, s)
		ties := map[any]bool{twin: isTwin, src.ChangeLog: src.ChangeLog != "", src: src.Sequential && !s.Ended}
		for tie, applies := range ties {
			if !applies {
				continue
			}
			if g, ok := owners[tie]; ok && g != s.Group {
				t.Fatalf("seed %d: groups %d and %d share %v", seed, g, s.Group, tie)
			}
			owners[tie] = s.Group
		}
	}
}

func TestRandomPlacements(t *testing.T) {
	tier.Integration(t)
	for seed := range uint64(150) {
		r := rand.New(rand.NewPCG(seed, 0))
		manifest, d := randomSources(r)
		for id := range 1 + r.Uint32N(6) {
			manifest.Groups = append(manifest.Groups, &pb.Group{Id: 2 * id})
		}
		live := checkpoint.GroupsIn(manifest, 0)
		assignSplits(manifest, d, live)
		checkOwners(t, seed, manifest)
		for _, bundles := range bundlesOf(manifest, d) {
			p := currentPlacement(bundles, live)
			for i, b := range bundles {
				if b.weight == 0 || slices.Index(p.owner, p.owner[i]) == i {
					continue // Each group keeps its heaviest bundle.
				}
				if p.isLighter(p.sources[b.source], p.lightest(b.source), p.owner[i], b.weight) {
					t.Fatalf("seed %d: a move of %d from group %d would level %v", seed, b.weight, p.owner[i], p.load)
				}
			}
		}
		was := splitGroups(manifest)
		assignSplits(manifest, d, live)
		if !slices.Equal(splitGroups(manifest), was) {
			t.Fatalf("seed %d: assigning a second time changes %v to %v", seed, was, splitGroups(manifest))
		}

		for i, s := range slices.Concat(manifest.Sources[0].Splits, manifest.Sources[1].Splits) {
			if r.IntN(3) == 0 {
				s.Group, was[i] = unplaced, unplaced
			}
		}
		assignNewSplits(manifest, d)
		checkOwners(t, seed, manifest)
		for i, g := range splitGroups(manifest) {
			if was[i] != unplaced && was[i] != g {
				t.Fatalf("seed %d: a discovery has moved split %d while it is being read", seed, i)
			}
		}
	}
}

// topicModel is a topic that the workers of a clusterRig read at up to 1000 rows per second each.
type topicModel struct {
	*clusterRig
	rates, read, lag map[string]int64 // by split
	hidesLag         bool
	isKeyBound       bool // the source lanes wait for a keyed lane of worker b
}

func newTopicModel(t *testing.T, splits int, workers ...WorkerID) *topicModel {
	c := newClusterRig(t)
	manifest := clusterManifest(splits, 4)
	for _, s := range manifest.Sources[0].Splits {
		s.Bounded = false
	}
	c.begin(manifest)
	c.join(workers...)
	c.wait(settle)
	return &topicModel{clusterRig: c, rates: map[string]int64{}, read: map[string]int64{}, lag: map[string]int64{}}
}

// load sets the rates of a worker's first splits, and silences its other splits.
func (c *topicModel) load(id WorkerID, rates ...int64) {
	for _, s := range checkpoint.SplitsOf(c.m.manifest, c.groups[id].Group) {
		c.rates[s.Id] = 0
		if len(rates) > 0 {
			c.rates[s.Id], rates = rates[0], rates[1:]
		}
	}
}

// run returns the number of restarts within some seconds.
func (c *topicModel) run(seconds int) uint64 {
	before := c.m.manifest.Generation
	for range seconds {
		c.wait(time.Second)
		for id, rate := range c.rates {
			c.lag[id] += rate
		}
		for _, id := range c.runners() {
			c.send(id, &pb.Progress{Load: c.readSecond(c.groups[id].Group)})
		}
	}
	return c.m.manifest.Generation - before
}

func (c *topicModel) readSecond(group uint32) *pb.Load {
	var waiting int64
	for _, s := range checkpoint.SplitsOf(c.m.manifest, group) {
		waiting += c.lag[s.Id]
	}
	rows := min(waiting, 1000)
	l := &pb.Load{Lanes: []*pb.LaneLoad{{Busy: float64(rows) / 1000, RowsPerSecond: float64(rows)}}}
	if c.isKeyBound {
		source := l.Lanes[0]
		if group == c.groups["b"].Group {
			l.Lanes = append(l.Lanes, &pb.LaneLoad{Stage: 1, Busy: 1})
		}
		source.Busy, source.Blocked = 0, source.Busy
	}
	for src, s := range checkpoint.SplitsOf(c.m.manifest, group) {
		n := c.lag[s.Id] * rows / max(1, waiting)
		c.lag[s.Id] -= n
		c.read[s.Id] += n
		x := &pb.SplitLoad{Source: src.Name, Id: s.Id, Rows: c.read[s.Id], LagRows: c.lag[s.Id], LagBytes: -1}
		if c.hidesLag {
			x.LagRows = -1
		}
		l.Splits = append(l.Splits, x)
	}
	return l
}

// If load moves to splits of one worker, they are separated within a minute, and only if that helps.
func TestSplitsFollowTheLoad(t *testing.T) {
	tier.Integration(t)
	for name, x := range map[string]struct {
		a, b, c    []int64
		hidesLag   bool
		isKeyBound bool
		restarts   uint64
	}{
		"two busy splits":       {a: []int64{700, 700}, restarts: 1},
		"without a known lag":   {a: []int64{700, 700}, hidesLag: true, restarts: 1},
		"beside a hotter split": {a: []int64{700, 700}, b: []int64{3000}, restarts: 1},
		"the worker keeps up":   {a: []int64{480, 480}},
		"a hot key":             {a: []int64{800, 800}, isKeyBound: true},
		"one hot split":         {a: []int64{2000, 100}},
		"all are behind":        {a: []int64{600, 600, 300}, b: []int64{600, 600}, c: []int64{600, 600}},
	} {
		c := newTopicModel(t, 9, "a", "b", "c")
		c.hidesLag = x.hidesLag
		c.isKeyBound = x.isKeyBound
		c.load("c", 400, 400)
		c.run(20)
		c.load("a", x.a...)
		c.load("b", x.b...)
		c.load("c", x.c...)
		got := []uint64{c.run(30), c.run(30), c.run(120)}
		if want := []uint64{0, x.restarts, 0}; !slices.Equal(got, want) {
			t.Errorf("%s: %v restarts in the first half minute, the second, and later; want %v", name, got, want)
		}
		for id, rate := range c.rates {
			if rate == 700 && c.lag[id] > 0 {
				t.Errorf("%s: split %s still has a lag of %d", name, id, c.lag[id])
			}
		}
	}
}

func TestMovesBackOffUntilTheJobKeepsUp(t *testing.T) {
	tier.Integration(t)
	c := newTopicModel(t, 12, "a", "b", "c")
	// secondsToMove overloads the worker with the most splits.
	secondsToMove := func() (seconds int) {
		clear(c.rates)
		clear(c.lag)
		counts := map[uint32]int{}
		for _, g := range splitGroups(c.m.manifest) {
			counts[g]++
		}
		fullest := slices.MaxFunc(c.runners(), func(a, b WorkerID) int {
			return counts[c.groups[a].Group] - counts[c.groups[b].Group]
		})
		c.load(fullest, 900, 900)
		for seconds < 300 && c.run(1) == 0 {
			seconds++
		}
		return seconds
	}
	for _, want := range []int{30, 60, 120} {
		if got := secondsToMove(); got < want || got > want+20 {
			t.Errorf("a move after %d seconds, want about %d", got, want)
		}
	}
	clear(c.rates)
	c.run(250)
	if got := secondsToMove(); got > 50 {
		t.Errorf("a move after %d seconds although the job had caught up, want about 30", got)
	}
}

// After a restart, the lag is at first unknown. It must neither count as zero, nor later as new rows.
func TestInputAcrossARestart(t *testing.T) {
	c := newTopicModel(t, 2, "a", "b")
	c.load("b", 3000)
	c.run(20)
	before := c.m.Status(c.now).Input
	c.kill("b")
	c.hidesLag = true
	c.run(5)
	if got, want := c.m.Status(c.now).Input, (Input{25_000, 35_000, before.Basis}); got != want {
		t.Errorf("while the lag is unknown: %+v, want %+v", got, want)
	}
	c.hidesLag = false
	c.run(5)
	if got, want := c.m.Status(c.now).Input, (Input{30_000, 60_000, before.Basis + 1}); got != want {
		t.Errorf("once the lag is known: %+v, want %+v", got, want)
	}
}

// Files that leave the manifest still count, and still tell the size of a row.
// New files are placed by size.
func TestInputAcrossRetiredFiles(t *testing.T) {
	c := newClusterRig(t, "a", "b")
	src := c.m.manifest.Sources[0]
	src.Live = true
	for _, s := range src.Splits {
		s.Ended, s.Rows, s.Bytes = true, 100, 1000
	}
	before := c.m.Status(c.now).Input
	l := checkpoint.Listing{Source: src.Name, Known: src.Splits}
	for i, bytes := range []int64{1000, 1000, 3000, 1000} {
		l.Now = append(l.Now, &pb.Split{Id: fmt.Sprint("new", i), Bounded: true, Bytes: bytes})
	}
	c.m.Discovered(c.now, l)
	c.act()
	if got, want := c.m.Status(c.now).Input, (Input{400, 600, before.Basis}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got, want := splitGroups(c.m.manifest), []uint32{1, 1, 0, 1}; !slices.Equal(got, want) {
		t.Errorf("the files have groups %v, want %v", got, want)
	}
}
