package operators

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/plan"
)

// An operator returns the same results for rows as for their sums.
func TestSumsForRows(t *testing.T) {
	in := windowInput(int64Type)
	for _, kind := range []plan.NodeKind{plan.KindWindow, plan.KindAggregate} {
		merged, late := 0, int64(0)
		for seed := range seeds(60) {
			r := rand.New(rand.NewPCG(seed, 13))
			w := &windowRun{r: r, feed: newFeed(t, in, 0), keys: 4}
			n := &Node{In: []RowType{{Columns: in, Timed: true, Key: []string{"key"}}}, Spec: &plan.Node{Name: "a", Kind: kind}}
			aggs := summable(r, n)
			if kind == plan.KindAggregate {
				n.Spec.Aggregate = &plan.AggregateSpec{Aggs: aggs}
			} else {
				n.Spec.Window = &plan.WindowSpec{Kind: plan.HoppingWindow, Slide: 20 * time.Microsecond,
					Size: time.Duration(20*(1+r.IntN(3))) * time.Microsecond, Aggs: aggs}
			}
			var ops []Operator
			for range 2 {
				var err error
				k := kinds[kind]
				if n.Out, err = k.Bind(n.Spec, n.In); err != nil {
					t.Fatal(err)
				}
				op, err := k.Open(n, Lane{Store: newDisk(t, w.feed.keyFields()).resume()})
				if err != nil {
					t.Fatal(err)
				}
				ops = append(ops, op)
			}
			sums := NewPreAggregator(n)
			if sums == nil {
				t.Fatalf("seed %d: no sums for %v", seed, aggs)
			}
			for step := range 20 {
				w.at += 15
				want, got := &recorder{t: t}, &recorder{t: t}
				do := func(err error) {
					if err != nil {
						t.Fatalf("%s, seed %d, step %d: %v", kind, seed, step, err)
					}
				}
				for range r.IntN(5) {
					rows := w.rows()
					do(ops[0].Batch(0, w.feed.batch(rows, nil), want))
					if b := w.feed.batch(rows, nil); !sums.Add(b) {
						do(ops[1].Batch(0, b, got))
					}
				}
				for _, b := range sums.Take() {
					merged += b.N
					do(ops[1].Batch(0, b, got))
				}
				for op, out := range map[Operator]*recorder{ops[0]: want, ops[1]: got} {
					do(op.Watermark(base.Time(w.at-40), out))
					if f, ok := op.(Flusher); ok {
						do(f.Flush(out))
					}
				}
				at := fmt.Sprintf("%s, seed %d, step %d, %v", kind, seed, step, aggs)
				same(t, at, lines(got.rows, true), lines(want.rows, true))
				if want.countedLate+int64(len(want.late)) != got.countedLate+int64(len(got.late)) {
					t.Fatalf("%s: %d and %d late rows, want %d", at, got.countedLate, len(got.late), len(want.late))
				}
				late += got.countedLate
			}
			if w.feed.open != 0 {
				t.Fatalf("%s, seed %d: %d batches were not released", kind, seed, w.feed.open)
			}
		}
		if merged == 0 || kind == plan.KindWindow && late == 0 {
			t.Errorf("%s: %d sums were merged and %d late rows counted, so the test proves nothing", kind, merged, late)
		}
	}
}

// Sums that overflow together with earlier rows are a dead letter of their key, and change no result.
func TestSumsThatOverflow(t *testing.T) {
	in := windowInput(int64Type)
	w := &windowRun{r: rand.New(rand.NewPCG(1, 2)), feed: newFeed(t, in, 0), keys: 1}
	n := &Node{In: []RowType{{Columns: in, Timed: true, Key: []string{"key"}}}, Spec: &plan.Node{Name: "a", Kind: plan.KindAggregate,
		Aggregate: &plan.AggregateSpec{Aggs: []sabot.Agg{sabot.Sum("j").As("j"), sabot.Count().As("n"), sabot.Sum("i").As("i")}}}}
	var err error
	if n.Out, err = kinds[n.Spec.Kind].Bind(n.Spec, n.In); err != nil {
		t.Fatal(err)
	}
	op, err := kinds[n.Spec.Kind].Open(n, Lane{Store: newDisk(t, w.feed.keyFields()).resume()})
	if err != nil {
		t.Fatal(err)
	}
	row := func(i int64) plainRow {
		r := plainRow{vals: make([]any, in.NumFields())}
		r.vals[0], r.vals[1], r.vals[2] = int64(7), i, int64(1)
		return r
	}
	got, sums := &recorder{t: t}, NewPreAggregator(n)
	if sums.Add(w.feed.batch([]plainRow{row(math.MaxInt64 - 5)}, nil)) {
		t.Error("a large value was added up")
	}
	if err := op.Batch(0, w.feed.batch([]plainRow{row(math.MaxInt64 - 5)}, nil), got); err != nil {
		t.Fatal(err)
	}
	sums.Add(w.feed.batch([]plainRow{row(3), row(3)}, nil))
	for _, b := range sums.Take() {
		if err := op.Batch(0, b, got); err != nil {
			t.Fatal(err)
		}
	}
	if err := op.(Flusher).Flush(got); err != nil {
		t.Fatal(err)
	}
	if len(got.deadKeys) != 1 || !strings.Contains(got.deadKeys[0], `column "i" overflows with 2 rows`) {
		t.Errorf("dead letters %q, want one of 2 rows", got.deadKeys)
	}
	if want := []any{int64(7), int64(1), int64(1), int64(math.MaxInt64 - 5)}; len(got.rows) != 1 || !slices.Equal(got.rows[0].vals, want) {
		t.Errorf("results %v, want %v", got.rows, want)
	}
}

// A sum that does not fit into one of its windows counts in none of them, and is one dead letter. Rows are treated in
// the same way, so the results do not depend on the number of workers.
func TestSumsThatOverflowInOneWindow(t *testing.T) {
	in := windowInput(int64Type)
	feed := newFeed(t, in, 0)
	spec := &plan.WindowSpec{Kind: plan.HoppingWindow, Size: 20 * time.Microsecond, Slide: 10 * time.Microsecond,
		Aggs: []sabot.Agg{sabot.Count().As("n"), sabot.Sum("i").As("i")}}
	n := &Node{In: []RowType{{Columns: in, Timed: true, Key: []string{"key"}}},
		Spec: &plan.Node{Name: "a", Kind: plan.KindWindow, Window: spec}}
	row := func(at, i int64) plainRow {
		r := plainRow{time: at, vals: make([]any, in.NumFields())}
		r.vals[0], r.vals[1], r.vals[2] = int64(7), i, int64(1)
		return r
	}
	results := map[bool]string{}
	for _, summed := range []bool{false, true} {
		op, err := NewWindow(WindowConfig{Name: "a", Spec: *spec, In: in, Out: windowOutput(in, *spec), KeyFields: feed.keyFields(),
			Timed: true}, Lane{Store: newDisk(t, feed.keyFields()).resume()})
		if err != nil {
			t.Fatal(err)
		}
		got, sums := &recorder{t: t}, NewPreAggregator(n)
		small := feed.batch([]plainRow{row(15, 9), row(25, 1)}, nil)
		batches := []*batch.Batch{feed.batch([]plainRow{row(5, math.MaxInt64-5)}, nil), small}
		if summed {
			if !sums.Add(small) {
				t.Fatal("small values were not added up")
			}
			batches = append(batches[:1], sums.Take()...)
		}
		for _, b := range batches {
			if err := op.Batch(0, b, got); err != nil {
				t.Fatal(err)
			}
		}
		if err := op.Watermark(base.EndOfTime, got); err != nil {
			t.Fatal(err)
		}
		if dead := len(got.dead) + len(got.deadKeys); dead != 1 {
			t.Errorf("%d dead letters, want one; rows were added up: %t", dead, summed)
		}
		results[summed] = fmt.Sprint(lines(got.rows, true))
	}
	if results[true] != results[false] {
		t.Errorf("the results are %s, and with sums %s", results[false], results[true])
	}
}

// The size of sums includes long texts, or else a worker with a memory limit would not wait.
func TestSizeOfSums(t *testing.T) {
	in := arrow.NewSchema([]arrow.Field{{Name: "key", Type: int64Type}, {Name: "text", Type: arrow.BinaryTypes.String}}, nil)
	feed := newFeed(t, in, 0)
	sums := NewPreAggregator(&Node{In: []RowType{{Columns: in, Timed: true, Key: []string{"key"}}},
		Spec: &plan.Node{Name: "a", Kind: plan.KindAggregate, Aggregate: &plan.AggregateSpec{Aggs: []sabot.Agg{sabot.Max("text").As("text")}}}})
	for key := range int64(10) {
		if !sums.Add(feed.batch([]plainRow{{vals: []any{key, strings.Repeat("x", 100_000)}}}, nil)) {
			t.Fatal("rows were not added up")
		}
	}
	if n := sums.Bytes(); n < 1_000_000 || n > 1_100_000 {
		t.Errorf("10 texts of 100 kB are said to take %d bytes", n)
	}
	if sums.Take(); sums.Bytes() != 0 {
		t.Errorf("no sums are said to take %d bytes", sums.Bytes())
	}
}

// summable returns aggregates whose rows can be added up in advance, some with a condition.
func summable(r *rand.Rand, n *Node) (aggs []sabot.Agg) {
	for _, a := range everyAgg(n.In[0].Columns) {
		agg, err := newAggregate(a, n.In[0].Columns, aggregated{timed: true})
		if err != nil || countsOnce(a) {
			continue
		}
		if _, ok := agg.(unorderedAggregate); ok {
			a.Filter = testFilters()[r.IntN(4)].expr
			aggs = append(aggs, a)
		}
	}
	r.Shuffle(len(aggs), func(i, j int) { aggs[i], aggs[j] = aggs[j], aggs[i] })
	return slices.Clip(aggs[:1+r.IntN(6)])
}
