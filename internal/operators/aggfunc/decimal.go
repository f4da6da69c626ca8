package aggfunc

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// State columns are 64 bits wide, so a decimal is stored as an upper and a lower half.

// decimalSum is sum or avg over decimals. The sum is exact, and the average is a float.
type decimalSum struct {
	argument
	mean  bool
	scale int32
	over  bool // the last update exceeded the maximum precision
}

func (a *decimalSum) accumulators() []arrow.Field {
	return []arrow.Field{
		{Name: "upper", Type: types.Int64},
		{Name: "lower", Type: types.Int64},
		{Name: "n", Type: types.Int64},
	}
}

// signed returns the value of a row, negated if the row is a retraction.
func (a *decimalSum) signed(row int32) decimal.Num {
	if a.signs != nil && a.signs[row] < 0 {
		return a.Decimals[row].Negate()
	}
	return a.Decimals[row]
}

func (a *decimalSum) update(acc []objstate.Column, rows []int32, slots []uint32) {
	a.over = false
	n := acc[2].Ints
	for k, s := range slots {
		if a.IsNull(int(rows[k])) {
			continue
		}
		sum, ok := decimal.Add(operator.DecimalAt(acc, s), a.signed(rows[k]))
		a.over = a.over || !ok
		operator.SetDecimal(acc, s, sum)
		n[s] += operator.SignAt(a.signs, rows[k])
	}
}

func (a *decimalSum) inRange() bool { return !a.over }

func (a *decimalSum) revert(acc []objstate.Column, rows []int32, slots []uint32) {
	for k, s := range slots {
		if !a.IsNull(int(rows[k])) {
			operator.SetDecimal(acc, s, operator.DecimalAt(acc, s).Sub(a.signed(rows[k]))) // wraps around
			acc[2].Ints[s] -= operator.SignAt(a.signs, rows[k])
		}
	}
}

func (a *decimalSum) fits(acc []objstate.Column, row int32, slot uint32) bool {
	if a.IsNull(int(row)) {
		return true
	}
	_, ok := decimal.Add(operator.DecimalAt(acc, slot), a.signed(row))
	return ok
}

func (a *decimalSum) carry(acc []objstate.Column, row int32, slot uint32) int64 {
	if a.IsNull(int(row)) {
		return 0
	}
	old, v := operator.DecimalAt(acc, slot), a.signed(row)
	return wrapsAround(old.HighBits(), v.HighBits(), old.Add(v).HighBits(), 1)
}

func (a *decimalSum) representable(acc []objstate.Column, slot uint32) bool {
	return decimal.Fits(operator.DecimalAt(acc, slot), decimal.MaxDigits)
}

func (a *decimalSum) merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	sum, ok := decimal.Add(operator.DecimalAt(acc, i), operator.DecimalAt(from, j))
	operator.SetDecimal(acc, i, sum)
	acc[2].Ints[i] += from[2].Ints[j]
	return ok
}

func (a *decimalSum) small() bool {
	for _, v := range a.Decimals {
		if v.HighBits() != v.HighBits()>>63 {
			return false
		}
	}
	return true
}

func (a *decimalSum) subtract(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) {
	operator.SetDecimal(acc, i, operator.DecimalAt(acc, i).Sub(operator.DecimalAt(from, j)))
	acc[2].Ints[i] -= from[2].Ints[j]
}

func (a *decimalSum) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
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

// decimalExtreme is the extreme for the layout Decimal.
type decimalExtreme struct{ extreme }

func (a *decimalExtreme) accumulators() []arrow.Field {
	return []arrow.Field{
		{Name: "upper", Type: types.Int64, Nullable: true},
		{Name: "lower", Type: types.Int64},
		{Name: "at", Type: types.Int64},
	}
}

func (a *decimalExtreme) update(acc []objstate.Column, rows []int32, slots []uint32) {
	valid, times := acc[0].Valid, acc[2].Ints
	for k, s := range slots {
		r := rows[k]
		if a.IsNull(int(r)) {
			continue
		}
		v, now := a.Decimals[r], a.time(r)
		if !valid[s] || a.better(now, times[s], v.Cmp(operator.DecimalAt(acc, s))) {
			operator.SetDecimal(acc, s, v)
			valid[s], times[s] = true, now
		}
	}
}

func (a *decimalExtreme) merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	v, at := operator.DecimalAt(from, j), from[2].Ints[j]
	if from[0].Valid[j] && (!acc[0].Valid[i] || a.better(at, acc[2].Ints[i], v.Cmp(operator.DecimalAt(acc, i)))) {
		operator.SetDecimal(acc, i, v)
		acc[0].Valid[i], acc[2].Ints[i] = true, at
	}
	return true
}

func (a *decimalExtreme) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	if !acc[0].Valid[slot] {
		out.AppendNull(col)
		return
	}
	out.AppendDecimal(col, operator.DecimalAt(acc, slot))
}
