package rank

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/plan"
)

// frames returns the rows of a key, which are in order, with the sum, the number of rows and the
// number of distinct values over their frames.
func (m *topModel) frames(rows []optest.Row) (out []optest.Row) {
	for i, r := range rows {
		sum, n, different := any(nil), int64(0), map[int64]bool{}
		for j, x := range rows {
			before := j <= i && (m.over.Rows == 0 || j >= i-m.over.Rows)
			if m.over.Range > 0 {
				before = x.Time <= r.Time && r.Time-x.Time <= m.over.Range.Microseconds()
			}
			if !before {
				continue
			}
			n++
			if v, ok := x.Vals[1].(int64); ok {
				was, _ := sum.(int64)
				sum, different[v] = was+v, true
			}
		}
		r.Vals = append(append([]any{}, r.Vals...), sum, n, int64(len(different)))
		out = append(out, r)
	}
	return out
}

// OVER must match a brute-force loop over the sorted rows.
func TestOver(t *testing.T) {
	for seed := range optest.Seeds(60) {
		r := rand.New(rand.NewPCG(seed, 0))
		spec := plan.OverSpec{Rows: r.IntN(4), Aggs: []plan.Agg{
			{Func: plan.SumAgg, Column: "n", Name: "sum"}, {Func: plan.CountAgg, Name: "rows"},
			{Func: plan.CountAgg, Column: "n", Distinct: true, Name: "different"}}}
		timed := r.IntN(2) == 0
		if timed && r.IntN(2) == 0 {
			spec.Rows, spec.Range = 0, time.Duration(1+r.IntN(9))*time.Microsecond
		} else {
			spec.By = randomTop(r).By
		}
		f := optest.NewFeed(t, optest.ChangeSchema, 0)
		in := operator.RowType{Columns: optest.ChangeSchema, Timed: timed, Key: []string{"key"}, Traits: operator.Traits{Changelog: r.IntN(2) == 0}}
		node := &plan.Node{Name: "over", Kind: plan.KindOver, Over: &spec}
		out, err := OverKind{}.Bind(node, []operator.RowType{in})
		if err != nil || !out.Changelog {
			t.Fatalf("bound %+v, %v", out, err)
		}
		g := &topRig{
			t:    t,
			disk: optest.NewDisk(t, f.KeyFields()),
			node: &operator.Node{Spec: node, In: []operator.RowType{in}, Out: out, Key: f.KeyFields()},
			feed: f,
			log:  &optest.Changelog{R: r, Keys: 5 + r.IntN(50), Times: 1 + r.Int64N(50), Appends: !in.Changelog},
			m:    &topModel{spec: plan.TopSpec{By: spec.By}, timed: timed, over: &spec},
			sink: map[string]int{},
			at:   base.NoTime,

			round: r.IntN(2) * (1 + r.IntN(20)),
		}
		optest.NewHistory(r, g.disk, g).Run(fmt.Sprintf("seed %d, %+v, timed %t", seed, spec, timed), 40)
		g.flush(fmt.Sprint("end of seed ", seed))
		if f.Open != 0 {
			t.Fatalf("seed %d: %d batches were not released", seed, f.Open)
		}
	}
}
