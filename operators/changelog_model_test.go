package operators

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/plan"
)

// changeSchema has the columns of the changelogs in tests. The first one is the key.
var changeSchema = arrow.NewSchema([]arrow.Field{
	{Name: "key", Type: int64Type},
	{Name: "n", Type: int64Type, Nullable: true},
	{Name: "f", Type: float64Type},
	{Name: "s", Type: arrow.BinaryTypes.String, Nullable: true},
}, nil)

// changelog makes random changes: it inserts rows, and retracts some of those that are present.
type changelog struct {
	r       *rand.Rand
	present []plainRow
	keys    int
	times   int64 // the number of different event times
	since   int64 // the first one
	appends bool  // nothing is retracted
	dated   bool  // the key is the event time
}

func (c *changelog) next() (row plainRow, sign int8) {
	if n := len(c.present); n > 0 && !c.appends && c.r.IntN(5) < 2 {
		i := c.r.IntN(n)
		row = c.present[i]
		c.present = slices.Delete(c.present, i, i+1)
		return row, -1
	}
	row = plainRow{time: c.since + c.r.Int64N(max(1, c.times)), vals: []any{
		c.r.Int64N(int64(c.keys)), c.r.Int64N(4), float64(c.r.IntN(3)), strings.Repeat("x", c.r.IntN(3)),
	}}
	for i := range row.vals {
		if c.r.IntN(6) == 0 && changeSchema.Field(i).Nullable {
			row.vals[i] = nil
		}
	}
	if c.dated {
		row.time = row.vals[0].(int64)
	}
	c.present = append(c.present, row)
	return row, 1
}

// batch returns up to n changes as a batch, in which some other rows are not selected.
func (c *changelog) batch(f *feed, n int, timed bool) *batch.Batch {
	var rows []plainRow
	var signs []int8
	var sel []int32
	for range c.r.IntN(n + 1) {
		if c.r.IntN(8) == 0 { // not selected
			rows, signs = append(rows, plainRow{1, []any{int64(0), int64(9), 9.0, "no"}}), append(signs, 1)
			continue
		}
		row, sign := c.next()
		sel = append(sel, int32(len(rows)))
		rows, signs = append(rows, row), append(signs, sign)
	}
	if len(sel) == len(rows) && c.r.IntN(2) == 0 {
		sel = nil
	} else if sel == nil {
		sel = []int32{}
	}
	b := f.batch(rows, sel)
	if b.Signs = signs; !slices.Contains(signs, -1) && c.r.IntN(2) == 0 {
		b.Signs = nil
	}
	if !timed {
		b.Times = nil
	}
	return b
}

// tally is a Collector that adds up signed rows. Its keys are rows as text.
type tally struct {
	recorder
	timed bool
	rows  map[string]int
	n     int // rows received
}

func newTally(t testing.TB, timed bool) *tally {
	return &tally{recorder: recorder{t: t}, timed: timed, rows: map[string]int{}}
}

// add adds a row with a sign.
func (y *tally) add(row string, sign int) {
	if y.rows[row] += sign; y.rows[row] == 0 {
		delete(y.rows, row)
	}
}

// Emit implements Collector.
func (y *tally) Emit(b *batch.Batch) error {
	defer b.Release()
	if (b.Times != nil) != y.timed {
		y.t.Fatalf("the rows have event times: %t, want %t", b.Times != nil, y.timed)
	}
	return each(b, func(i int32) error {
		p := plainRow{vals: make([]any, len(b.Cols))}
		for c, col := range b.Cols {
			p.vals[c] = plainValue(col, int(i))
		}
		if y.timed {
			p.time = b.Times[i]
		}
		sign := 1
		if b.Signs != nil {
			sign = int(b.Signs[i])
		}
		y.n++
		y.add(p.String(), sign)
		return nil
	})
}

// text returns the rows that are present, with their numbers.
func (y *tally) text() (out []string) {
	for row, n := range y.rows {
		out = append(out, fmt.Sprint(row, " x", n))
	}
	slices.Sort(out)
	return out
}

// tallyOf returns the number of each row of a list.
func tallyOf(t testing.TB, rows []plainRow, timed bool) *tally {
	y := newTally(t, timed)
	for _, r := range rows {
		if !timed {
			r.time = 0
		}
		y.add(r.String(), 1)
	}
	return y
}

// Changes describes the net change of each batch. Adding up inserts and deletes gives the rows that are
// present.
func TestChanges(t *testing.T) {
	f := newFeed(t, changeSchema, 0)
	in := RowType{Columns: changeSchema, Traits: Traits{Changelog: true}}
	spec := &plan.Node{Name: "c", Kind: plan.KindChanges, Changes: &plan.ChangesSpec{Op: "op"}}
	out, err := changesKind{}.Bind(spec, []RowType{in})
	if err != nil || out.Changelog {
		t.Fatalf("bound %+v, %v", out, err)
	}
	for seed := range seeds(300) {
		op, err := changesKind{}.Open(&Node{Spec: spec, In: []RowType{in}, Out: out}, Lane{})
		if err != nil {
			t.Fatal(err)
		}
		c := &changelog{r: rand.New(rand.NewPCG(seed, 0)), keys: 2}
		total := map[string]int{}
		for range 10 {
			got := newTally(t, false)
			before := tallyOf(t, c.present, false)
			if err := op.Batch(0, c.batch(f, 40, false), got); err != nil {
				t.Fatal(err)
			}
			changed := 0
			for line, n := range got.rows {
				row, insert := strings.CutSuffix(line, " insert]")
				if row += "]"; !insert {
					row, n = strings.TrimSuffix(line, " delete]")+"]", -n
				}
				if total[row] += n; total[row] == 0 {
					delete(total, row)
				}
				changed += max(n, -n)
			}
			now := tallyOf(t, c.present, false)
			same(t, fmt.Sprint("rows after seed ", seed), (&tally{rows: total}).text(), now.text())
			for row, n := range before.rows {
				now.add(row, -n)
			}
			least := 0
			for _, n := range now.rows {
				least += max(n, -n)
			}
			if changed != least || got.n != least {
				t.Fatalf("seed %d: %d rows with %d changes, want %d", seed, got.n, changed, least)
			}
		}
		if f.open != 0 {
			t.Fatalf("seed %d: %d batches were not released", seed, f.open)
		}
	}
}

// finalRig compares final with the list of rows that are present.
type finalRig struct {
	t    *testing.T
	disk *disk
	node *Node
	feed *feed
	op   *final
	log  *changelog
	at   base.Time
}

func (g *finalRig) low() base.Time { return g.at }

func (g *finalRig) open() {
	op, err := finalKind{}.Open(g.node, Lane{Store: g.disk.resume(), Now: time.Now})
	if err != nil {
		g.t.Fatal(err)
	}
	g.op = op.(*final)
}

func (g *finalRig) mark() (back func()) {
	present, at := slices.Clone(g.log.present), g.at
	return func() { g.log.present, g.at = slices.Clone(present), at }
}

func (g *finalRig) step(name string) {
	got := newTally(g.t, false)
	err := g.op.Batch(0, g.log.batch(g.feed, 30, false), got)
	if err == nil && g.log.r.IntN(4) == 0 {
		g.at = max(g.at, 0) + 1
		err = g.op.Watermark(g.at, got)
	}
	if err == nil {
		err = g.op.Flush(got)
	}
	if err != nil || got.n != 0 {
		g.t.Fatalf("%s: %d rows before the end of the input, %v", name, got.n, err)
	}
}

// Final returns the rows that are present at the end of the input. If the input goes on, the next end
// returns the changes since then.
func TestFinal(t *testing.T) {
	in := RowType{Columns: changeSchema, Traits: Traits{Changelog: true}}
	spec := &plan.Node{Name: "f", Kind: plan.KindFinal}
	out, err := finalKind{}.Bind(spec, []RowType{in})
	if err != nil || out.Changelog {
		t.Fatalf("bound %+v, %v", out, err)
	}
	for seed := range seeds(60) {
		r := rand.New(rand.NewPCG(seed, 0))
		f := newFeed(t, changeSchema, 0)
		g := &finalRig{
			t:    t,
			disk: newDisk(t, f.keyFields()),
			node: &Node{Spec: spec, In: []RowType{in}, Out: out, Key: f.keyFields()},
			feed: f,
			log:  &changelog{r: r, keys: 1 + r.IntN(300)},
			at:   base.NoTime,
		}
		h := newHistory(r, g.disk, g)
		got := newTally(t, false)
		for range 2 { // ends of the input
			h.run(fmt.Sprint("seed ", seed), 40)
			if err := g.op.Watermark(base.EndOfTime, got); err != nil {
				t.Fatal(err)
			}
			if err := g.op.Flush(got); err != nil {
				t.Fatal(err)
			}
			same(t, fmt.Sprint("result of seed ", seed), got.text(), tallyOf(t, g.log.present, false).text())
			h.commit()
			g.disk.freeze(base.EndOfTime)()
			g.disk.low = max(g.at, 0) // as checkpoint.Reopened sets it
			g.open()
			h.kept, h.saved = g.mark(), nil
		}
		if f.open != 0 {
			t.Fatalf("seed %d: %d batches were not released", seed, f.open)
		}
	}
}
