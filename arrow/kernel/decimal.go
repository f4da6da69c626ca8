package kernel

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// Arithmetic on decimals, integers and literals is exact. Results have a precision of 38, and the
// scale that the operation requires. Quotients are rounded to at least plan.DefaultScale places. An
// operation with a float column returns float64.

const decimalOverflow = "the result has more than 38 digits: round an operand, or cast it to float64"

func isDecimal(t arrow.DataType) bool { return t.ID() == arrow.DECIMAL128 }

func anyDecimal(argTypes []arrow.DataType) bool { return slices.ContainsFunc(argTypes, isDecimal) }

type (
	constDecimal struct{ v decimal.Num }
	intToDecimal struct{ a node }
	rescale      struct { // a value that overflows the new type fails its row
		a    node
		from int32
		to   *arrow.Decimal128Type
	}
	decimalToFloat struct {
		a     node
		scale int32
	}
	decimalToInt struct {
		a     node
		scale int32
	}
)

// toDecimal converts n, of type t, to a decimal, and returns its scale. ok is false if the type has
// no fixed scale, like a column of floats.
func toDecimal(n node, t arrow.DataType) (d node, scale int32, ok bool) {
	switch c := n.(type) {
	case *constInt:
		return &constDecimal{decimal128.FromI64(c.v)}, 0, isInt(t)
	case *constFloat: // a Go literal such as 9.99 means its decimal digits, not the nearest float
		v, scale, ok := decimal.Parse(strconv.FormatFloat(c.v, 'g', -1, 64))
		return &constDecimal{v}, scale, ok
	}
	switch {
	case isDecimal(t):
		return n, types.Scale(t), true
	case isNull(t):
		return n, 0, true
	case isInt(t):
		return &intToDecimal{n}, 0, true
	}
	return n, 0, false
}

// withScale converts a decimal to another scale.
func withScale(n node, from, to int32) node {
	if from == to {
		return n
	}
	if c, ok := n.(*constDecimal); ok {
		if v, _, ok := decimal.Rescale(c.v, from, to); ok {
			return &constDecimal{v}
		}
	}
	if to > from {
		if scaled := scaledIntOf(n, &constDecimal{decimal128.GetScaleMultiplier(int(to - from))}); scaled != nil {
			return scaled
		}
	}
	return &rescale{n, from, decimal.Computed(to)}
}

// decimalOperation compiles arithmetic with at least one decimal operand.
func decimalOperation(op plan.ExprOp, args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	for _, t := range argTypes {
		if !isNumber(t) && !isDecimal(t) && !isNull(t) {
			return nil, nil, operandTypeError(op, argTypes)
		}
	}
	a, scaleA, okA := toDecimal(args[0], argTypes[0])
	b, scaleB, okB := toDecimal(args[1], argTypes[1])
	if op == plan.OpDiv && okA && okB {
		scale := max(scaleA, scaleB, plan.DefaultScale)
		if n := intQuotientOf(a, b, scale+scaleB-scaleA); n != nil {
			return n, decimal.Computed(scale), nil
		}
		return &quotient{a, b, scale + scaleB - scaleA}, decimal.Computed(scale), nil
	}
	if !okA || !okB {
		return floatOperation(op, args, argTypes)
	}
	scale := max(scaleA, scaleB)
	if op != plan.OpMul {
		a, b = withScale(a, scaleA, scale), withScale(b, scaleB, scale)
		return &decimalArithmetic{op: op, a: a, b: b}, decimal.Computed(scale), nil
	}
	scale = max(scale, min(scaleA+scaleB, maxProductScale))
	if n := cmp.Or(scaledIntOf(a, b), scaledIntOf(b, a)); n != nil {
		return n, decimal.Computed(scale), nil
	}
	return &decimalArithmetic{op, a, b, scaleA + scaleB - scale}, decimal.Computed(scale), nil
}

// maxProductScale bounds the decimal places that a product gains, so that a product of several quotients
// keeps 14 digits before the point.
const maxProductScale = 24

// decimalComparison compiles a comparison with at least one decimal operand.
func decimalComparison(op plan.ExprOp, args []node, argTypes []arrow.DataType) node {
	a, scaleA, okA := toDecimal(args[0], argTypes[0])
	b, scaleB, okB := toDecimal(args[1], argTypes[1])
	if !okA || !okB {
		return &floatCompare{op, toFloat(args[0], argTypes[0]), toFloat(args[1], argTypes[1])}
	}
	if c, ok := b.(*constDecimal); ok && scaleB < scaleA {
		if v, _, ok := decimal.Rescale(c.v, scaleB, scaleA); ok {
			b, scaleB = &constDecimal{v}, scaleA
		}
	}
	if _, ok := a.(*intToDecimal); ok && scaleB <= 18 { // cannot overflow
		a, scaleA = withScale(a, 0, scaleB), scaleB
	}
	if c, ok := b.(*constDecimal); ok && scaleA == scaleB {
		return compareDecimalsWith(op, a, c.v)
	}
	// decimalOrder returns -1, 0 or 1, which compares with 0 as a compares with b.
	return &intCompare{op, &decimalOrder{a, b, scaleA, scaleB}, &constInt{0}}
}

// compareDecimalsWith compares decimals with a constant of the same scale, without branches.
func compareDecimalsWith(op plan.ExprOp, n node, c decimal.Num) node {
	var outcomes [4]bool // for equal, less and greater values
	compareConst(op, []int64{0, -1, 1}, 0, outcomes[:])
	return &strict{[]node{n}, types.Bool, func(_ *frame, a []*result, out *result) {
		pass := out.Bools[:len(a[0].Decimals)]
		for i, x := range a[0].Decimals {
			pass[i] = outcomes[(lessBit(x, c)|lessBit(c, x)<<1)&3]
		}
	}}
}

// lessBit returns 1 if a < b, and otherwise 0.
func lessBit(a, b decimal.Num) uint64 {
	_, borrow := bits.Sub64(a.LowBits(), b.LowBits(), 0)
	_, borrow = bits.Sub64(uint64(a.HighBits())^1<<63, uint64(b.HighBits())^1<<63, borrow)
	return borrow
}

// scaledIntOf fuses the conversion of integers with a multiplication by a 64-bit constant, as in
// price * 0.908, which cannot overflow. It returns nil for other operands.
func scaledIntOf(a, b node) node {
	ints, _ := a.(*intToDecimal)
	c, _ := b.(*constDecimal)
	if ints == nil || c == nil || !decimal.Fits(c.v, 18) {
		return nil
	}
	return &strict{[]node{ints.a}, types.Decimal, func(_ *frame, a []*result, out *result) {
		factor, products := int64(c.v.LowBits()), out.Decimals[:len(a[0].Ints)]
		for i, x := range a[0].Ints {
			products[i] = decimal.MulInts(x, factor)
		}
	}}
}

// intQuotientOf is like scaledIntOf for a division by a positive constant, as in delay / 60.0. The
// integers are first multiplied by 10^shift.
func intQuotientOf(a, b node, shift int32) node {
	ints, _ := a.(*intToDecimal)
	c, _ := b.(*constDecimal)
	if ints == nil || c == nil || c.v.Sign() <= 0 || !decimal.Fits(c.v, 18) || shift > 18 {
		return nil
	}
	factor, divisor := decimal128.GetScaleMultiplier(int(shift)).LowBits(), c.v.LowBits()
	return &strict{[]node{ints.a}, types.Decimal, func(_ *frame, a []*result, out *result) {
		for i, x := range a[0].Ints {
			hi, lo := bits.Mul64(uint64(abs(x)), factor)
			lo, carry := bits.Add64(lo, divisor/2, 0) // rounds half away from zero
			var upper uint64
			if hi += carry; hi >= divisor {
				upper, hi = hi/divisor, hi%divisor
			}
			lower, _ := bits.Div64(hi, lo, divisor)
			out.Decimals[i] = decimal128.New(int64(upper), lower)
			if x < 0 {
				out.Decimals[i] = out.Decimals[i].Negate()
			}
		}
	}}
}

// unifyDecimals converts arguments, at least one of which is a decimal, to their common type. It
// returns nil if there is none.
func unifyDecimals(args []node, argTypes []arrow.DataType) arrow.DataType {
	scale, same, all := int32(0), true, true
	var first arrow.DataType
	for i, t := range argTypes {
		if !isNumber(t) && !isDecimal(t) && !isNull(t) {
			return nil
		}
		_, s, ok := toDecimal(args[i], t)
		scale, all = max(scale, s), all && ok
		if first == nil && !isNull(t) {
			first = t
		}
		same = same && (isNull(t) || arrow.TypeEqual(t, first))
	}
	for i, t := range argTypes {
		switch {
		case isNull(t) || same:
		case !all:
			args[i] = toFloat(args[i], t)
		default:
			d, s, _ := toDecimal(args[i], t)
			args[i] = withScale(d, s, scale)
		}
	}
	switch {
	case same:
		return first
	case !all:
		return types.Float64
	}
	return decimal.Computed(scale)
}

// castToDecimal casts n from type t, rounding excess fractional digits. It returns nil if there is
// no such cast.
func castToDecimal(n node, t arrow.DataType, to *arrow.Decimal128Type) node {
	switch {
	case types.IsString(t):
		return &parseString{n, to}
	case isFloat(t):
		return &parseString{rowByRow([]node{n}, types.String, func(a arguments) (string, error) {
			return strconv.FormatFloat(a.float(0), 'g', reliableDigits(t), 64), nil
		}), to}
	}
	if d, scale, ok := toDecimal(n, t); ok {
		return &rescale{d, scale, to}
	}
	return nil
}

// castToAnyDecimal compiles a cast to plan.AnyDecimal.
func castToAnyDecimal(n node, t arrow.DataType) (node, arrow.DataType, error) {
	if c, ok := n.(*constString); ok {
		if n, t, err := decimalLiteral(c.v); err == nil && isDecimal(t) {
			return n, t, nil
		}
	}
	scale := int32(plan.DefaultScale)
	if isDecimal(t) {
		scale = types.Scale(t)
	} else if isInt(t) || isNull(t) {
		scale = 0
	}
	return castOf(n, t, types.ArrowName(decimal.Computed(scale)))
}

func (c *constDecimal) eval(f *frame) *result {
	out := f.newResult(types.Decimal, nil)
	fill(out.Decimals, c.v)
	return out
}

func (o *intToDecimal) eval(f *frame) *result {
	a := o.a.eval(f)
	out := f.newResult(types.Decimal, a.Nulls)
	for i, x := range a.Ints {
		out.Decimals[i] = decimal128.FromI64(x)
	}
	return out
}

func (o *rescale) eval(f *frame) *result {
	a := o.a.eval(f)
	out := f.newResult(types.Decimal, a.Nulls)
	for i, x := range a.Decimals {
		v, _, ok := decimal.Rescale(x, o.from, o.to.Scale)
		if !(ok && decimal.Fits(v, o.to.Precision)) && !out.IsNull(i) {
			f.fail(i, fmt.Sprintf("%s does not fit %s", decimal.Format(x, o.from), o.to))
		}
		out.Decimals[i] = v
	}
	return out
}

func (o *decimalToFloat) eval(f *frame) *result {
	a := o.a.eval(f)
	out := f.newResult(types.Float, a.Nulls)
	for i, x := range a.Decimals {
		out.Floats[i] = decimal.Float(x, o.scale)
	}
	return out
}

// eval rounds half away from zero.
func (o *decimalToInt) eval(f *frame) *result {
	a := o.a.eval(f)
	out := f.newResult(types.Int, a.Nulls)
	for i, x := range a.Decimals {
		whole, _, _ := decimal.Rescale(x, o.scale, 0)
		if v := int64(whole.LowBits()); whole == decimal128.FromI64(v) {
			out.Ints[i] = v
		} else if !out.IsNull(i) {
			f.fail(i, fmt.Sprintf("%s does not fit into int64", decimal.Format(x, o.scale)))
		}
	}
	return out
}

// decimalArithmetic is +, - or % on decimals of the same scale, or * on decimals of any scale.
type decimalArithmetic struct {
	op      plan.ExprOp
	a, b    node
	dropped int32 // the last digits of a product, which are rounded away
}

func (o *decimalArithmetic) eval(f *frame) *result {
	a, b := o.a.eval(f), o.b.eval(f)
	out := f.newResult(types.Decimal, f.either(a, b))
	for i := range out.Decimals {
		if out.IsNull(i) {
			continue
		}
		x, y := a.Decimals[i], b.Decimals[i]
		ok := true
		switch o.op {
		case plan.OpAdd:
			x, ok = decimal.Add(x, y)
		case plan.OpSub:
			x, ok = decimal.Add(x, y.Negate())
		case plan.OpMul:
			if o.dropped == 0 {
				x, ok = decimal.Mul(x, y)
			} else {
				x, ok = decimal.MulRounded(x, y, o.dropped)
			}
		default:
			if y.Sign() == 0 {
				f.fail(i, "division by zero")
				continue
			}
			_, x = decimal.QuoRem(x, y)
		}
		if !ok {
			f.fail(i, decimalOverflow)
		}
		out.Decimals[i] = x
	}
	return out
}

// quotient divides decimals, after multiplying the dividend by 10^shift.
type quotient struct {
	a, b  node
	shift int32
}

func (o *quotient) eval(f *frame) *result {
	a, b := o.a.eval(f), o.b.eval(f)
	out := f.newResult(types.Decimal, f.either(a, b))
	for i := range out.Decimals {
		if out.IsNull(i) {
			continue
		}
		ok := false
		if b.Decimals[i] == (decimal.Num{}) {
			f.fail(i, "division by zero")
		} else if out.Decimals[i], ok = decimal.Div(a.Decimals[i], b.Decimals[i], o.shift); !ok {
			f.fail(i, decimalOverflow)
		}
	}
	return out
}

// decimalOrder compares decimals and returns -1, 0 or 1.
type decimalOrder struct {
	a, b           node
	scaleA, scaleB int32
}

func (o *decimalOrder) eval(f *frame) *result {
	a, b := o.a.eval(f), o.b.eval(f)
	out := f.newResult(types.Int, f.either(a, b))
	for i := range out.Ints {
		if !out.IsNull(i) {
			out.Ints[i] = int64(decimal.Compare(a.Decimals[i], o.scaleA, b.Decimals[i], o.scaleB))
		}
	}
	return out
}
