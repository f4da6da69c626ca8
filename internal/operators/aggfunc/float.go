package aggfunc

import (
	"math"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// floatSum is sum or avg over floats. NaN and infinities cannot be subtracted, so over a changelog
// they are counted instead of added. As in Postgres, finite values whose sum is infinite are an error.
type floatSum struct {
	argument
	mean      bool
	changelog bool
	single    bool // the result is rounded to a float32
}

// specialFloats names the accumulators that count NaN, +Inf and -Inf.
var specialFloats = []string{"nan", "above", "below"}

func (a *floatSum) accumulators() []arrow.Field {
	out := []arrow.Field{{Name: "sum", Type: types.Float64}, {Name: "n", Type: types.Int64}}
	if !a.changelog {
		return append(out, arrow.Field{Name: wrapsColumn, Type: types.Int64, Nullable: true})
	}
	for _, name := range specialFloats {
		out = append(out, arrow.Field{Name: name, Type: types.Int64})
	}
	return out
}

func (a *floatSum) update(acc []objstate.Column, rows []int32, slots []uint32) {
	if a.changelog {
		a.updateSigned(acc, rows, slots)
		return
	}
	totals, n := acc[0].Floats, acc[1].Ints
	for k, s := range slots {
		if !a.IsNull(int(rows[k])) {
			addFloat(&totals[s], a.Floats[rows[k]], &acc[2], s)
			n[s]++
		}
	}
}

// addFloat adds v to the append-only sum of a slot. An infinite sum does not tell whether one of its
// terms was infinite, so an overflow is recorded in wraps.
func addFloat(total *float64, v float64, wraps *objstate.Column, slot uint32) {
	sum := *total + v
	if !isFinite(sum) && isFinite(*total) && isFinite(v) {
		wraps.Ints[slot], wraps.Valid[slot] = 1, true
	}
	*total = sum
}

func isFinite(v float64) bool { return v-v == 0 }

func (a *floatSum) updateSigned(acc []objstate.Column, rows []int32, slots []uint32) {
	totals, n := acc[0].Floats, acc[1].Ints
	for k, s := range slots {
		if a.IsNull(int(rows[k])) {
			continue
		}
		v, sign := a.Floats[rows[k]], operator.SignAt(a.signs, rows[k])
		n[s] += sign
		switch {
		case v != v:
			acc[2].Ints[s] += sign
		case v > math.MaxFloat64:
			acc[3].Ints[s] += sign
		case v < -math.MaxFloat64:
			acc[4].Ints[s] += sign
		default:
			totals[s] += float64(sign) * v
		}
		if n[s] == 0 {
			totals[s] = 0 // discard accumulated rounding errors
		}
	}
}

func (a *floatSum) merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	acc[1].Ints[i] += from[1].Ints[j]
	if a.changelog {
		acc[0].Floats[i] += from[0].Floats[j]
		return true
	}
	addFloat(&acc[0].Floats[i], from[0].Floats[j], &acc[2], i)
	if from[2].Valid[j] {
		acc[2].Ints[i], acc[2].Valid[i] = 1, true
	}
	return true
}

// overflows implements overflowing.
func (a *floatSum) overflows(acc []objstate.Column, slot uint32) bool {
	if sum := acc[0].Floats[slot]; a.single && isFinite(sum) && !isFinite(float64(float32(sum))) {
		return true
	}
	if !a.changelog {
		return acc[2].Valid[slot]
	}
	specials := acc[2].Ints[slot] + acc[3].Ints[slot] + acc[4].Ints[slot]
	return specials == 0 && !isFinite(acc[0].Floats[slot])
}

func (a *floatSum) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	sum, n := acc[0].Floats[slot], acc[1].Ints[slot]
	if a.changelog {
		sum = withSpecials(sum, acc[2].Ints[slot], acc[3].Ints[slot], acc[4].Ints[slot])
	}
	switch {
	case n == 0 || a.overflows(acc, slot):
		out.AppendNull(col)
	case a.mean:
		out.AppendFloat(col, sum/float64(n))
	default:
		out.AppendFloat(col, sum)
	}
}

// withSpecials returns the IEEE 754 sum, given the finite sum and the counts of special values.
func withSpecials(sum float64, nan, above, below int64) float64 {
	switch {
	case nan > 0 || (above > 0 && below > 0):
		return math.NaN()
	case above > 0:
		return math.Inf(1)
	case below > 0:
		return math.Inf(-1)
	}
	return sum
}
