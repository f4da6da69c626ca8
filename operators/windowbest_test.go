package operators

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/plan"
)

// A limited window returns the same top results as an unlimited one, ties included, and drops most others.
func TestWindowsReturnTheirBestResults(t *testing.T) {
	in := windowInput(int64Type)
	all, returned := 0, 0
	for seed := range seeds(60) {
		r := rand.New(rand.NewPCG(seed, 11))
		w := &windowRun{r: r, feed: newFeed(t, in, 0), keys: 64, spec: plan.WindowSpec{
			Kind: plan.HoppingWindow, Slide: 20 * time.Microsecond, Size: time.Duration(20*(1+r.IntN(3))) * time.Microsecond}}
		limit := &Best{N: 1 + r.IntN(4), Descending: r.IntN(2) == 0}
		for _, a := range everyAgg(in) {
			if agg, err := newAggregate(a, in, inWindows); err != nil {
				t.Fatal(err)
			} else if _, ok := agg.(comparableAggregate); ok {
				w.spec.Aggs = append(w.spec.Aggs, a)
			}
		}
		by := r.IntN(len(w.spec.Aggs))
		limit.By = w.spec.Aggs[by].Name
		open := func(limit *Best) Operator {
			op, err := NewWindow(WindowConfig{Name: "w", Spec: w.spec, In: in, Out: windowOutput(in, w.spec), KeyFields: w.feed.keyFields(),
				Timed: true, Best: limit}, Lane{Store: newDisk(t, w.feed.keyFields()).resume()})
			if err != nil {
				t.Fatal(err)
			}
			return op
		}
		whole, limited := open(nil), open(limit)
		for step := range 20 {
			w.at += 20
			var want, got recorder
			for range 3 {
				rows := w.rows()
				for op, out := range map[Operator]*recorder{whole: &want, limited: &got} {
					if out.t = t; op.Batch(0, w.feed.batch(rows, nil), out) != nil {
						t.Fatal("the operator refuses a batch")
					}
				}
			}
			for op, out := range map[Operator]*recorder{whole: &want, limited: &got} {
				if err := op.Watermark(base.Time(w.at-50), out); err != nil {
					t.Fatal(err)
				}
			}
			at := fmt.Sprintf("seed %d, step %d: %d by %s, descending %t", seed, step, limit.N, limit.By, limit.Descending)
			same(t, at, bestRows(got.rows, limit, 3+by), bestRows(want.rows, limit, 3+by))
			all, returned = all+len(want.rows), returned+len(got.rows)
		}
	}
	if returned > all/2 {
		t.Errorf("the windows returned %d of %d results", returned, all)
	}
}

// bestRows returns the first n rows of each window by a column, and those equal to the last of them.
func bestRows(rows []plainRow, limit *Best, column int) (out []string) {
	value := func(r plainRow) rowValue {
		switch v := r.vals[column].(type) {
		case int64:
			return rowValue{kind: intValue, i: v}
		case uint64:
			return rowValue{kind: intValue, i: int64(v) ^ math.MinInt64}
		case float64:
			return rowValue{kind: floatValue, f: v}
		case bool:
			return rowValue{kind: intValue, i: int64(oneIf(v))}
		}
		return rowValue{}
	}
	windows := map[any][]plainRow{}
	for _, r := range rows {
		windows[r.vals[2]] = append(windows[r.vals[2]], r)
	}
	for _, rows := range windows {
		slices.SortFunc(rows, func(a, b plainRow) int { return compareValues(value(a), value(b), limit.Descending) })
		for i, r := range rows {
			if i < limit.N || compareValues(value(r), value(rows[limit.N-1]), limit.Descending) == 0 {
				out = append(out, r.String())
			}
		}
	}
	slices.Sort(out)
	return out
}
