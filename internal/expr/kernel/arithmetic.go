package kernel

import (
	"math"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// either returns the rows in which a or b is null, or nil if there are none.
func (f *frame) either(a, b *result) []bool { return f.eitherNull(a.Nulls, b.Nulls) }

// intOperation computes in 64 bits, and then checks that the result fits the integer type t.
func intOperation(op plan.ExprOp, a, b node, t arrow.DataType) node {
	if op == plan.OpMod { // a remainder is no larger than its operands
		return &intArithmetic{op, a, b}
	}
	return narrow(&intArithmetic{op, a, b}, t)
}

// intArithmetic is +, -, *, / or % on int64.
type intArithmetic struct {
	op   plan.ExprOp
	a, b node
}

var errOverflow = sqlstate.OutOfRange.Errorf("the result overflows bigint")

func (o *intArithmetic) eval(f *frame) *result {
	// Only 0 and -1 can make a division fail, so other constants have a cheaper loop.
	if c, ok := o.b.(*constInt); ok && c.v != 0 && c.v != -1 {
		switch o.op {
		case plan.OpMul:
			return o.timesConst(f, c.v)
		case plan.OpDiv, plan.OpMod:
			return o.overConst(f, c.v)
		}
	}
	a, b := o.a.eval(f), o.b.eval(f)
	out := f.newResult(types.Int, f.either(a, b))
	// Null rows are computed too, on arbitrary values, so their errors must be ignored.
	for i := range out.Ints {
		x, y := a.Ints[i], b.Ints[i]
		var r int64
		var bad error
		switch o.op {
		case plan.OpAdd:
			if r = x + y; (r^x)&(r^y) < 0 {
				bad = errOverflow
			}
		case plan.OpSub:
			if r = x - y; (x^y)&(r^x) < 0 {
				bad = errOverflow
			}
		case plan.OpMul:
			if r = x * y; x != 0 && (r/x != y || (x == -1 && y == math.MinInt64)) {
				bad = errOverflow
			}
		default:
			switch {
			case y == 0:
				bad = numeric.ErrDivisionByZero
			case x == math.MinInt64 && y == -1 && o.op == plan.OpDiv:
				bad = errOverflow
			case o.op == plan.OpDiv:
				r = x / y
			default:
				r = x % y
			}
		}
		out.Ints[i] = r
		if bad != nil && !out.IsNull(i) {
			f.fail(i, bad)
		}
	}
	return out
}

// timesConst multiplies by a constant. It detects overflow with a branch-free range check, and
// searches for the failing rows only if the check fails.
func (o *intArithmetic) timesConst(f *frame, c int64) *result {
	a := o.a.eval(f)
	out := f.newResult(types.Int, a.Nulls)
	limit := math.MaxInt64 / abs(c)
	var over int64
	for i, x := range a.Ints {
		out.Ints[i] = x * c
		over |= (limit - x) | (limit + x)
	}
	if over >= 0 {
		return out
	}
	for i, x := range a.Ints {
		if out.Ints[i]/c != x && !out.IsNull(i) {
			f.fail(i, errOverflow)
		}
	}
	return out
}

// overConst divides by a constant other than 0 and -1. It uses the faster 32-bit division where the
// operands allow it.
func (o *intArithmetic) overConst(f *frame, c int64) *result {
	a := o.a.eval(f)
	out := f.newResult(types.Int, a.Nulls)
	short := uint64(c) <= math.MaxUint32
	for i, x := range a.Ints {
		switch {
		case short && uint64(x) <= math.MaxUint32 && o.op == plan.OpDiv:
			out.Ints[i] = int64(uint32(x) / uint32(c))
		case short && uint64(x) <= math.MaxUint32:
			out.Ints[i] = int64(uint32(x) % uint32(c))
		case o.op == plan.OpDiv:
			out.Ints[i] = x / c
		default:
			out.Ints[i] = x % c
		}
	}
	return out
}

func abs(x int64) int64 { return max(x, -x) }

// floatOperation compiles arithmetic on floats. The result is a float32 only if both operands are.
func floatOperation(op plan.ExprOp, args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	t := types.Float64
	if isFloat(argTypes[0]) && isFloat(argTypes[1]) {
		t = types.CommonFloat(argTypes)
	}
	return narrow(&floatArithmetic{op, toFloat(args[0], argTypes[0]), toFloat(args[1], argTypes[1])}, t), t, nil
}

// floatArithmetic is +, -, *, / or % on float64. As in Postgres, a division by zero, an overflow
// or an underflow to zero fails the row, but infinite operands and NaN propagate.
type floatArithmetic struct {
	op   plan.ExprOp
	a, b node
}

func (o *floatArithmetic) eval(f *frame) *result {
	// A constant right operand is not broadcast: the mask maps every row to its only element.
	a, b, mask := o.a.eval(f), &result{}, 0
	if c, ok := o.b.(*constFloat); ok {
		b.Floats = []float64{c.v}
	} else {
		b, mask = o.b.eval(f), -1
	}
	out := f.newResult(types.Float, f.either(a, b))
	x, y, r := a.Floats[:f.n], b.Floats, out.Floats[:f.n]
	switch o.op {
	case plan.OpAdd:
		for i := range r {
			r[i] = x[i] + y[i&mask]
		}
	case plan.OpSub:
		for i := range r {
			r[i] = x[i] - y[i&mask]
		}
	case plan.OpMul:
		for i := range r {
			r[i] = x[i] * y[i&mask]
		}
	case plan.OpDiv:
		for i := range r {
			r[i] = x[i] / y[i&mask]
		}
	default:
		for i := range r {
			r[i] = math.Mod(x[i], y[i&mask])
		}
	}
	// Only zeros, infinities and NaN can be errors. One unsigned comparison finds all three.
	for i, v := range r {
		if math.Float64bits(v)<<1-1 >= 0x7ff<<53-1 && !out.IsNull(i) {
			o.check(f, i, x[i], y[i&mask], v)
		}
	}
	return out
}

// check fails row i if r is not a valid result for the operands x and y.
func (o *floatArithmetic) check(f *frame, i int, x, y, r float64) {
	switch {
	case y == 0 && !math.IsNaN(x) && (o.op == plan.OpDiv || o.op == plan.OpMod):
		f.fail(i, numeric.ErrDivisionByZero)
	case x == 0 || y == 0 || !isFinite(x) || !isFinite(y):
	case r != 0 || o.op == plan.OpMul || o.op == plan.OpDiv:
		f.fail(i, sqlstate.OutOfRange.Errorf("the result is out of range for double precision"))
	}
}
