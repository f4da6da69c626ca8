package aggfunc

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/plan"
)

// An aggregate with distinct has the same result over a frame as over a window with the same rows,
// to the last bit: a restarted job must be able to retract the results of frames.
func TestDistinctInFrames(t *testing.T) {
	in := arrow.NewSchema([]arrow.Field{
		{Name: "i", Type: types.Int64, Nullable: true},
		{Name: "f", Type: types.Float64, Nullable: true},
		{Name: "s", Type: arrow.BinaryTypes.String, Nullable: true},
	}, nil)
	for seed := range optest.Seeds(50) {
		r := rand.New(rand.NewPCG(seed, 0))
		b := randomValues(r, in, 200)
		for _, f := range in.Fields() {
			for _, a := range []plan.AggFunc{plan.CountAgg, plan.SumAgg, plan.AvgAgg, plan.StdDevAgg, plan.CollectAgg} {
				if ResultType(a, f.Type) == nil {
					continue
				}
				spec := plan.Agg{Func: a, Column: f.Name, Name: "x", Distinct: true}
				frames, windows := Context{InWindow: true, InFrames: true}, Context{InWindow: true}
				got, want := resultsOf(t, seed, spec, frames, b), resultsOf(t, seed, spec, windows, b)
				if !array.Equal(got, want) {
					t.Fatalf("seed %d, %s of %s:\n%v, want\n%v", seed, a, f.Name, got, want)
				}
			}
		}
	}
}

// randomValues returns a batch with few different values, and sums that overflow.
func randomValues(r *rand.Rand, schema *arrow.Schema, n int) *batch.Batch {
	out := batch.NewBuilder(schema)
	for range n {
		for c, v := range []any{
			[]any{nil, int64(1), int64(2), int64(-7), int64(math.MaxInt64 - 1)}[r.IntN(5)],
			[]any{nil, 0.1, 0.2, 0.7, 1e9 / 3}[r.IntN(5)],
			[]any{nil, "", "a", "b", "c"}[r.IntN(5)],
		} {
			optest.AppendPlain(out, c, v)
		}
	}
	return batch.New(schema, out.Build(), n, nil)
}

// resultsOf returns the results of an aggregate over random frames of a batch.
func resultsOf(t *testing.T, seed uint64, a plan.Agg, of Context, b *batch.Batch) arrow.Array {
	agg, err := NewList([]plan.Agg{a}, b.Schema, of)
	if err != nil {
		t.Fatal(err)
	}
	r := rand.New(rand.NewPCG(seed, 1))
	var rows []int32
	var slots, all []uint32
	for frame := range uint32(30) {
		from := r.IntN(b.N)
		for row := from; row < min(b.N, from+r.IntN(10)); row++ {
			rows, slots = append(rows, int32(row)), append(slots, frame)
		}
		all = append(all, frame)
	}
	b.Retain()
	if b, err = agg.Bind(b, nil); err != nil {
		t.Fatal(err)
	}
	defer b.Release()
	acc := rowstore.NewBuffer(agg.Schema)
	acc.Blank(len(all))
	agg.UpdateUnchecked(acc.Cols, rows, slots)
	typ := ResultType(a.Func, b.Schema.Field(b.Schema.FieldIndices(a.Column)[0]).Type)
	out := batch.NewBuilder(arrow.NewSchema([]arrow.Field{{Name: fmt.Sprint(a.Func), Type: typ, Nullable: true}}, nil))
	agg.Emit(acc.Cols, all, out, 0)
	return out.Build()[0]
}
