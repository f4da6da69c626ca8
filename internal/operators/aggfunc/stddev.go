package aggfunc

import (
	"math"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/plan"
)

// stddev is a variance or standard deviation. It uses Welford's algorithm, because a plain sum
// of squares suffers catastrophic cancellation, and merges by the formula of Chan, Golub and
// LeVeque. NaN and infinities are counted separately, because they cannot be subtracted.
type stddev struct {
	floatArgument
	correction int64 // 1 for a sample, 0 for a population
	variance   bool
}

func newStdDev(c call) (aggregate, error) {
	a := &stddev{variance: c.Func == plan.VarSampAgg || c.Func == plan.VarPopAgg}
	if a.col = c.col; c.Func == plan.StdDevAgg || c.Func == plan.VarSampAgg {
		a.correction = 1
	}
	if c.Changelog {
		return &exactAgg{aggregate: a, arg: &a.argument, stddev: true, count: 2, exact: len(a.accumulators())}, nil
	}
	return a, nil
}

func (a *stddev) accumulators() []arrow.Field {
	return []arrow.Field{
		{Name: "mean", Type: types.Float64},
		{Name: "squares", Type: types.Float64},
		{Name: "n", Type: types.Int64}, // finite values
		{Name: "special", Type: types.Int64},
	}
}

func (a *stddev) update(acc []objstate.Column, rows []int32, slots []uint32) {
	means, squares, n := acc[0].Floats, acc[1].Floats, acc[2].Ints
	for k, s := range slots {
		if a.IsNull(int(rows[k])) {
			continue
		}
		v, sign := a.Floats[rows[k]], operator.SignAt(a.signs, rows[k])
		if v-v != 0 {
			acc[3].Ints[s] += sign
			continue
		}
		if n[s] += sign; n[s] == 0 {
			means[s], squares[s] = 0, 0
			continue
		}
		old := means[s]
		means[s] += float64(sign) * (v - old) / float64(n[s])
		squares[s] += float64(sign) * (v - old) * (v - means[s])
	}
}

func (a *stddev) merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	means, squares, n := acc[0].Floats, acc[1].Floats, acc[2].Ints
	acc[3].Ints[i] += from[3].Ints[j]
	more := from[2].Ints[j]
	if more == 0 {
		return true
	}
	ni, nj := float64(n[i]), float64(more)
	delta := from[0].Floats[j] - means[i]
	means[i] += delta * nj / (ni + nj)
	squares[i] += from[1].Floats[j] + delta*delta*ni*nj/(ni+nj)
	n[i] += more
	return true
}

func (a *stddev) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	switch n, special := acc[2].Ints[slot], acc[3].Ints[slot]; {
	case n+special <= a.correction:
		out.AppendNull(col)
	case special > 0:
		out.AppendFloat(col, math.NaN())
	default:
		v := max(0, acc[1].Floats[slot]) / float64(n-a.correction) // rounding may have made it negative
		if !a.variance {
			v = math.Sqrt(v)
		}
		out.AppendFloat(col, v)
	}
}
