package aggfunc

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// CountAgg counts rows, or the values of a column that are not null.
type CountAgg struct {
	col   int         // -1: count rows
	nulls arrow.Array // the column, or nil if it has no nulls
	signs []int8
}

func (a *CountAgg) accumulators() []arrow.Field { return []arrow.Field{{Name: "n", Type: types.Int64}} }

func (a *CountAgg) Bind(b *batch.Batch) {
	a.nulls, a.signs = nil, b.Signs
	if a.col >= 0 && b.Cols[a.col].NullN() > 0 {
		a.nulls = b.Cols[a.col]
	}
}

func (a *CountAgg) Update(acc []objstate.Column, rows []int32, slots []uint32) {
	n := acc[0].Ints
	if a.countsAll() { // the most common case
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

// countsAll reports whether each row of the batch adds one.
func (a *CountAgg) countsAll() bool { return a.nulls == nil && a.signs == nil }

func (a *CountAgg) Merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	acc[0].Ints[i] += from[0].Ints[j]
	return true
}

func (a *CountAgg) split(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) {
	acc[0].Ints[i] -= from[0].Ints[j]
}

func (a *CountAgg) Small() bool { return true }

func (a *CountAgg) Emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	out.AppendInt(col, acc[0].Ints[slot])
}

// emitAll is emit for many slots.
func (a *CountAgg) emitAll(acc []objstate.Column, slots []uint32, out *batch.Builder, col int) {
	n := acc[0].Ints
	for k, dst := 0, out.AppendInts(col, len(slots)); k < len(dst); k++ {
		dst[k] = n[slots[k]]
	}
}

// intSum is the sum or mean of a column of integers.
type intSum struct {
	col      int
	mean     bool
	unsigned bool // the column is uint64: values above the range of int64 do not fit
	v        []int64
	null     arrow.Array // the column, or nil if it has no nulls
	signs    []int8
	over     int64 // negative if the last update overflowed
}

func (a *intSum) accumulators() []arrow.Field {
	return []arrow.Field{{Name: "sum", Type: types.Int64}, {Name: "n", Type: types.Int64}}
}

func (a *intSum) Bind(b *batch.Batch) {
	a.v, a.null = operator.Integers(b.Cols[a.col])
	a.signs = b.Signs
}

func (a *intSum) Update(acc []objstate.Column, rows []int32, slots []uint32) {
	sums, n := acc[0].Ints, acc[1].Ints
	over, large := int64(0), int64(0)
	for k, s := range slots {
		if a.null != nil && a.null.IsNull(int(rows[k])) {
			continue
		}
		v, old := a.v[rows[k]], sums[s]
		large |= v
		if a.signs != nil && a.signs[rows[k]] < 0 {
			diff := old - v
			over |= (old ^ v) & (old ^ diff)
			sums[s] = diff
			n[s]--
			continue
		}
		// A sum has overflowed if its sign differs from the signs of both operands. Collecting the
		// sign bits keeps branches out of the loop.
		sum := old + v
		over |= (sum ^ old) & (sum ^ v)
		sums[s] = sum
		n[s]++
	}
	if a.unsigned {
		over |= large
	}
	a.over = over
}

func (a *intSum) inRange() bool { return a.over >= 0 }

func (a *intSum) Revert(acc []objstate.Column, rows []int32, slots []uint32) {
	for k, s := range slots {
		if a.null == nil || a.null.IsValid(int(rows[k])) {
			sign := operator.SignAt(a.signs, rows[k])
			acc[0].Ints[s] -= sign * a.v[rows[k]]
			acc[1].Ints[s] -= sign
		}
	}
}

func (a *intSum) fits(acc []objstate.Column, row int32, slot uint32) bool {
	if a.null != nil && a.null.IsNull(int(row)) {
		return true
	}
	v, old := a.v[row], acc[0].Ints[slot]
	if a.unsigned && v < 0 {
		return false
	}
	if operator.SignAt(a.signs, row) < 0 {
		return (old^v)&(old^(old-v)) >= 0
	}
	return (old+v^old)&(old+v^v) >= 0
}

func (a *intSum) Merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	v, old := from[0].Ints[j], acc[0].Ints[i]
	sum := old + v
	acc[0].Ints[i] = sum
	acc[1].Ints[i] += from[1].Ints[j]
	return (sum^old)&(sum^v) >= 0
}

func (a *intSum) Small() bool {
	all := int64(0)
	for _, v := range a.v {
		all |= v ^ v>>63 // negative numbers have few bits too
	}
	return all>>smallBits == 0 && !a.unsigned
}

func (a *intSum) split(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) {
	acc[0].Ints[i] -= from[0].Ints[j]
	acc[1].Ints[i] -= from[1].Ints[j]
}

func (a *intSum) Emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	sum, n := acc[0].Ints[slot], acc[1].Ints[slot]
	switch {
	case n == 0:
		out.AppendNull(col)
	case a.mean:
		out.AppendFloat(col, float64(sum)/float64(n))
	default:
		out.AppendInt(col, sum)
	}
}
