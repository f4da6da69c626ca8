package operators

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/plan"
)

// keepRig compares KeepFirst and KeepLast with a loop over all rows in order of time.
type keepRig struct {
	t      *testing.T
	disk   *disk
	node   *Node
	feed   *feed
	op     Operator
	log    *changelog
	m      *topModel
	within int64
	at     base.Time
	sink   map[string]int
}

func (g *keepRig) low() base.Time { return g.at }

func (g *keepRig) open() {
	op, err := topKind{}.Open(g.node, Lane{Store: g.disk.resume(), Now: time.Now})
	if err != nil {
		g.t.Fatal(err)
	}
	g.op = op
}

// output returns a Collector that adds the output to the sink.
func (g *keepRig) output() *tally {
	return &tally{recorder: recorder{t: g.t}, timed: !g.m.spec.Latest, rows: g.sink}
}

func (g *keepRig) mark() (back func()) {
	if g.op != nil && g.m.spec.Latest {
		g.flush("before a barrier")
	}
	present, at, sink := slices.Clone(g.log.present), g.at, maps.Clone(g.sink)
	return func() { g.log.present, g.at, g.sink = slices.Clone(present), at, maps.Clone(sink) }
}

func (g *keepRig) step(name string) {
	got := g.output()
	g.log.since = max(0, int64(g.at)) // no row is late
	if err := g.op.Batch(0, withDictionaries(g.log.r, g.op, 0, g.log.batch(g.feed, 40, true)), got); err != nil || got.n > 0 || len(got.late) > 0 {
		g.t.Fatalf("%s: %d rows before the watermark, %v", name, got.n, err)
	}
	if l, ok := g.op.(*keepLast); ok {
		setRound(l, 1+g.log.r.IntN(20))
		if _, err := l.FlushSome(got); err != nil {
			g.t.Fatalf("%s: %v", name, err)
		}
	}
	if g.log.r.IntN(3) == 0 {
		g.pass(name, max(g.at, 0)+base.Time(g.log.r.IntN(9)))
	}
}

func (g *keepRig) pass(name string, low base.Time) {
	g.at = low
	got := g.output()
	if err := g.op.Watermark(low, got); err != nil {
		g.t.Fatalf("%s: %v", name, err)
	}
	if g.m.spec.Latest {
		g.flush(name)
		return
	}
	rows := slices.Clone(g.log.present)
	slices.SortFunc(rows, g.m.compare)
	last := map[any]int64{}
	var want []plainRow
	for _, r := range rows {
		if at, ok := last[r.vals[0]]; base.Time(r.time) < low && (!ok || g.within > 0 && r.time > at+g.within) {
			last[r.vals[0]] = r.time
			want = append(want, r)
		}
	}
	same(g.t, name, got.text(), tallyOf(g.t, want, true).text())
}

// flush compares the latest row of each run.
func (g *keepRig) flush(name string) {
	got := g.output()
	if err := g.op.(Flusher).Flush(got); err != nil {
		g.t.Fatalf("%s: %v", name, err)
	}
	rows := slices.Clone(g.log.present)
	slices.SortFunc(rows, g.m.compare) // the latest first
	before := map[any]int64{}
	var want []plainRow
	for _, r := range rows {
		if at, ok := before[r.vals[0]]; !ok || g.within > 0 && at > r.time+g.within {
			want = append(want, r)
		}
		before[r.vals[0]] = r.time
	}
	same(g.t, name, got.text(), tallyOf(g.t, want, false).text())
}

// KeepFirst returns the first row of each key, and with a limit the next one that is later by more. KeepLast
// returns the latest row of each run.
func TestKeep(t *testing.T) {
	for seed := range seeds(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		within := int64(r.IntN(3) * r.IntN(20))
		top := plan.TopSpec{N: 1, Latest: r.IntN(2) == 0, Within: time.Duration(within) * time.Microsecond}
		spec := &plan.Node{Name: "keep", Kind: plan.KindTop, Top: &top}
		f := newFeed(t, changeSchema, 0)
		in := RowType{Columns: changeSchema, Timed: true, Key: []string{"key"}}
		out, err := topKind{}.Bind(spec, []RowType{in})
		if err != nil || out.Changelog != top.Latest || out.Timed == top.Latest {
			t.Fatalf("bound %+v, %v", out, err)
		}
		g := &keepRig{
			t:      t,
			disk:   newDisk(t, f.keyFields()),
			node:   &Node{Spec: spec, In: []RowType{in}, Out: out, Key: f.keyFields()},
			feed:   f,
			log:    &changelog{r: r, keys: 1 + r.IntN(100), times: 30, appends: true},
			m:      &topModel{spec: top, timed: true},
			within: within,
			at:     base.NoTime,
			sink:   map[string]int{},
		}
		newHistory(r, g.disk, g).run(fmt.Sprintf("seed %d, %+v", seed, top), 60)
		g.pass(fmt.Sprint("end of seed ", seed), base.EndOfTime)
		if f.open != 0 {
			t.Fatalf("seed %d: %d batches were not released", seed, f.open)
		}
	}
}
