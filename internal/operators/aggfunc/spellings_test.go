package aggfunc

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/testutil/optest"
	"github.com/sabot-stream/sabot/objstate"
)

// A group has the same digits as a window that computes its results from all present values.
func TestDistinctSpellings(t *testing.T) {
	key := []arrow.Field{{Name: "key", Type: types.Int64}}
	for seed := range optest.Seeds(8) {
		r, disk, ctx := rand.New(rand.NewPCG(seed, 0)), optest.NewDisk(t, key), Context{Changelog: seed%4 > 0}
		var present []string
		for step := range 20 {
			var values []string
			var signs []int8
			for range 1 + r.IntN(10) {
				if ctx.Changelog && len(present) > 1 && r.IntN(2) == 0 {
					i := r.IntN(len(present))
					values, signs = append(values, present[i]), append(signs, -1)
					present = slices.Delete(present, i, i+1)
					continue
				}
				scale := r.Int32N(3)
				v := string(numeric.EncodeDecimal(nil, decimal128.FromI64(r.Int64N(5)).IncreaseScaleBy(scale), scale))
				values, signs, present = append(values, v), append(signs, 1), append(present, v)
			}
			disk.Bound(r.Int64N(2))
			got := sumDistinct(t, disk, ctx, values, signs)
			if want := sumDistinct(t, optest.NewDisk(t, key), Context{InWindow: true}, present, nil); got != want {
				t.Fatalf("seed %d, step %d: got %s, want %s", seed, step, got, want)
			}
		}
	}
}

// sumDistinct restarts, applies numerics to one key, commits, and returns the results.
func sumDistinct(t *testing.T, disk *optest.Disk, ctx Context, values []string, signs []int8) string {
	field := arrow.Field{Name: "v", Type: types.Numeric, Nullable: true}
	in := arrow.NewSchema([]arrow.Field{field}, nil)
	var specs []plan.Agg
	for _, f := range []plan.AggFunc{plan.SumAgg, plan.AvgAgg, plan.VarPopAgg} {
		specs = append(specs, plan.Agg{Func: f, Column: "v", Distinct: true})
	}
	list, err := NewList(specs, in, ctx)
	if err != nil {
		t.Fatal(err)
	}
	list.Store = disk.Resume()
	keys := list.Store.Keys()
	keys.Values(objstate.Spec{Name: "groups", Schema: list.Schema})
	for _, v := range list.ValueTables() {
		v.Open(keys, objstate.Spec{Name: v.Part, Schema: v.Schema})
	}
	key := rowkey.AppendInt64(nil, 0)
	column := rowkey.Column{Bytes: key, Offsets: []int32{0, int32(len(key))}}
	slots := keys.Slots([]uint64{rowkey.HashOf(key)}, column, nil, nil)
	keys.Touch(slots...)

	rows := batch.NewBuilder(in)
	for _, v := range values {
		rows.AppendString(0, v)
	}
	b := batch.New(in, rows.Build(), len(values), nil)
	defer b.Release()
	b.Signs = signs
	if _, err := list.Bind(b, nil); err != nil {
		t.Fatal(err)
	}
	list.UpdateUnchecked(keys.Cols, operator.Iota(b.N), slices.Repeat(slots, b.N))
	out := batch.NewBuilder(arrow.NewSchema(slices.Repeat(in.Fields(), len(specs)), nil))
	list.Emit(keys.Cols, slots, out, 0)
	disk.Freeze(base.NoTime)()
	return fmt.Sprint(out.Build())
}
