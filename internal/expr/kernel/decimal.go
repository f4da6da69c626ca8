package kernel

import (
	"cmp"
	"math/bits"
	"slices"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Arithmetic on decimals, integers and literals is exact. The precision and scale of a result follow from
// those of the operands, so it cannot overflow. If it may need more than 38 digits, or if its scale
// depends on the values, as for a quotient, it is a big numeric. An operation with a float column
// returns float64.

func isDecimal(t arrow.DataType) bool { return t.ID() == arrow.DECIMAL128 }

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

// toDecimal converts n, an integer, a decimal or null, to a decimal of the same scale.
func toDecimal(n node, t arrow.DataType) node {
	if c, ok := n.(*constInt); ok {
		return &constDecimal{decimal128.FromI64(c.v)}
	}
	if isInt(t) {
		return &intToDecimal{n}
	}
	return n
}

// wholeDigits returns the largest number of digits before the decimal point of an integer or a decimal.
func wholeDigits(t arrow.DataType) int32 { return max(types.Precision(t)-types.Scale(t), 0) }

// decimalWith returns the type with the given digits before and after the point, or nil if it has too many.
func decimalWith(whole, scale int32) arrow.DataType {
	if whole+scale > decimal.MaxDigits {
		return nil
	}
	return &arrow.Decimal128Type{Precision: max(whole+scale, 1), Scale: scale}
}

// resultType returns the decimal that holds every result of an operator, or nil if there is none.
func resultType(op plan.ExprOp, a, b arrow.DataType) arrow.DataType {
	whole, scale := max(wholeDigits(a), wholeDigits(b)), max(types.Scale(a), types.Scale(b))
	switch {
	case op == plan.OpDiv, types.IsBigNumeric(a), types.IsBigNumeric(b):
		return nil
	case op == plan.OpMul:
		return decimalWith(wholeDigits(a)+wholeDigits(b), types.Scale(a)+types.Scale(b))
	case op == plan.OpMod:
		return decimalWith(whole, scale)
	}
	return decimalWith(whole+1, scale)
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

// decimalOperation compiles arithmetic with at least one operand that is a decimal or a big numeric.
func decimalOperation(op plan.ExprOp, args []node, argTypes []arrow.DataType) (node, arrow.DataType, error) {
	if checkArgs(argTypes, aNumber) != nil {
		return nil, nil, operandTypeError(op, argTypes)
	}
	if !exactOperands(args, argTypes) {
		return floatOperation(op, args, argTypes)
	}
	t := resultType(op, argTypes[0], argTypes[1])
	if t == nil {
		n, t := numericOperation(op, args, argTypes)
		return n, t, nil
	}
	a, b := toDecimal(args[0], argTypes[0]), toDecimal(args[1], argTypes[1])
	if op != plan.OpMul {
		a, b = withScale(a, types.Scale(argTypes[0]), types.Scale(t)), withScale(b, types.Scale(argTypes[1]), types.Scale(t))
	} else if n := cmp.Or(scaledIntOf(a, b), scaledIntOf(b, a)); n != nil {
		return n, t, nil
	}
	return &decimalArithmetic{op, a, b}, t, nil
}

// decimalComparison compiles a comparison of numbers, at least one of which is a decimal or a big numeric.
func decimalComparison(op plan.ExprOp, args []node, argTypes []arrow.DataType) node {
	switch {
	case !exactOperands(args, argTypes):
		return &floatCompare{op, toFloat(args[0], argTypes[0]), toFloat(args[1], argTypes[1])}
	case slices.ContainsFunc(argTypes, types.IsBigNumeric):
		return compareNumbers(op, args, argTypes)
	}
	a, scaleA := toDecimal(args[0], argTypes[0]), types.Scale(argTypes[0])
	b, scaleB := toDecimal(args[1], argTypes[1]), types.Scale(argTypes[1])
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

// unifyDecimals converts numbers, at least one of which is a decimal or a big numeric, to their common type
// in place. As in PostgreSQL, each keeps its scale, so only those of the same scale remain decimals.
func unifyDecimals(args []node, argTypes []arrow.DataType) (common arrow.DataType, err error) {
	if !exactOperands(args, argTypes) {
		common = types.Float64
	}
	for _, t := range argTypes {
		switch {
		case isNull(t), common == types.Float64:
		case common == nil:
			common = t
		case types.IsBigNumeric(common) || types.IsBigNumeric(t) || types.Scale(common) != types.Scale(t):
			if !arrow.TypeEqual(common, t) {
				common = commonExtended(common, t)
			}
		default:
			common = decimalWith(max(wholeDigits(common), wholeDigits(t)), types.Scale(t))
		}
	}
	for i, t := range argTypes {
		if isDecimal(common) {
			args[i] = toDecimal(args[i], t)
		} else if args[i], err = convert(args[i], t, common); err != nil {
			return nil, err
		}
	}
	return common, nil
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
	case types.IsExact(t):
		return &rescale{toDecimal(n, t), types.Scale(t), to}
	}
	return nil
}

// castToAnyDecimal compiles a cast to plan.AnyDecimal.
func castToAnyDecimal(n node, t arrow.DataType) (node, arrow.DataType, error) {
	if c, ok := n.(*constString); ok {
		if n, t, err := decimalLiteral(c.v); err == nil {
			return n, t, nil
		}
	}
	switch n, t = unsignedOf(n, t); {
	case isFraction(t):
		return n, t, nil
	case isInt(t):
		return toDecimal(n, t), decimalWith(wholeDigits(t), 0), nil
	}
	return castTo(n, t, types.Numeric)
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
			f.fail(i, sqlstate.OutOfRange.Errorf("%s does not fit %s", decimal.Format(x, o.from), types.Name(o.to)))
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
			f.fail(i, sqlstate.OutOfRange.Errorf("%s does not fit into bigint", decimal.Format(x, o.scale)))
		}
	}
	return out
}

// decimalArithmetic is +, - or % on decimals of the same scale, or * on decimals of any scale.
type decimalArithmetic struct {
	op   plan.ExprOp
	a, b node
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
			x, ok = decimal.Mul(x, y)
		default:
			if y.Sign() == 0 {
				f.fail(i, numeric.ErrDivisionByZero)
				continue
			}
			_, x = decimal.QuoRem(x, y)
		}
		if !ok { // a file may have values that exceed its declared precision
			f.fail(i, errDecimalOverflow)
		}
		out.Decimals[i] = x
	}
	return out
}

var errDecimalOverflow = sqlstate.OutOfRange.Errorf("an operand has more digits than its type allows")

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
