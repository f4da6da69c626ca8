package operators

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/plan"
)

// runningRun runs an aggregation without windows and compares its result after each flush with that of
// brute force over all rows that are present.
type runningRun struct {
	*windowRun // makes random rows
	node       *Node
	op         *running
	filters    []testFilter // by aggregate
	present    []plainRow
	result     map[any]string // by key: what the operator has emitted
	round      int            // size of the rounds in which changes are emitted; 0: as usual, so that there is only one
}

// testFilter is a condition as an expression and in Go. A row for which it fails is a dead letter.
type testFilter struct {
	expr  *plan.Expr
	holds func(r plainRow) (yes, fails bool)
}

// testFilters returns conditions over the columns of windowInput.
func testFilters() []testFilter {
	i, b, failing := sabot.Col("i").Gt(0), sabot.Col("b"), sabot.Lit(10).Div(sabot.Col("d")).Ge(0)
	return []testFilter{
		{nil, func(plainRow) (bool, bool) { return true, false }},
		{&i, func(r plainRow) (bool, bool) { v, ok := r.vals[1].(int64); return ok && v > 0, false }},
		{&b, func(r plainRow) (bool, bool) { v, ok := r.vals[7].(bool); return ok && v, false }},
		{&failing, func(r plainRow) (bool, bool) { v, ok := r.vals[3].(int64); return ok && v > 0, ok && v == 0 }},
	}
}

func newRunningRun(t *testing.T, seed uint64, changelog bool) *runningRun {
	w := newWindowRun(t, seed, plan.SessionWindow) // whose floats have exact sums
	w.huge = false
	in := w.feed.schema
	aggs := everyAgg(in)
	for _, c := range in.Fields()[1:] {
		if resultType(plan.SumAgg, c.Type) != nil {
			aggs = append(aggs, sabot.SumDistinct(c.Name).As("sum_distinct_"+c.Name))
		}
	}
	if changelog {
		aggs = slices.DeleteFunc(aggs, func(a sabot.Agg) bool { return a.Func == plan.ApproxDistinctAgg })
	}
	w.r.Shuffle(len(aggs), func(i, j int) { aggs[i], aggs[j] = aggs[j], aggs[i] })
	aggs = aggs[:1+w.r.IntN(12)]
	r := &runningRun{windowRun: w, result: map[any]string{}}
	filters := testFilters()
	for i := range aggs {
		f := filters[0]
		if w.r.IntN(2) == 0 {
			f = filters[w.r.IntN(len(filters))]
		}
		aggs[i].Filter, r.filters = f.expr, append(r.filters, f)
	}
	spec := &plan.Node{Name: "a", Kind: plan.KindAggregate, Aggregate: &plan.AggregateSpec{Aggs: aggs}}
	rows := RowType{From: "in", Columns: in, Timed: true, Key: []string{"key"}, Traits: Traits{Changelog: changelog}}
	out, err := aggregateKind{}.Bind(spec, []RowType{rows})
	if err != nil {
		t.Fatal(err)
	}
	r.node = &Node{Spec: spec, In: []RowType{rows}, Out: out}
	r.disk = newDisk(t, w.feed.keyFields())
	r.round = w.r.IntN(2) * (1 + w.r.IntN(20))
	r.open()
	return r
}

// open implements rig.
func (r *runningRun) open() {
	op, err := aggregateKind{}.Open(r.node, Lane{Store: r.disk.resume()})
	if err != nil {
		r.feed.t.Fatal(err)
	}
	r.op = op.(*running)
	if r.round > 0 {
		setRound(r.op, r.round)
	}
}

// step implements rig. It flushes the operator, or passes it a batch of new rows and, over a changelog,
// retractions of some that are present.
func (r *runningRun) step(name string) {
	t := r.feed.t
	t.Helper()
	if r.r.IntN(4) == 0 {
		r.flush(name)
		return
	}
	rows := r.rows()
	signs, sel := batch.Inserts(len(rows)), deselect(r.r, len(rows))
	var dead []plainRow
	for i, row := range rows {
		if sel != nil && !slices.Contains(sel, int32(i)) {
			continue
		}
		if n := len(r.present); r.node.In[0].Changelog && n > 0 && r.r.IntN(2) == 0 {
			k := r.r.IntN(n)
			rows[i], signs[i] = r.present[k], -1
			r.present = slices.Delete(slices.Clone(r.present), k, k+1)
			continue
		}
		if slices.ContainsFunc(r.filters, func(f testFilter) bool { _, fails := f.holds(row); return fails }) {
			dead = append(dead, row)
			continue
		}
		r.present = append(r.present, row)
	}
	b := r.feed.batch(rows, sel)
	if r.node.In[0].Changelog {
		b.Signs = signs
	}
	got := &recorder{t: t}
	if err := r.op.Batch(0, b, got); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	same(t, name+": dead rows", lines(got.dead, true), lines(dead, true))
	same(t, name+": changes before a flush", lines(got.rows, true), nil)
	if _, err := r.op.FlushSome(&changeRecorder{recorder{t: t}, r.result}); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

// changeRecorder applies changes to the results that it has received before.
type changeRecorder struct {
	recorder
	result map[any]string
}

// Emit implements Collector.
func (c *changeRecorder) Emit(b *batch.Batch) error {
	signs := b.Signs
	n := len(c.rows)
	if err := c.recorder.Emit(b); err != nil {
		return err
	}
	for k, row := range c.rows[n:] {
		key, i := row.vals[0], k
		if b.Sel != nil {
			i = int(b.Sel[k])
		}
		old, ok := c.result[key]
		switch {
		case signAt(signs, int32(i)) > 0 && ok:
			c.t.Fatalf("the key %v has the result %s, and gets %s", key, old, row)
		case signAt(signs, int32(i)) > 0:
			c.result[key] = row.String()
		case old != row.String():
			c.t.Fatalf("the key %v has the result %s, but %s is retracted", key, old, row)
		default:
			delete(c.result, key)
		}
	}
	return nil
}

// flush flushes the operator and compares all results with brute force.
func (r *runningRun) flush(name string) {
	t := r.feed.t
	t.Helper()
	was := maps.Clone(r.result)
	got := &changeRecorder{recorder{t: t}, r.result}
	if err := r.op.Flush(got); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	byKey := map[any][]plainRow{}
	for _, row := range r.present {
		byKey[row.vals[0]] = append(byKey[row.vals[0]], row)
	}
	model := newWindowModel(r.feed.schema, r.spec)
	var want, have []string
	changes := 0
	for key, rows := range byKey {
		row := plainRow{vals: []any{key}}
		for _, a := range r.node.Spec.Aggregate.Aggs {
			row.vals = append(row.vals, model.aggregate(a, rows))
		}
		want = append(want, row.String())
		if old, ok := was[key]; !ok {
			changes++
		} else if old != row.String() {
			changes += 2
		}
	}
	for key := range was {
		if byKey[key] == nil {
			changes++
		}
	}
	for _, row := range r.result {
		have = append(have, row)
	}
	slices.Sort(want)
	slices.Sort(have)
	same(t, name+": results", have, want)
	if len(got.rows) != changes && r.round == 0 {
		t.Fatalf("%s: %d changes, want %d", name, len(got.rows), changes)
	}
	if r.feed.open != 0 {
		t.Fatalf("%s: %d batches were not released", name, r.feed.open)
	}
	if err := r.op.keys.Check(); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

// mark implements rig. The engine flushes an operator before each barrier.
func (r *runningRun) mark() (back func()) {
	if r.op != nil {
		r.flush("barrier")
	}
	present, result := slices.Clone(r.present), maps.Clone(r.result)
	return func() { r.present, r.result = slices.Clone(present), maps.Clone(result) }
}

// low implements rig.
func (r *runningRun) low() base.Time { return base.NoTime }

// The result of a running aggregation is that of all rows that are present, whatever the batches and
// snapshots were, and also after restarts from stored state. Only results that have changed are emitted.
func TestRunningAggregates(t *testing.T) {
	for _, changelog := range []bool{false, true} {
		t.Run(fmt.Sprint("changelog ", changelog), func(t *testing.T) {
			for seed := range seeds(40) {
				r := newRunningRun(t, seed, changelog)
				if seed%3 == 2 {
					r.keys = 32
				}
				newHistory(r.r, r.disk, r).run(fmt.Sprintf("seed %d", seed), 80)
				r.flush(fmt.Sprintf("seed %d, end", seed))
			}
		})
	}
}
