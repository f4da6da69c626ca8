package join

import (
	"math/rand/v2"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// The right side of a semi-join stores one row per key. A key that repeats within a batch must not cost a run.
func TestRepeatedKeysOfASemiJoinAreCheap(t *testing.T) {
	const keys = 2000
	allocations := func(copies int) float64 {
		spec := &plan.JoinSpec{How: plan.SemiJoin, Names: [2]string{"a", "b"}, Select: []plan.Expr{plan.Col("a.x").As("x")}}
		g := newUntimedRig(t, rand.New(rand.NewPCG(0, 0)), spec, [2]arrow.DataType{types.Int64, types.Int64})
		g.node.In[1].Changelog = false
		var rows [][]any
		for n := range keys * copies {
			rows = append(rows, []any{int64(n / copies), nil, nil})
		}
		return testing.AllocsPerRun(1, func() {
			g.Open() // without the rows of the previous run, which were not committed
			g.send(g.op, 1, rows, nil, &g.out)
		})
	}
	if once, twice := allocations(1), allocations(2); twice > 2*once {
		t.Errorf("a batch with each key twice takes %.0f allocations, and with each key once %.0f", twice, once)
	}
}
