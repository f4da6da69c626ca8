package kernel

import (
	"errors"
	"math"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// floatOf lifts a float function to a scalar function on any numeric type.
func floatOf(of func(float64) float64) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		if err := checkArgs(argTypes, aNumber); err != nil {
			return nil, nil, err
		}
		return &strict{[]node{toFloat(args[0], argTypes[0])}, types.Float, func(f *frame, a []*result, out *result) {
			for i, x := range a[0].Floats {
				out.Floats[i] = of(x)
			}
		}}, types.Float64, nil
	}
}

// roundingOf compiles floor, ceil or trunc. Integers are unchanged.
func roundingOf(of func(float64) float64) binder {
	return func(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
		if isInt(argTypes[0]) {
			return args[0], types.Int64, nil
		}
		if isDecimal(argTypes[0]) {
			return &decimalRounding{args[0], types.Scale(argTypes[0]), of}, decimal.Computed(0), nil
		}
		return floatOf(of)(args, argTypes)
	}
}

func powerOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	if err := checkArgs(argTypes, aNumber); err != nil {
		return nil, nil, err
	}
	return &strict{[]node{toFloat(args[0], argTypes[0]), toFloat(args[1], argTypes[1])}, types.Float,
		func(f *frame, a []*result, out *result) {
			for i, x := range a[0].Floats {
				out.Floats[i] = math.Pow(x, a[1].Floats[i])
			}
		}}, types.Float64, nil
}

func absOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	if isDecimal(argTypes[0]) {
		negative := &intCompare{plan.OpLt, &decimalOrder{args[0], &constDecimal{}, 0, 0}, &constInt{0}}
		return &ifElse{negative, &decimalArithmetic{plan.OpSub, &constDecimal{}, args[0]}, args[0],
			types.Decimal}, argTypes[0], nil
	}
	if !isInt(argTypes[0]) {
		return floatOf(math.Abs)(args, argTypes)
	}
	return &ifElse{&intCompare{plan.OpLt, args[0], &constInt{0}}, &intArithmetic{plan.OpSub, &constInt{0}, args[0]},
		args[0], types.Int}, types.Int64, nil
}

// roundOf rounds half away from zero, to the given number of digits after the decimal point, or
// before it if the number is negative.
func roundOf(args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	digits := 0
	if len(args) == 2 {
		d, ok := constantInt(args[1])
		// 10^18 is the largest power of ten that fits an int64.
		if !ok || d < -18 || d > 18 {
			return nil, nil, errors.New("the number of digits must be a constant from -18 to 18")
		}
		digits = int(d)
	}
	if isDecimal(argTypes[0]) {
		n, t := roundDecimal(args[0], types.Scale(argTypes[0]), int32(digits))
		return n, t, nil
	}
	if !isInt(argTypes[0]) {
		scale := math.Pow(10, float64(digits))
		return floatOf(func(x float64) float64 {
			// Scaling can overflow, but a value that large has no fractional digits to round.
			if r := math.Round(x*scale) / scale; !math.IsInf(r, 0) && !math.IsNaN(r) {
				return r
			}
			return x
		})(args[:1], argTypes[:1])
	}
	if digits >= 0 {
		return args[0], types.Int64, nil
	}
	// Round integers in integer arithmetic, because floats lose digits above 2^53.
	unit := int64(1)
	for range -digits {
		unit *= 10
	}
	return &strict{args[:1], types.Int, func(f *frame, a []*result, out *result) {
		out.each(f.n, func(i int) {
			x := a[0].Ints[i]
			rest := x % unit
			r := x - rest
			if abs(rest) >= unit-abs(rest) {
				up := unit
				if x < 0 {
					up = -unit
				}
				if r > 0 && r > math.MaxInt64-up || r < 0 && r < math.MinInt64-up {
					f.fail(i, "the result does not fit into int64")
					return
				}
				r += up
			}
			out.Ints[i] = r
		})
	}}, types.Int64, nil
}

// constantInt returns the value of an integer literal, including a negated literal, which compiles
// to a subtraction from 0.
func constantInt(n node) (int64, bool) {
	switch n := n.(type) {
	case *constInt:
		return n.v, true
	case *intArithmetic:
		a, ok := n.a.(*constInt)
		b, too := n.b.(*constInt)
		if ok && too && n.op == plan.OpSub {
			return a.v - b.v, true
		}
	}
	return 0, false
}
