package aggfunc

import (
	"math"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// floatSum is the sum or mean of a column of floats. NaN and the infinities cannot be subtracted, so
// over a changelog they are counted instead of added.
type floatSum struct {
	col       int
	mean      bool
	changelog bool
	v         []float64
	null      arrow.Array
	signs     []int8
}

// specialFloats are the names of the columns that count NaN and the infinities.
var specialFloats = []string{"nan", "above", "below"}

func (a *floatSum) accumulators() []arrow.Field {
	out := []arrow.Field{{Name: "sum", Type: types.Float64}, {Name: "n", Type: types.Int64}}
	if a.changelog {
		for _, name := range specialFloats {
			out = append(out, arrow.Field{Name: name, Type: types.Int64})
		}
	}
	return out
}

func (a *floatSum) Bind(b *batch.Batch) {
	a.v, a.null = operator.FloatsOf(b.Cols[a.col])
	a.signs = b.Signs
}

func (a *floatSum) Update(acc []objstate.Column, rows []int32, slots []uint32) {
	if a.changelog {
		a.updateSigned(acc, rows, slots)
		return
	}
	sums, n := acc[0].Floats, acc[1].Ints
	for k, s := range slots {
		if a.null == nil || a.null.IsValid(int(rows[k])) {
			sums[s] += a.v[rows[k]]
			n[s]++
		}
	}
}

func (a *floatSum) updateSigned(acc []objstate.Column, rows []int32, slots []uint32) {
	sums, n := acc[0].Floats, acc[1].Ints
	for k, s := range slots {
		if a.null != nil && a.null.IsNull(int(rows[k])) {
			continue
		}
		v, sign := a.v[rows[k]], operator.SignAt(a.signs, rows[k])
		n[s] += sign
		switch {
		case v != v:
			acc[2].Ints[s] += sign
		case v > math.MaxFloat64:
			acc[3].Ints[s] += sign
		case v < -math.MaxFloat64:
			acc[4].Ints[s] += sign
		default:
			sums[s] += float64(sign) * v
		}
		if n[s] == 0 {
			sums[s] = 0 // without the rounding errors of the values that are gone
		}
	}
}

func (a *floatSum) Merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	acc[0].Floats[i] += from[0].Floats[j]
	acc[1].Ints[i] += from[1].Ints[j]
	return true
}

func (a *floatSum) Emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	sum, n := acc[0].Floats[slot], acc[1].Ints[slot]
	if a.changelog {
		sum = withSpecials(sum, acc[2].Ints[slot], acc[3].Ints[slot], acc[4].Ints[slot])
	}
	switch {
	case n == 0:
		out.AppendNull(col)
	case a.mean:
		out.AppendFloat(col, sum/float64(n))
	default:
		out.AppendFloat(col, sum)
	}
}

// withSpecials adds numbers of NaN and of both infinities to a sum.
func withSpecials(sum float64, nan, above, below int64) float64 {
	switch {
	case nan > 0 || above > 0 && below > 0:
		return math.NaN()
	case above > 0:
		return math.Inf(1)
	case below > 0:
		return math.Inf(-1)
	}
	return sum
}
