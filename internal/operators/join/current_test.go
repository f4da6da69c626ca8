package join

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
)

// positionOutput collects the positions of the emitted rows.
type positionOutput struct {
	operator.Collector
	positions []int64
}

func (o *positionOutput) Emit(b *batch.Batch) error {
	defer b.Release()
	o.positions = append(o.positions, b.Positions...)
	return nil
}

// An edit may make the positions necessary while rows are deferred. These rows then count as the earliest.
func TestDeferredRowsKeepTheirPositions(t *testing.T) {
	spec := sortedSpec(plan.LeftJoin, plan.Col("a.x").Gt(plan.Col("b.x")))
	g := newUntimedRig(t, rand.New(rand.NewPCG(0, 0)), spec, [2]arrow.DataType{types.Int64, types.Int64})
	spec.Current, g.node.In[0].Changelog = true, false
	g.Open()
	j, out := g.op.(*currentJoin), &positionOutput{}
	for i, position := range []int64{5, 9, 7} {
		j.positioned = i > 0
		j.Defer(uint64(i + 1))
		b := g.feeds[0].Batch([]optest.Row{{Vals: []any{int64(0), int64(i), nil}}}, nil)
		b.Times, b.Positions = nil, []int64{position}
		if err := j.Batch(0, b, out); err != nil {
			t.Fatal(err)
		}
	}
	if err := j.Resume(out); err != nil {
		t.Fatal(err)
	}
	if want := []int64{0, 9, 7}; !slices.Equal(out.positions, want) {
		t.Errorf("the results have the positions %v, want %v", out.positions, want)
	}
}
