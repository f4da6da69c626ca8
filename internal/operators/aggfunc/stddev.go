package aggfunc

import (
	"fmt"
	"math"
	"math/big"
	"strings"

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
	a.col = c.col
	if c.Func == plan.StdDevAgg || c.Func == plan.VarSampAgg {
		a.correction = 1
	}
	if c.Exact && types.LayoutOf(c.argType()) == types.Decimal {
		return &objectAgg{f: &decimalStdDev{argument: a.argument, of: a, scale: types.Scale(c.argType())}}, nil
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
		if !isFinite(v) {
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

// overflows implements overflowing. The accumulators get only finite values.
func (a *stddev) overflows(acc []objstate.Column, slot uint32) bool {
	return acc[3].Ints[slot] == 0 && !isFinite(acc[1].Floats[slot])
}

func (a *stddev) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	switch n, special := acc[2].Ints[slot], acc[3].Ints[slot]; {
	case n+special <= a.correction || a.overflows(acc, slot):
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

// decimalStdDev is a variance or standard deviation from exact sums. A float cannot hold the differences
// between large values that are close together, such as times in microseconds.
type decimalStdDev struct {
	argument
	of    *stddev // selects the function
	scale int32
}

// moments holds the count of unscaled values, their sum and the sum of their squares.
type moments [3]big.Int

// Append implements objstate.Object. It writes the sums as decimal text.
func (m *moments) Append(dst []byte) []byte { return fmt.Append(dst, &m[0], &m[1], &m[2]) }

// Size implements objstate.Object.
func (m *moments) Size() int { return 200 }

func (m *moments) merge(other accumulator) {
	for i := range m {
		m[i].Add(&m[i], &other.(*moments)[i])
	}
}

func (*decimalStdDev) decode(encoded string) accumulator {
	m := &moments{}
	for i, text := range strings.Fields(encoded) {
		m[i].SetString(text, 10)
	}
	return m
}

func (d *decimalStdDev) add(to accumulator, row int32, sign int64) {
	if d.IsNull(int(row)) {
		return
	}
	m, term, v := to.(*moments), big.NewInt(sign), d.Decimals[row].BigInt()
	for i := range m {
		m[i].Add(&m[i], term)
		term.Mul(term, v)
	}
}

func (d *decimalStdDev) result(of accumulator, out *batch.Builder, col int) {
	m := of.(*moments)
	n := m[0].Int64()
	if n <= d.of.correction {
		out.AppendNull(col)
		return
	}
	// The variance is (n*squares - sum*sum) / (n * (n-correction)), in units of 10^(-2*scale).
	var above, below, term big.Int
	above.Sub(above.Mul(&m[0], &m[2]), term.Mul(&m[1], &m[1]))
	below.Exp(big.NewInt(100), big.NewInt(int64(d.scale)), nil)
	below.Mul(&below, term.Mul(&m[0], big.NewInt(n-d.of.correction)))
	v, _ := new(big.Rat).SetFrac(&above, &below).Float64()
	v = max(0, v)
	if !d.of.variance { // a retraction may precede its insert within a checkpoint
		v = math.Sqrt(v)
	}
	out.AppendFloat(col, v)
}
