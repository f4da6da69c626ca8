package aggfunc

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// count counts rows, or the non-null values of a column.
type count struct {
	col   int         // -1 to count rows
	nulls arrow.Array // the column, or nil if it has no nulls
	signs []int8
}

func (a *count) accumulators() []arrow.Field { return []arrow.Field{{Name: "n", Type: types.Int64}} }

func (a *count) Bind(b *batch.Batch) {
	a.nulls, a.signs = nil, b.Signs
	if a.col >= 0 && b.Cols[a.col].NullN() > 0 {
		a.nulls = b.Cols[a.col]
	}
}

func (a *count) update(acc []objstate.Column, rows []int32, slots []uint32) {
	n := acc[0].Ints
	if a.countsAll() {
		for _, s := range slots {
			n[s]++
		}
		return
	}
	for k, s := range slots {
		if a.nulls == nil || a.nulls.IsValid(int(rows[k])) {
			n[s] += operator.SignAt(a.signs, rows[k])
		}
	}
}

// countsAll reports whether the batch has neither nulls nor retractions.
func (a *count) countsAll() bool { return a.nulls == nil && a.signs == nil }

func (a *count) merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	acc[0].Ints[i] += from[0].Ints[j]
	return true
}

func (a *count) subtract(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) {
	acc[0].Ints[i] -= from[0].Ints[j]
}

func (a *count) small() bool { return true }

func (a *count) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	out.AppendInt(col, acc[0].Ints[slot])
}

func (a *count) emitAll(acc []objstate.Column, slots []uint32, out *batch.Builder, col int) {
	n := acc[0].Ints
	for k, dst := 0, out.AppendInts(col, len(slots)); k < len(dst); k++ {
		dst[k] = n[slots[k]]
	}
}

func newCount(c call) (aggregate, error) { return &count{col: c.col}, nil }
