package during

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

var periodsSchema = arrow.NewSchema([]arrow.Field{
	{Name: "key", Type: types.Int64},
	{Name: "from", Type: types.TimestampTZ},
	{Name: "until", Type: types.TimestampTZ},
	{Name: "stamp", Type: types.TimestampTZ},
}, nil)

// validity is a row of periodsSchema without its stamp.
type validity struct{ key, from, until int64 }

// duringRig compares the operator with the rows whose period contains the time of its clock.
type duringRig struct {
	optest.Recorder
	r       *rand.Rand
	disk    *optest.Disk
	node    *operator.Node
	feed    *optest.Feed
	op      *during
	keys    int64
	now     int64 // only the clock survives a restart
	present []validity
	sink    map[[4]int64]int
}

func (g *duringRig) CurrentWatermark() base.Time { return base.NoTime }

func (g *duringRig) clock() time.Time { return time.UnixMicro(g.now) }

func (g *duringRig) Open() {
	op, err := Kind{}.Open(g.node, operator.Lane{Store: g.disk.Resume(), Now: g.clock})
	if err != nil {
		g.T.Fatal(err)
	}
	g.op = op.(*during)
}

func (g *duringRig) Mark() (back func()) {
	present, sink := slices.Clone(g.present), maps.Clone(g.sink)
	return func() { g.present, g.sink = slices.Clone(present), maps.Clone(sink) }
}

// Emit implements operator.Collector. A retraction must repeat the stamp of its insert.
func (g *duringRig) Emit(b *batch.Batch) error {
	defer b.Release()
	return operator.Each(b, func(i int32) error {
		var row [4]int64
		for c := range row {
			row[c] = batch.Int64s(b.Cols[c])[i]
		}
		if g.sink[row] += int(operator.SignAt(b.Signs, i)); g.sink[row] < 0 {
			return fmt.Errorf("the row %v is retracted without an insert", row)
		}
		return nil
	})
}

func (g *duringRig) changes() *batch.Batch {
	var rows []optest.Row
	var signs []int8
	for range 1 + g.r.IntN(40) {
		x, sign := validity{g.r.Int64N(g.keys), g.now - 2 + g.r.Int64N(6), g.now + g.r.Int64N(8)}, int8(1)
		if n := len(g.present); n > 0 && g.node.In[0].Changelog && g.r.IntN(2) == 0 {
			i := n - 1 - g.r.IntN(min(n, 50))
			x, sign = g.present[i], -1
			g.present = slices.Delete(g.present, i, i+1)
		} else {
			g.present = append(g.present, x)
		}
		rows, signs = append(rows, optest.Row{Vals: []any{x.key, x.from, x.until, int64(0)}}), append(signs, sign)
	}
	b := g.feed.Batch(rows, nil)
	b.Times, b.Signs = nil, signs
	return b
}

func (g *duringRig) Step(name string) {
	g.now += g.r.Int64N(3)
	// Rows may arrive before the timers of their copies have fired.
	err := g.op.Batch(0, g.changes(), g)
	if err == nil {
		err = g.op.Tick(base.Time(g.now), g)
	}
	if err != nil {
		g.T.Fatalf("%s: %v", name, err)
	}
	got, want, hasSteps := map[validity]int{}, map[validity]int{}, false
	for row, n := range g.sink {
		if n > 0 {
			got[validity{row[0], row[1], row[2]}] += n
		}
	}
	for _, x := range g.present {
		if x.from <= g.now && g.now < x.until {
			want[x]++
		}
		hasSteps = hasSteps || max(x.from, x.until) > g.now
	}
	if !maps.Equal(got, want) {
		g.T.Fatalf("%s: at %d, the rows are %v, want %v", name, g.now, got, want)
	}
	if at, ok := g.op.NextTick(); ok && !hasSteps && !g.disk.Bounded {
		g.T.Fatalf("%s: a timer at %d has outlived its rows", name, at)
	}
}

func TestDuring(t *testing.T) {
	begun, unfinished := plan.Col("from").Le(plan.Col("stamp")), plan.Col("stamp").Lt(plan.Col("until"))
	spec := &plan.Node{Name: "d", Kind: plan.KindDuring, During: &plan.DuringSpec{
		Stamp: "stamp", Watches: []plan.Watch{{Value: begun}, {Value: unfinished}}, Where: new(begun.And(unfinished)),
	}}
	for seed := range optest.Seeds(60) {
		in := []operator.RowType{{Columns: periodsSchema, Key: []string{"key"}}}
		in[0].Changelog = seed%4 > 0
		out, err := Kind{}.Bind(spec, in)
		if err != nil {
			t.Fatal(err)
		}
		r, f := rand.New(rand.NewPCG(seed, 0)), optest.NewFeed(t, periodsSchema, 0)
		g := &duringRig{
			Recorder: optest.Recorder{T: t},
			r:        r,
			disk:     optest.NewDisk(t, f.KeyFields()),
			node:     &operator.Node{Spec: spec, In: in, Out: out, Key: f.KeyFields()},
			feed:     f,
			keys:     1 + r.Int64N(1+r.Int64N(100)),
			now:      1000,
			sink:     map[[4]int64]int{},
		}
		g.disk.Clock, g.disk.Spills = g.clock, seed%2 == 1
		optest.NewHistory(r, g.disk, g).Run(fmt.Sprint("seed ", seed), 80)
		if f.Open != 0 {
			t.Fatalf("seed %d: %d batches were not released", seed, f.Open)
		}
	}
}
