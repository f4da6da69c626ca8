package window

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
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/groupagg"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

// An operator returns the same results for rows as for their partial aggregates.
func TestPartialsMatchRows(t *testing.T) {
	in := optest.WindowInput(types.Int64)
	for _, kind := range []plan.NodeKind{plan.KindWindow, plan.KindAggregate} {
		merged, late := 0, int64(0)
		for seed := range optest.Seeds(60) {
			r := rand.New(rand.NewPCG(seed, 13))
			w := &optest.RowGenerator{R: r, Feed: optest.NewFeed(t, in, 0), Keys: 4}
			n := &operator.Node{In: []operator.RowType{{Columns: in, Timed: true, Key: []string{"key"}}}, Spec: &plan.Node{Name: "a", Kind: kind}}
			aggs := commutativeAggs(r, n)
			if seed%2 == 1 {
				aggs = withDistinctCounts(r, in, aggs)
			}
			if kind == plan.KindAggregate {
				n.Spec.Aggregate = &plan.AggregateSpec{Aggs: aggs}
			} else {
				n.Spec.Window = &plan.WindowSpec{Kind: plan.HoppingWindow, Slide: 20 * time.Microsecond,
					Size: time.Duration(20*(1+r.IntN(3))) * time.Microsecond, Aggs: aggs}
			}
			var ops []operator.Operator
			for range 2 {
				var err error
				k := aggregations[kind]
				if n.Out, err = k.Bind(n.Spec, n.In); err != nil {
					t.Fatal(err)
				}
				op, err := k.Open(n, operator.Lane{Store: optest.NewDisk(t, w.Feed.KeyFields()).Resume()})
				if err != nil {
					t.Fatal(err)
				}
				ops = append(ops, op)
			}
			partials := NewPreAggregator(n)
			if partials == nil {
				t.Fatalf("seed %d: no pre-aggregator for %v", seed, aggs)
			}
			for step := range 20 {
				w.At += 15
				want, got := &optest.Recorder{T: t}, &optest.Recorder{T: t}
				do := func(err error) {
					if err != nil {
						t.Fatalf("%s, seed %d, step %d: %v", kind, seed, step, err)
					}
				}
				for range r.IntN(5) {
					rows := w.Rows()
					if seed%2 == 1 {
						rows = withRepeats(r, rows)
					}
					do(ops[0].Batch(0, w.Feed.Batch(rows, nil), want))
					if b := w.Feed.Batch(rows, nil); !partials.Add(b) {
						do(ops[1].Batch(0, b, got))
					}
				}
				for _, b := range partials.Take() {
					merged += b.N
					do(ops[1].Batch(0, b, got))
				}
				for op, out := range map[operator.Operator]*optest.Recorder{ops[0]: want, ops[1]: got} {
					do(op.Watermark(base.Time(w.At-40), out))
					if f, ok := op.(operator.Flusher); ok {
						do(f.Flush(out))
					}
				}
				at := fmt.Sprintf("%s, seed %d, step %d, %v", kind, seed, step, aggs)
				optest.Same(t, at, optest.Lines(got.Rows, true), optest.Lines(want.Rows, true))
				if want.LateCount+int64(len(want.LateRows)) != got.LateCount+int64(len(got.LateRows)) {
					t.Fatalf("%s: %d and %d late rows, want %d", at, got.LateCount, len(got.LateRows), len(want.LateRows))
				}
				late += got.LateCount
			}
			if w.Feed.Open != 0 {
				t.Fatalf("%s, seed %d: %d batches were not released", kind, seed, w.Feed.Open)
			}
		}
		if merged == 0 || (kind == plan.KindWindow && late == 0) {
			t.Errorf("%s: %d partials were merged and %d late rows counted, so the test proves nothing", kind, merged, late)
		}
	}
}

// Sums that overflow together with earlier rows are a dead letter of their key, and change no result.
func TestPartialsThatOverflow(t *testing.T) {
	in := optest.WindowInput(types.Int64)
	w := &optest.RowGenerator{R: rand.New(rand.NewPCG(1, 2)), Feed: optest.NewFeed(t, in, 0), Keys: 1}
	n := &operator.Node{In: []operator.RowType{{Columns: in, Timed: true, Key: []string{"key"}}}, Spec: &plan.Node{Name: "a", Kind: plan.KindAggregate,
		Aggregate: &plan.AggregateSpec{Aggs: []sabot.Agg{sabot.Sum("j").As("j"), sabot.Count().As("n"), sabot.Sum("i").As("i")}}}}
	var err error
	if n.Out, err = aggregations[n.Spec.Kind].Bind(n.Spec, n.In); err != nil {
		t.Fatal(err)
	}
	op, err := aggregations[n.Spec.Kind].Open(n, operator.Lane{Store: optest.NewDisk(t, w.Feed.KeyFields()).Resume()})
	if err != nil {
		t.Fatal(err)
	}
	row := func(i int64) optest.Row {
		r := optest.Row{Vals: make([]any, in.NumFields())}
		r.Vals[0], r.Vals[1], r.Vals[2] = int64(7), i, int64(1)
		return r
	}
	got, partials := &optest.Recorder{T: t}, NewPreAggregator(n)
	if partials.Add(w.Feed.Batch([]optest.Row{row(math.MaxInt64 - 5)}, nil)) {
		t.Error("a large value was pre-aggregated")
	}
	if err := op.Batch(0, w.Feed.Batch([]optest.Row{row(math.MaxInt64 - 5)}, nil), got); err != nil {
		t.Fatal(err)
	}
	partials.Add(w.Feed.Batch([]optest.Row{row(3), row(3)}, nil))
	for _, b := range partials.Take() {
		if err := op.Batch(0, b, got); err != nil {
			t.Fatal(err)
		}
	}
	if err := op.(operator.Flusher).Flush(got); err != nil {
		t.Fatal(err)
	}
	if len(got.DeadKeys) != 1 || !strings.Contains(got.DeadKeys[0], `column "i" overflows with 2 pre-aggregated rows`) {
		t.Errorf("dead letters %q, want one of 2 rows", got.DeadKeys)
	}
	if want := []any{int64(7), int64(1), int64(1), int64(math.MaxInt64 - 5)}; len(got.Rows) != 1 || !slices.Equal(got.Rows[0].Vals, want) {
		t.Errorf("results %v, want %v", got.Rows, want)
	}
}

// A sum that does not fit into one of its windows counts in none of them, and is one dead letter. Rows are treated in
// the same way, so the results do not depend on the number of workers.
func TestPartialsThatOverflowInOneWindow(t *testing.T) {
	in := optest.WindowInput(types.Int64)
	feed := optest.NewFeed(t, in, 0)
	spec := &plan.WindowSpec{Kind: plan.HoppingWindow, Size: 20 * time.Microsecond, Slide: 10 * time.Microsecond,
		Aggs: []sabot.Agg{sabot.Count().As("n"), sabot.Sum("i").As("i")}}
	n := &operator.Node{In: []operator.RowType{{Columns: in, Timed: true, Key: []string{"key"}}},
		Spec: &plan.Node{Name: "a", Kind: plan.KindWindow, Window: spec}}
	row := func(at, i int64) optest.Row {
		r := optest.Row{Time: at, Vals: make([]any, in.NumFields())}
		r.Vals[0], r.Vals[1], r.Vals[2] = int64(7), i, int64(1)
		return r
	}
	results := map[bool]string{}
	for _, summed := range []bool{false, true} {
		op, err := New(Config{Name: "a", Spec: *spec, In: in, Out: windowOutput(in, *spec), KeyFields: feed.KeyFields(),
			Timed: true}, operator.Lane{Store: optest.NewDisk(t, feed.KeyFields()).Resume()})
		if err != nil {
			t.Fatal(err)
		}
		got, partials := &optest.Recorder{T: t}, NewPreAggregator(n)
		small := feed.Batch([]optest.Row{row(15, 9), row(25, 1)}, nil)
		batches := []*batch.Batch{feed.Batch([]optest.Row{row(5, math.MaxInt64-5)}, nil), small}
		if summed {
			if !partials.Add(small) {
				t.Fatal("small values were not pre-aggregated")
			}
			batches = append(batches[:1], partials.Take()...)
		}
		for _, b := range batches {
			if err := op.Batch(0, b, got); err != nil {
				t.Fatal(err)
			}
		}
		if err := op.Watermark(base.EndOfTime, got); err != nil {
			t.Fatal(err)
		}
		if dead := len(got.DeadRows) + len(got.DeadKeys); dead != 1 {
			t.Errorf("%d dead letters, want one; rows were pre-aggregated: %t", dead, summed)
		}
		results[summed] = fmt.Sprint(optest.Lines(got.Rows, true))
	}
	if results[true] != results[false] {
		t.Errorf("the results are %s, and with pre-aggregation %s", results[false], results[true])
	}
}

// The size of partial aggregates includes long strings, or else a worker with a memory limit would not wait.
func TestSizeOfPartials(t *testing.T) {
	in := arrow.NewSchema([]arrow.Field{{Name: "key", Type: types.Int64}, {Name: "text", Type: arrow.BinaryTypes.String}}, nil)
	feed := optest.NewFeed(t, in, 0)
	partials := NewPreAggregator(&operator.Node{In: []operator.RowType{{Columns: in, Timed: true, Key: []string{"key"}}},
		Spec: &plan.Node{Name: "a", Kind: plan.KindAggregate, Aggregate: &plan.AggregateSpec{Aggs: []sabot.Agg{sabot.Max("text").As("text")}}}})
	for key := range int64(10) {
		if !partials.Add(feed.Batch([]optest.Row{{Vals: []any{key, strings.Repeat("x", 100_000)}}}, nil)) {
			t.Fatal("rows were not pre-aggregated")
		}
	}
	if n := partials.Bytes(); n < 1_000_000 || n > 1_100_000 {
		t.Errorf("10 strings of 100 kB are said to take %d bytes", n)
	}
	partials.Take()
	if partials.Bytes() != 0 {
		t.Errorf("an empty pre-aggregator reports %d bytes", partials.Bytes())
	}
}

// commutativeAggs returns aggregates whose rows can be pre-aggregated, some with a condition.
func commutativeAggs(r *rand.Rand, n *operator.Node) (aggs []sabot.Agg) {
	for _, a := range optest.EveryAgg(n.In[0].Columns) {
		agg, err := aggfunc.NewList([]plan.Agg{a}, n.In[0].Columns, aggfunc.Context{Timed: true})
		if err != nil {
			continue
		}
		if agg.Commutative() {
			a.Filter = optest.TestFilters()[r.IntN(4)].Expr
			aggs = append(aggs, a)
		}
	}
	r.Shuffle(len(aggs), func(i, j int) { aggs[i], aggs[j] = aggs[j], aggs[i] })
	return slices.Clip(aggs[:1+r.IntN(6)])
}

// withDistinctCounts inserts distinct counts at random places, and removes sums that may overflow.
func withDistinctCounts(r *rand.Rand, in *arrow.Schema, aggs []sabot.Agg) []sabot.Agg {
	aggs = slices.DeleteFunc(aggs, func(a sabot.Agg) bool {
		return (a.Func == plan.SumAgg || a.Func == plan.AvgAgg) && a.Column != "d"
	})
	for i := range 1 + r.IntN(3) {
		a := plan.Agg{Func: plan.CountAgg, Distinct: true, Column: in.Field(r.IntN(in.NumFields())).Name,
			Filter: optest.TestFilters()[r.IntN(4)].Expr, Name: fmt.Sprint("distinct", i)}
		aggs = slices.Insert(aggs, r.IntN(len(aggs)+1), a)
	}
	return aggs
}

// withRepeats returns copies of a few rows, each with one value of another row.
func withRepeats(r *rand.Rand, rows []optest.Row) (out []optest.Row) {
	for _, other := range rows {
		row := rows[r.IntN(min(2, len(rows)))]
		row.Vals = slices.Clone(row.Vals)
		column := r.IntN(len(row.Vals))
		row.Vals[column] = other.Vals[column]
		out = append(out, row)
	}
	return out
}

func BenchmarkRepeats(b *testing.B) {
	in := arrow.NewSchema([]arrow.Field{{Name: "key", Type: types.Int64}, {Name: "i", Type: types.Int64}}, nil)
	aggs := []plan.Agg{{Func: plan.CountAgg, Distinct: true, Column: "i", Name: "n"}}
	partials := NewPreAggregator(&operator.Node{In: []operator.RowType{{Columns: in, Key: []string{"key"}}},
		Spec: &plan.Node{Kind: plan.KindAggregate, Aggregate: &plan.AggregateSpec{Aggs: aggs}}})
	var rows []optest.Row
	for i := range int64(8192) {
		rows = append(rows, optest.Row{Vals: []any{i % 2, i % 1000}})
	}
	input := optest.NewFeed(b, in, 0).Batch(rows, nil)
	defer input.Release()
	for b.Loop() {
		input.Retain()
		partials.Add(input)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(rows)), "ns/row")
}

// aggregations are the kinds that accept partial aggregates.
var aggregations = map[plan.NodeKind]operator.Kind{plan.KindWindow: Kind{}, plan.KindAggregate: groupagg.Kind{}}
