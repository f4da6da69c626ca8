package aggfunc

import (
	"math"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// deviation is the standard deviation of a sample. It keeps the mean and the sum of the squared
// distances from it (Welford's method), because sums of squares lose all digits of values that are
// large and close together. NaN and the infinities are only counted, because they cannot be
// subtracted.
type deviation struct {
	operator.Numbers
	signs []int8
}

func (a *deviation) accumulators() []arrow.Field {
	return []arrow.Field{
		{Name: "mean", Type: types.Float64},
		{Name: "squares", Type: types.Float64},
		{Name: "n", Type: types.Int64}, // finite values
		{Name: "special", Type: types.Int64},
	}
}

func (a *deviation) Bind(b *batch.Batch) {
	a.Numbers.Bind(b)
	a.signs = b.Signs
}

func (a *deviation) Update(acc []objstate.Column, rows []int32, slots []uint32) {
	means, squares, n := acc[0].Floats, acc[1].Floats, acc[2].Ints
	for k, s := range slots {
		if a.Null != nil && a.Null.IsNull(int(rows[k])) {
			continue
		}
		v, sign := a.V[rows[k]], operator.SignAt(a.signs, rows[k])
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

func (a *deviation) Merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	means, squares, n := acc[0].Floats, acc[1].Floats, acc[2].Ints
	acc[3].Ints[i] += from[3].Ints[j]
	more := from[2].Ints[j]
	if more == 0 {
		return true
	}
	ni, nj := float64(n[i]), float64(more)
	apart := from[0].Floats[j] - means[i]
	means[i] += apart * nj / (ni + nj)
	squares[i] += from[1].Floats[j] + apart*apart*ni*nj/(ni+nj)
	n[i] += more
	return true
}

func (a *deviation) Emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	showDeviation(acc[1].Floats[slot], acc[2].Ints[slot], acc[3].Ints[slot], out, col)
}

// showDeviation appends the deviation of n finite values with this sum of squares, and of special ones.
func showDeviation(squares float64, n, special int64, out *batch.Builder, col int) {
	switch {
	case n+special < 2:
		out.AppendNull(col)
		return
	case special > 0:
		out.AppendFloat(col, math.NaN())
		return
	}
	out.AppendFloat(col, math.Sqrt(max(0, squares)/float64(n-1))) // rounding may have made it negative
}
