package aggfunc

import (
	"math/big"
	"math/bits"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// State columns are 64 bits wide, so a decimal is stored as an upper and a lower half.

// decimalSum is sum or avg over decimals. It cannot overflow: the 128 bits wrap around, and
// the last accumulator counts how often they have. A retraction can thus undo an overflow. A wider
// accumulator would slow down all sums.
type decimalSum struct {
	decimalArgument
	mean    bool
	big     bool // the result is a Numeric
	scale   int32
	encoded []byte // scratch
}

func newDecimalSum(c call) *decimalSum {
	t := c.computedType()
	a := &decimalSum{mean: c.Func == plan.AvgAgg, big: types.IsBigNumeric(sumType(t)), scale: types.Scale(t)}
	a.col = c.col
	if a.mean {
		a.big = c.Exact
	}
	return a
}

func (a *decimalSum) accumulators() []arrow.Field {
	return []arrow.Field{
		{Name: "upper", Type: types.Int64},
		{Name: "lower", Type: types.Int64},
		{Name: "n", Type: types.Int64},
		{Name: wrapsColumn, Type: types.Int64, Nullable: true},
	}
}

func (a *decimalSum) update(acc []objstate.Column, rows []int32, slots []uint32) {
	upper, lower, n := acc[0].Ints, acc[1].Ints, acc[2].Ints
	for k, s := range slots {
		if a.IsNull(int(rows[k])) {
			continue
		}
		v, sign := a.Decimals[rows[k]], operator.SignAt(a.signs, rows[k])
		if sign < 0 {
			v = v.Negate()
		}
		old := upper[s]
		low, carry := bits.Add64(uint64(lower[s]), v.LowBits(), 0)
		high := old + v.HighBits() + int64(carry)
		upper[s], lower[s] = high, int64(low)
		n[s] += sign
		if (high^old)&(high^v.HighBits()) < 0 {
			addWraps(&acc[3], s, wrapsAround(old, v.HighBits(), high, 1))
		}
	}
}

func (a *decimalSum) merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	old, v := operator.DecimalAt(acc, i), operator.DecimalAt(from, j)
	sum := old.Add(v)
	operator.SetDecimal(acc, i, sum)
	acc[2].Ints[i] += from[2].Ints[j]
	addWraps(&acc[3], i, wrapsAt(&from[3], j)+wrapsAround(old.HighBits(), v.HighBits(), sum.HighBits(), 1))
	return true
}

func (a *decimalSum) small() bool { return true }

func (a *decimalSum) subtract(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) {
	old, v := operator.DecimalAt(acc, i), operator.DecimalAt(from, j)
	rest := old.Sub(v)
	operator.SetDecimal(acc, i, rest)
	acc[2].Ints[i] -= from[2].Ints[j]
	addWraps(&acc[3], i, wrapsAround(old.HighBits(), v.HighBits(), rest.HighBits(), -1)-wrapsAt(&from[3], j))
}

func (a *decimalSum) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	sum, n, wraps := operator.DecimalAt(acc, slot), acc[2].Ints[slot], wrapsAt(&acc[3], slot)
	switch {
	case n == 0:
		out.AppendNull(col)
	case a.mean && a.big:
		total := numeric.FromDecimal(sum, a.scale)
		if wraps != 0 {
			total = a.unwrapped(sum, wraps)
		}
		mean, _ := numeric.Div(total, numeric.FromInt(n)) // far within the range
		a.encoded = mean.Encode(a.encoded[:0])
		out.AppendBytes(col, a.encoded)
	case wraps != 0 && a.mean:
		out.AppendFloat(col, a.unwrapped(sum, wraps).Float64()/float64(n))
	case a.mean:
		out.AppendFloat(col, decimal.Float(sum, a.scale)/float64(n))
	case !a.big:
		out.AppendDecimal(col, sum)
	case wraps != 0:
		out.AppendBytes(col, a.unwrapped(sum, wraps).Encode(nil))
	default:
		a.encoded = numeric.EncodeDecimal(a.encoded[:0], sum, a.scale)
		out.AppendBytes(col, a.encoded)
	}
}

// unwrapped returns the true value of a sum.
func (a *decimalSum) unwrapped(sum decimal.Num, wraps int64) numeric.Number {
	v := big.NewInt(wraps)
	v.Lsh(v, 64).Add(v, big.NewInt(sum.HighBits()))
	v.Lsh(v, 64).Add(v, new(big.Int).SetUint64(sum.LowBits()))
	return numeric.FromBig(v, a.scale)
}

// decimalExtreme is the extreme for the layout Decimal.
type decimalExtreme struct{ extreme }

func (a *decimalExtreme) accumulators() []arrow.Field {
	return a.withPlace(
		arrow.Field{Name: "upper", Type: types.Int64, Nullable: true},
		arrow.Field{Name: "lower", Type: types.Int64})
}

func (a *decimalExtreme) update(acc []objstate.Column, rows []int32, slots []uint32) {
	valid := acc[0].Valid
	for k, s := range slots {
		r := rows[k]
		if a.IsNull(int(r)) {
			continue
		}
		v, at := a.Decimals[r], a.placeOf(r)
		if !valid[s] || a.better(acc, s, at, v.Cmp(operator.DecimalAt(acc, s))) {
			operator.SetDecimal(acc, s, v)
			a.accept(acc, s, at)
		}
	}
}

func (a *decimalExtreme) merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	v, at := operator.DecimalAt(from, j), a.placeIn(from, j)
	if from[0].Valid[j] && (!acc[0].Valid[i] || a.better(acc, i, at, v.Cmp(operator.DecimalAt(acc, i)))) {
		operator.SetDecimal(acc, i, v)
		a.accept(acc, i, at)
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
