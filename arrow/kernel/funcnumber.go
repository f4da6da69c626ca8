package kernel

import (
	"errors"
	"fmt"
	"math"
	"math/bits"
	"slices"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// floatFunction lifts a float function to any numeric type. A row fails if the function turns a
// number into NaN, or a finite number into an infinite one.
func floatFunction(name string, of func(float64) float64) function {
	return function{1, 1, func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		args, err := bindParameters(args, argTypes, []parameter{floatParam})
		return &strict{args, types.Float, func(f *frame, a []*result, out *result) {
			for i, x := range a[0].Floats {
				r := of(x)
				out.Floats[i] = r
				failed := !isFinite(r) && (isFinite(x) || (math.IsNaN(r) && !math.IsNaN(x)))
				if failed && !out.IsNull(i) {
					f.fail(i, fmt.Sprintf("%s(%v) is undefined or out of range", name, x))
				}
			}
		}}, types.Float64, err
	}}
}

func isFinite(x float64) bool { return math.Abs(x) <= math.MaxFloat64 }

// exponential is math.Exp, but reports underflow as NaN.
func exponential(x float64) float64 {
	if r := math.Exp(x); r != 0 || !isFinite(x) {
		return r
	}
	return math.NaN()
}

// logarithm is exact for whole powers of the base, so that floor(log(1000)) is 3.
func logarithm(base, x float64) float64 {
	r := math.Log(x) / math.Log(base)
	if whole := math.Round(r); math.Abs(r-whole) < 1e-12 && pow(base, whole) == x {
		return float64(int64(whole)) // never -0
	}
	return r
}

// pow is math.Pow, whose powers of ten may be off by a few units in the last place.
func pow(x, y float64) float64 {
	if x == 10 && y == math.Trunc(y) && math.Abs(y) <= 308 {
		return math.Pow10(int(y))
	}
	return math.Pow(x, y)
}

// logToBase implements log(x) and log(base, x).
func logToBase(a arguments) (float64, error) {
	base, x := 10.0, a.float(0)
	if a.has(1) {
		base, x = x, a.float(1)
	}
	if x <= 0 || base <= 0 || base == 1 {
		return 0, fmt.Errorf("the logarithm of %v to base %v is undefined", x, base)
	}
	return logarithm(base, x), nil
}

func power(a arguments) (float64, error) {
	x, y := a.float(0), a.float(1)
	r := pow(x, y)
	undefined := (x == 0 && y < 0) || (x < 0 && math.Floor(y) < y)
	underflows := r == 0 && x != 0
	outOfRange := isFinite(x) && isFinite(y) && (!isFinite(r) || underflows)
	if undefined || outOfRange {
		return 0, fmt.Errorf("power(%v, %v) is undefined or out of range", x, y)
	}
	return r, nil
}

func arcTangent2(a arguments) (float64, error) { return math.Atan2(a.float(0), a.float(1)), nil }

func cotangent(a arguments) (float64, error) { return 1 / math.Tan(a.float(0)), nil }

func floatSign(x float64) float64 {
	if x == 0 || math.IsNaN(x) {
		return 0
	}
	return math.Copysign(1, x)
}

// mapDecimals applies a function that cannot fail to each value of n.
func mapDecimals(n node, of func(decimal.Num) decimal.Num) node {
	return &strict{[]node{n}, types.Decimal, func(_ *frame, a []*result, out *result) {
		for i, x := range a[0].Decimals {
			out.Decimals[i] = of(x)
		}
	}}
}

func signOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	if !isDecimal(argTypes[0]) {
		return floatFunction("sign", floatSign).bind(args, argTypes)
	}
	sign := func(x decimal.Num) decimal.Num { return decimal128.FromI64(int64(x.Sign())) }
	return mapDecimals(args[0], sign), decimal.Computed(0), nil
}

func absOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	if isDecimal(argTypes[0]) {
		return mapDecimals(args[0], decimal.Num.Abs), argTypes[0], nil
	}
	if !isInt(argTypes[0]) {
		n, _, err := floatFunction("abs", math.Abs).bind(args, argTypes)
		return n, types.CommonFloat(argTypes), err
	}
	x := shared(args[0], argTypes[0])
	negative := &intCompare{plan.OpLt, x, &constInt{0}}
	return &ifElse{negative, &intArithmetic{plan.OpSub, &constInt{0}, x}, x, types.Int}, types.Int64, nil
}

func modOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	if err := adoptTypes(args, argTypes); err != nil {
		return nil, nil, err
	}
	switch err := checkArgs(argTypes, aNumber); {
	case anyDecimal(argTypes):
		return decimalOperation(plan.OpMod, args, argTypes)
	case err == nil && (isFloat(argTypes[0]) || isFloat(argTypes[1])):
		return floatOperation(plan.OpMod, args, argTypes)
	default:
		return &intArithmetic{plan.OpMod, args[0], args[1]}, types.Int64, err
	}
}

// asDecimals converts integers, decimals and literals in place to decimals of one scale.
func asDecimals(args []node, argTypes []arrow.DataType) error {
	all := append(slices.Clone(args), &constDecimal{})
	t, _, err := unify("the function", all, append(slices.Clone(argTypes), decimal.Computed(0)))
	copy(args, all)
	if err != nil || !isDecimal(t) {
		return fmt.Errorf("it takes integers or decimals, not %s", types.Names(argTypes))
	}
	return nil
}

// divOf compiles div, which truncates the exact quotient.
func divOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	err := asDecimals(args, argTypes)
	return &rowwise{args, 2, types.Decimal, func(r *rowCall) error {
		x, y := r.args[0].Decimals[r.i], r.args[1].Decimals[r.i]
		if y.Sign() == 0 {
			return errors.New("division by zero")
		}
		r.out.Decimals[r.i], _ = decimal.QuoRem(x, y)
		return nil
	}}, decimal.Computed(0), err
}

func greatestDivisor(a arguments) (int64, error) {
	x, y := a.int64(0), a.int64(1)
	for y != 0 {
		x, y = y, x%y
	}
	if x == math.MinInt64 {
		return 0, errors.New(overflow)
	}
	return abs(x), nil
}

func leastMultiple(a arguments) (int64, error) {
	if a.int64(0) == 0 || a.int64(1) == 0 {
		return 0, nil
	}
	divisor, err := greatestDivisor(a)
	if err != nil {
		return 0, err
	}
	high, low := bits.Mul64(uint64(abs(a.int64(0)/divisor)), uint64(abs(a.int64(1))))
	if high != 0 || low > math.MaxInt64 {
		return 0, errors.New(overflow)
	}
	return int64(low), nil
}

func hexDigits(a arguments) (string, error) { return strconv.FormatUint(uint64(a.int64(0)), 16), nil }

// widthBucketOf compiles width_bucket(x, from, to, count). It is exact for decimals, whose bounds
// would otherwise fall into either bucket.
func widthBucketOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	exact := anyDecimal(argTypes) && !slices.ContainsFunc(argTypes, isFloat)
	operands, err := bindParameters(args, argTypes, []parameter{floatParam, floatParam, floatParam, intParam})
	if err == nil && exact {
		err = asDecimals(args[:3], argTypes[:3])
		operands = append(args[:3], operands[3])
	}
	return rowByRow(operands, types.Int64, func(a arguments) (int64, error) {
		var offset, width float64
		count, distance := a.int64(3), func(k int) decimal.Num { return a.decimal(k).Sub(a.decimal(1)) }
		if exact {
			offset, width = decimal.Float(distance(0), 0), decimal.Float(distance(2), 0)
		} else {
			offset, width = a.float(0)-a.float(1), a.float(2)-a.float(1)
		}
		switch share := offset / width; {
		case count <= 0 || count >= math.MaxInt32 || width == 0 || math.IsNaN(share) || !isFinite(width):
			return 0, errors.New("width_bucket needs a number, two different finite bounds and a positive count")
		case share < 0:
			return 0, nil
		case share >= 1:
			return count + 1, nil
		case !exact:
			return int64(float64(count)*offset/width + 1), nil
		}
		scaled, ok := decimal.Mul(distance(0), decimal128.FromI64(count))
		if !ok {
			return 0, errors.New(decimalOverflow)
		}
		bucket, _ := decimal.QuoRem(scaled, distance(2))
		return int64(bucket.LowBits()) + 1, nil
	}), types.Int64, err
}

// bitOperator defines an operator on two integers, which are widened to 64 bits.
func bitOperator(of func(a, b int64) int64) function {
	apply := func(a arguments) (int64, error) { return of(a.int64(0), a.int64(1)), nil }
	return rowFunction(types.Int64, apply, intParam, intParam)
}

var roundFunction = function{1, 2, roundingOf(math.RoundToEven, math.Round)}

// roundingOf compiles round, trunc, floor or ceil. As in Postgres, a lone integer or float argument
// is rounded as a float, by whole. Decimals, and calls with a number of digits, use direction.
func roundingOf(whole, direction func(float64) float64) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		switch t := argTypes[0]; {
		case len(args) == 1 && isDecimal(t):
			args = []node{args[0], &constInt{0}}
		case len(args) == 1:
			return floatFunction("round", whole).bind(args, argTypes)
		case !isInt(t) && !isDecimal(t):
			return rowFunction(types.Float64, func(a arguments) (float64, error) {
				// Scaling can overflow, but a value that large has no such digits to round.
				scale := math.Pow10(max(a.int(1), -308))
				if r := direction(a.float(0)*scale) / scale; isFinite(r) {
					return r, nil
				}
				return a.float(0), nil
			}, floatParam, intParam).bind(args, argTypes)
		}
		// A column has one scale, so only a constant number of digits can change it.
		x, from, _ := toDecimal(args[0], argTypes[0])
		to := from
		if digits, ok := constantInt(args[1]); ok {
			to = int32(max(digits, 0))
			if digits > decimal.MaxDigits {
				return nil, nil, errors.New("a decimal has at most 38 digits")
			}
		}
		return &strict{[]node{x, args[1]}, types.Decimal, func(f *frame, a []*result, out *result) {
			out.each(f.n, func(i int) {
				digits, ok := int32(max(-2*decimal.MaxDigits, min(a[1].Ints[i], int64(from)))), false
				v := decimal.DropDigits(a[0].Decimals[i], from-digits, direction)
				if out.Decimals[i], _, ok = decimal.Rescale(v, digits, to); !ok {
					f.fail(i, decimalOverflow)
				}
			})
		}}, decimal.Computed(to), checkArgs(argTypes, aNumber, anInt)
	}
}

// constantInt returns the value of a constant integer expression.
func constantInt(n node) (int64, bool) {
	if c, ok := n.(*constInt); ok {
		return c.v, true
	}
	return 0, false
}
