package operators

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/plan"
)

// topModel computes the result of a top from all rows that are present.
type topModel struct {
	spec  plan.TopSpec
	timed bool
	over  *plan.OverSpec // the model is that of an over; nil: of a top
}

// compareBy compares two rows by the columns of the order.
func (m *topModel) compareBy(a, b plainRow) int {
	for _, o := range m.spec.By {
		c := changeSchema.FieldIndices(o.Column)[0]
		if d := m.compareValues(a.vals[c], b.vals[c], o.Descending); d != 0 {
			return d
		}
	}
	return 0
}

func (m *topModel) compareValues(x, y any, descending bool) int {
	switch {
	case x == nil || y == nil:
		return b2i(x == nil) - b2i(y == nil)
	case descending:
		return -comparePlain(x, y)
	}
	return comparePlain(x, y)
}

func (m *topModel) compare(a, b plainRow) int {
	if d := m.compareBy(a, b); d != 0 {
		return d
	}
	if d := cmp.Compare(a.time, b.time); d != 0 && m.timed {
		if m.spec.Latest {
			return -d
		}
		return d
	}
	for c := range a.vals {
		if d := m.compareValues(a.vals[c], b.vals[c], false); d != 0 {
			return d
		}
	}
	return 0
}

// result returns the first rows of each key.
func (m *topModel) result(present []plainRow) (out []plainRow) {
	byKey := map[any][]plainRow{}
	for _, r := range present {
		byKey[r.vals[0]] = append(byKey[r.vals[0]], r)
	}
	for _, rows := range byKey {
		slices.SortFunc(rows, m.compare)
		if m.over != nil {
			out = append(out, m.frames(rows)...)
			continue
		}
		rank := 0
		for i, r := range rows {
			tie := m.spec.Ties && i > 0 && m.compareBy(rows[i-1], r) == 0
			if i >= m.spec.N && !tie {
				break
			}
			if !tie {
				rank = i + 1
			}
			r.vals = slices.Clone(r.vals)
			if m.spec.Rank != "" {
				r.vals = append(r.vals, int64(rank))
			}
			out = append(out, r)
		}
	}
	return out
}

// topRig compares a top with its model after each Flush.
type topRig struct {
	t    *testing.T
	disk *disk
	node *Node
	feed *feed
	op   Operator
	log  *changelog
	m    *topModel
	sink map[string]int // what the output adds up to
	at   base.Time

	round int // size of the rounds in which changes are emitted; 0: as usual, so that there is only one
}

func (g *topRig) low() base.Time { return g.at }

func (g *topRig) open() {
	op, err := kinds[g.node.Spec.Kind].Open(g.node, Lane{Store: g.disk.resume(), Now: time.Now})
	if err != nil {
		g.t.Fatal(err)
	}
	g.op = op
	if g.round > 0 {
		setRound(op, g.round)
	}
}

// mark flushes first, as a lane does before a barrier.
func (g *topRig) mark() (back func()) {
	if g.op != nil {
		g.flush("before a barrier")
	}
	present, sink, at := slices.Clone(g.log.present), maps.Clone(g.sink), g.at
	return func() { g.log.present, g.sink, g.at = slices.Clone(present), maps.Clone(sink), at }
}

func (g *topRig) step(name string) {
	got := &tally{recorder: recorder{t: g.t}, rows: g.sink}
	for range 1 + g.log.r.IntN(3) {
		if err := g.op.Batch(0, needed(g.log.r, g.op, withDictionaries(g.log.r, g.op, 0, g.log.batch(g.feed, 30, g.m.timed))), got); err != nil {
			g.t.Fatalf("%s: %v", name, err)
		}
	}
	if got.n > 0 && g.round == 0 {
		g.t.Fatalf("%s: %d changes before Flush", name, got.n)
	}
	if _, err := g.op.(Flusher).FlushSome(got); err != nil {
		g.t.Fatalf("%s: %v", name, err)
	}
	if g.log.r.IntN(2) == 0 {
		g.flush(name)
	}
}

// flush compares the result with the model's, and the number of changes with the fewest that are
// possible.
func (g *topRig) flush(name string) {
	g.t.Helper()
	want, got := tallyOf(g.t, g.m.result(g.log.present), false), &tally{recorder: recorder{t: g.t}, rows: g.sink}
	least := tallyOf(g.t, g.m.result(g.log.present), false)
	for row, n := range g.sink {
		least.add(row, -n)
	}
	if err := g.op.(Flusher).Flush(got); err != nil {
		g.t.Fatalf("%s: %v", name, err)
	}
	same(g.t, name, got.text(), want.text())
	n := 0
	for _, d := range least.rows {
		n += max(d, -d)
	}
	if got.n != n && g.round == 0 && !g.m.timed && g.m.over == nil { // rows that differ only in their event time replace one another
		g.t.Fatalf("%s: %d changes, want %d", name, got.n, n)
	}
}

// randomTop returns random options.
func randomTop(r *rand.Rand) plan.TopSpec {
	s := plan.TopSpec{N: 1 + r.IntN(4)*r.IntN(2), Latest: r.IntN(2) == 0, Ties: r.IntN(3) == 0}
	for _, c := range r.Perm(3)[:r.IntN(3)] {
		s.By = append(s.By, plan.Order{Column: changeSchema.Field(c + 1).Name, Descending: r.IntN(2) == 0})
	}
	s.Ties = s.Ties && s.By != nil
	if r.IntN(2) == 0 {
		s.Rank = "rank"
	}
	s.Latest = s.Latest || s.By == nil && s.N == 1 // otherwise it is keepFirst
	return s
}

// The result of a top is that of sorting all rows, over streams with and without retractions.
func TestTop(t *testing.T) {
	for seed := range seeds(50) {
		r := rand.New(rand.NewPCG(seed, 0))
		spec, timed, appends := randomTop(r), r.IntN(2) == 0, r.IntN(2) == 0
		timed = timed || spec.Latest || spec.By == nil // otherwise it is refused
		f := newFeed(t, changeSchema, 0)
		in := RowType{Columns: changeSchema, Timed: timed, Key: []string{"key"}, Traits: Traits{Changelog: !appends}}
		node := &plan.Node{Name: "top", Kind: plan.KindTop, Top: &spec}
		out, err := topKind{}.Bind(node, []RowType{in})
		if err != nil || !out.Changelog {
			t.Fatalf("bound %+v, %v", out, err)
		}
		g := &topRig{
			t:    t,
			disk: newDisk(t, f.keyFields()),
			node: &Node{Spec: node, In: []RowType{in}, Out: out, Key: f.keyFields()},
			feed: f,
			log:  &changelog{r: r, keys: 1 + r.IntN(1+r.IntN(100)), times: 1 + r.Int64N(20), appends: appends},
			m:    &topModel{spec: spec, timed: timed},
			sink: map[string]int{},
			at:   base.NoTime,

			round: r.IntN(2) * (1 + r.IntN(20)),
		}
		newHistory(r, g.disk, g).run(fmt.Sprintf("seed %d, %+v, timed %t, appends %t", seed, spec, timed, appends), 60)
		g.flush(fmt.Sprint("end of seed ", seed))
		if f.open != 0 {
			t.Fatalf("seed %d: %d batches were not released", seed, f.open)
		}
	}
}

// Without an event time, no row is the latest, and none is the first of a changelog.
func TestTopWithoutOrder(t *testing.T) {
	for _, c := range []struct {
		spec    plan.TopSpec
		changes bool
		ok      bool
	}{
		{plan.TopSpec{N: 1, Latest: true}, false, false},
		{plan.TopSpec{N: 1}, true, false},
		{plan.TopSpec{N: 1}, false, true}, // the first to arrive
		{plan.TopSpec{N: 1, By: []plan.Order{{Column: "n"}}}, true, true},
	} {
		in := RowType{Columns: changeSchema, Key: []string{"key"}, Traits: Traits{Changelog: c.changes}}
		_, err := topKind{}.Bind(&plan.Node{Name: "top", Kind: plan.KindTop, Top: &c.spec}, []RowType{in})
		if (err == nil) != c.ok {
			t.Errorf("%+v over a changelog %t: %v", c.spec, c.changes, err)
		}
	}
}

// With the end of a window in its key, a top emits each result once, when the watermark has passed it.
func TestTopOfWindows(t *testing.T) {
	for seed := range seeds(50) {
		r := rand.New(rand.NewPCG(seed, 0))
		spec := randomTop(r)
		f := newFeed(t, changeSchema, 0)
		in := RowType{Columns: changeSchema, Timed: true, Key: []string{"key"}, Traits: Traits{Dated: []string{"key"}}}
		in.Changelog = r.IntN(2) == 0
		node := &plan.Node{Name: "top", Kind: plan.KindTop, Top: &spec}
		out, err := topKind{}.Bind(node, []RowType{in})
		if err != nil || out.Changelog || !out.Timed {
			t.Fatalf("bound %+v, %v", out, err)
		}
		g := &datedRig{topRig{
			t:    t,
			disk: newDisk(t, f.keyFields()),
			node: &Node{Spec: node, In: []RowType{in}, Out: out, Key: f.keyFields()},
			feed: f,
			log:  &changelog{r: r, keys: 100, appends: !in.Changelog, dated: true},
			m:    &topModel{spec: spec, timed: true},
			at:   base.NoTime,
		}}
		newHistory(r, g.disk, g).run(fmt.Sprintf("seed %d, %+v", seed, spec), 60)
		g.pass(fmt.Sprint("end of seed ", seed), base.EndOfTime)
		if f.open != 0 {
			t.Fatalf("seed %d: %d batches were not released", seed, f.open)
		}
	}
}

// datedRig compares the results of each watermark with the model's. The key of a row determines its event
// time.
type datedRig struct{ topRig }

func (g *datedRig) mark() (back func()) {
	present, at := slices.Clone(g.log.present), g.at
	return func() { g.log.present, g.at = slices.Clone(present), at }
}

func (g *datedRig) step(name string) {
	got := newTally(g.t, true)
	if err := g.op.Batch(0, needed(g.log.r, g.op, withDictionaries(g.log.r, g.op, 0, g.log.batch(g.feed, 60, true))), got); err != nil || got.n > 0 {
		g.t.Fatalf("%s: %d rows before the watermark, %v", name, got.n, err)
	}
	late := 0
	g.log.present = slices.DeleteFunc(g.log.present, func(r plainRow) bool {
		if base.Time(r.time) < g.at {
			late++
			return true
		}
		return false
	})
	if g.log.appends && late != len(got.late) {
		g.t.Fatalf("%s: %d late rows, want %d", name, len(got.late), late)
	}
	if g.log.r.IntN(3) == 0 {
		g.pass(name, max(g.at, 0)+base.Time(g.log.r.IntN(9)))
	}
}

func (g *datedRig) pass(name string, low base.Time) {
	var due []plainRow
	g.log.present = slices.DeleteFunc(g.log.present, func(r plainRow) bool {
		if base.Time(r.time) < low {
			due = append(due, r)
			return true
		}
		return false
	})
	g.at = low
	got := newTally(g.t, true)
	if err := g.op.Watermark(low, got); err != nil {
		g.t.Fatalf("%s: %v", name, err)
	}
	if err := g.op.(Flusher).Flush(got); err != nil {
		g.t.Fatalf("%s: %v", name, err)
	}
	same(g.t, name, got.text(), tallyOf(g.t, g.m.result(due), true).text())
}
