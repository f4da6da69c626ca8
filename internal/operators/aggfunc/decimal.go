package aggfunc

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// State columns hold 64 bits, so a decimal takes two of them: the upper half, then the lower half.

// decimalSum is the exact sum of a column of decimals, or their mean as a float.
type decimalSum struct {
	col   int
	mean  bool
	scale int32
	v     []decimal.Num
	null  arrow.Array
	signs []int8
	over  bool // the last update exceeded the digits of a decimal
}

func (a *decimalSum) accumulators() []arrow.Field {
	return []arrow.Field{
		{Name: "upper", Type: types.Int64},
		{Name: "lower", Type: types.Int64},
		{Name: "n", Type: types.Int64},
	}
}

func (a *decimalSum) Bind(b *batch.Batch) {
	a.v, a.null = operator.DecimalsOf(b.Cols[a.col])
	a.signs = b.Signs
}

// signed returns the value of a row, negated if the row is a retraction.
func (a *decimalSum) signed(row int32) decimal.Num {
	if a.signs != nil && a.signs[row] < 0 {
		return a.v[row].Negate()
	}
	return a.v[row]
}

func (a *decimalSum) Update(acc []objstate.Column, rows []int32, slots []uint32) {
	a.over = false
	n := acc[2].Ints
	for k, s := range slots {
		if a.null != nil && a.null.IsNull(int(rows[k])) {
			continue
		}
		sum, ok := decimal.Add(operator.DecimalAt(acc, s), a.signed(rows[k]))
		a.over = a.over || !ok
		operator.SetDecimal(acc, s, sum)
		n[s] += operator.SignAt(a.signs, rows[k])
	}
}

func (a *decimalSum) inRange() bool { return !a.over }

func (a *decimalSum) Revert(acc []objstate.Column, rows []int32, slots []uint32) {
	for k, s := range slots {
		if a.null == nil || a.null.IsValid(int(rows[k])) {
			operator.SetDecimal(acc, s, operator.DecimalAt(acc, s).Sub(a.signed(rows[k]))) // wraps around, as the addition did
			acc[2].Ints[s] -= operator.SignAt(a.signs, rows[k])
		}
	}
}

func (a *decimalSum) fits(acc []objstate.Column, row int32, slot uint32) bool {
	if a.null != nil && a.null.IsNull(int(row)) {
		return true
	}
	_, ok := decimal.Add(operator.DecimalAt(acc, slot), a.signed(row))
	return ok
}

func (a *decimalSum) Merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	sum, ok := decimal.Add(operator.DecimalAt(acc, i), operator.DecimalAt(from, j))
	operator.SetDecimal(acc, i, sum)
	acc[2].Ints[i] += from[2].Ints[j]
	return ok
}

func (a *decimalSum) Small() bool {
	for _, v := range a.v {
		if v.HighBits() != v.HighBits()>>63 {
			return false
		}
	}
	return true
}

func (a *decimalSum) split(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) {
	operator.SetDecimal(acc, i, operator.DecimalAt(acc, i).Sub(operator.DecimalAt(from, j)))
	acc[2].Ints[i] -= from[2].Ints[j]
}

func (a *decimalSum) Emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	sum, n := operator.DecimalAt(acc, slot), acc[2].Ints[slot]
	switch {
	case n == 0:
		out.AppendNull(col)
	case a.mean:
		out.AppendFloat(col, decimal.Float(sum, a.scale)/float64(n))
	default:
		out.AppendDecimal(col, sum)
	}
}

// decimalExtreme handles decimals.
type decimalExtreme struct {
	extreme
	v []decimal.Num
}

func (a *decimalExtreme) accumulators() []arrow.Field {
	return []arrow.Field{
		{Name: "upper", Type: types.Int64, Nullable: true},
		{Name: "lower", Type: types.Int64},
		{Name: "at", Type: types.Int64},
	}
}

func (a *decimalExtreme) Bind(b *batch.Batch) {
	a.v, a.null = operator.DecimalsOf(b.Cols[a.col])
	a.bindTimes(b)
}

func (a *decimalExtreme) Update(acc []objstate.Column, rows []int32, slots []uint32) {
	valid, times := acc[0].Valid, acc[2].Ints
	for k, s := range slots {
		r := rows[k]
		if a.null != nil && a.null.IsNull(int(r)) {
			continue
		}
		v, now := a.v[r], a.time(r)
		if !valid[s] || a.better(now, times[s], v.Cmp(operator.DecimalAt(acc, s))) {
			operator.SetDecimal(acc, s, v)
			valid[s], times[s] = true, now
		}
	}
}

func (a *decimalExtreme) Merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	v, at := operator.DecimalAt(from, j), from[2].Ints[j]
	if from[0].Valid[j] && (!acc[0].Valid[i] || a.better(at, acc[2].Ints[i], v.Cmp(operator.DecimalAt(acc, i)))) {
		operator.SetDecimal(acc, i, v)
		acc[0].Valid[i], acc[2].Ints[i] = true, at
	}
	return true
}

func (a *decimalExtreme) Emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	if !acc[0].Valid[slot] {
		out.AppendNull(col)
		return
	}
	out.AppendDecimal(col, operator.DecimalAt(acc, slot))
}
