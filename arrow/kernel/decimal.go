package kernel

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/plan"
)

// Operations on decimals are exact, also together with integers and constants. Their results have
// up to 38 digits, and as many after the decimal point as necessary. Division, and any operation
// with a column of floats, returns float64.

func isDecimal(t arrow.DataType) bool { return t.ID() == arrow.DECIMAL128 }

func scaleOf(t arrow.DataType) int32 { return t.(*arrow.Decimal128Type).Scale }

func anyDecimal(types []arrow.DataType) bool {
	for _, t := range types {
		if isDecimal(t) {
			return true
		}
	}
	return false
}

type (
	constDecimal struct{ v decimal.Num }
	intToDecimal struct{ a node }
	rescale      struct { // to another type; a value that does not fit is an error of its row
		a    node
		from int32
		to   *arrow.Decimal128Type
	}
	decimalToFloat struct {
		a     node
		scale int32
	}
	textToDecimal struct { // also for floats, which are formatted first
		a  node
		to *arrow.Decimal128Type
	}
	decimalToInt struct {
		a     node
		scale int32
	}
)

func (*constDecimal) shape() shape   { return decimals }
func (*intToDecimal) shape() shape   { return decimals }
func (*rescale) shape() shape        { return decimals }
func (*textToDecimal) shape() shape  { return decimals }
func (*decimalToFloat) shape() shape { return floats }
func (*decimalToInt) shape() shape   { return ints }

// exact converts n, of type t, to a decimal, and returns its scale. ok is false if the type has no
// fixed scale, like a column of floats.
func exact(n node, t arrow.DataType) (d node, scale int32, ok bool) {
	switch c := n.(type) {
	case *constInt:
		return &constDecimal{decimal128.FromI64(c.v)}, 0, isInt(t)
	case *constFloat: // a constant such as 9.99 has exactly the digits that were written
		v, scale, ok := decimal.Parse(strconv.FormatFloat(c.v, 'g', -1, 64))
		return &constDecimal{v}, scale, ok
	}
	switch {
	case isDecimal(t):
		return n, scaleOf(t), true
	case isNull(t):
		return n, 0, true
	case isInt(t):
		return &intToDecimal{n}, 0, true
	}
	return n, 0, false
}

// realOf converts n, of a numeric type t, to floats.
func realOf(n node, t arrow.DataType) node {
	if isDecimal(t) {
		return &decimalToFloat{n, scaleOf(t)}
	}
	return toFloat(n)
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
	return &rescale{n, from, decimal.Computed(to)}
}

// decimalOperation compiles arithmetic with at least one decimal operand.
func decimalOperation(op plan.ExprOp, args []node, types []arrow.DataType) (node, arrow.DataType, error) {
	for _, t := range types {
		if !isNumber(t) && !isDecimal(t) && !isNull(t) {
			return nil, nil, doesNotTake(op, types)
		}
	}
	a, scaleA, okA := exact(args[0], types[0])
	b, scaleB, okB := exact(args[1], types[1])
	if op == plan.OpDiv && okA && okB {
		return &quotient{&decimalToFloat{a, scaleA}, &decimalToFloat{b, scaleB}}, arrow.PrimitiveTypes.Float64, nil
	}
	if !okA || !okB {
		return &floatArithmetic{op, realOf(args[0], types[0]),
			realOf(args[1], types[1])}, arrow.PrimitiveTypes.Float64, nil
	}
	scale := max(scaleA, scaleB)
	if op == plan.OpMul {
		scale = scaleA + scaleB
	} else {
		a, b = withScale(a, scaleA, scale), withScale(b, scaleB, scale)
	}
	if scale > decimal.MaxDigits {
		return nil, nil, fmt.Errorf("%s of %s and %s has %d digits after the decimal point, and a decimal has at most %d: "+
			"cast one of them to fewer", op, types[0], types[1], scale, decimal.MaxDigits)
	}
	return &decimalArithmetic{op, a, b}, decimal.Computed(scale), nil
}

// decimalComparison compiles a comparison with at least one decimal operand.
func decimalComparison(op plan.ExprOp, args []node, types []arrow.DataType) node {
	a, scaleA, okA := exact(args[0], types[0])
	b, scaleB, okB := exact(args[1], types[1])
	if !okA || !okB {
		return &floatCompare{op, realOf(args[0], types[0]), realOf(args[1], types[1])}
	}
	if c, ok := b.(*constDecimal); ok && scaleB < scaleA {
		if v, _, ok := decimal.Rescale(c.v, scaleB, scaleA); ok {
			b, scaleB = &constDecimal{v}, scaleA
		}
	}
	// decimalOrder returns -1, 0 or 1, which compares with 0 as a compares with b.
	return &intCompare{op, &decimalOrder{a, b, scaleA, scaleB}, &constInt{0}}
}

// unifyDecimals converts arguments, at least one of which is a decimal, to their common type. It
// returns nil if there is none.
func unifyDecimals(args []node, types []arrow.DataType) arrow.DataType {
	scale, same, all := int32(0), true, true
	var first arrow.DataType
	for i, t := range types {
		if !isNumber(t) && !isDecimal(t) && !isNull(t) {
			return nil
		}
		_, s, ok := exact(args[i], t)
		scale, all = max(scale, s), all && ok
		if first == nil && !isNull(t) {
			first = t
		}
		same = same && (isNull(t) || arrow.TypeEqual(t, first))
	}
	for i, t := range types {
		switch {
		case isNull(t) || same:
		case !all:
			args[i] = realOf(args[i], t)
		default:
			d, s, _ := exact(args[i], t)
			args[i] = withScale(d, s, scale)
		}
	}
	switch {
	case same:
		return first
	case !all:
		return arrow.PrimitiveTypes.Float64
	}
	return decimal.Computed(scale)
}

// castToDecimal converts n, of type t, and rounds digits that do not fit after the decimal point.
// It returns nil if t cannot be converted.
func castToDecimal(n node, t arrow.DataType, to *arrow.Decimal128Type) node {
	switch {
	case isNull(t):
		return &allNull{}
	case isText(t):
		return &textToDecimal{n, to}
	case isFloat(t):
		return &textToDecimal{&toText{n, formatter(t)}, to}
	}
	if d, scale, ok := exact(n, t); ok {
		return &rescale{d, scale, to}
	}
	return nil
}

func (c *constDecimal) eval(f *frame) *vec {
	v := f.newDecs()
	for i := range v {
		v[i] = c.v
	}
	return &vec{decs: v}
}

func (o *intToDecimal) eval(f *frame) *vec {
	a := o.a.eval(f)
	out := &vec{decs: f.newDecs(), null: a.null}
	for i, x := range a.ints {
		out.decs[i] = decimal128.FromI64(x)
	}
	return out
}

func (o *rescale) eval(f *frame) *vec {
	a := o.a.eval(f)
	out := &vec{decs: f.newDecs(), null: a.null}
	for i, x := range a.decs {
		v, _, ok := decimal.Rescale(x, o.from, o.to.Scale)
		if !(ok && decimal.Fits(v, o.to.Precision)) && !out.isNull(i) {
			f.fail(i, fmt.Sprintf("%s does not fit %s", decimal.Format(x, o.from), o.to))
		}
		out.decs[i] = v
	}
	return out
}

func (o *textToDecimal) eval(f *frame) *vec {
	a := o.a.eval(f)
	out := &vec{decs: f.newDecs(), null: a.null}
	for i := range out.decs {
		if out.isNull(i) {
			continue
		}
		v, scale, ok := decimal.Parse(strings.TrimSpace(a.text(i)))
		if ok {
			v, _, ok = decimal.Rescale(v, scale, o.to.Scale)
		}
		if !ok || !decimal.Fits(v, o.to.Precision) {
			f.fail(i, fmt.Sprintf("%.40q is not a %s", a.text(i), o.to))
		}
		out.decs[i] = v
	}
	return out
}

func (o *decimalToFloat) eval(f *frame) *vec {
	a := o.a.eval(f)
	out := &vec{floats: f.newFloats(), null: a.null}
	for i, x := range a.decs {
		out.floats[i] = decimal.Float(x, o.scale)
	}
	return out
}

// eval truncates the fraction, like a cast from float.
func (o *decimalToInt) eval(f *frame) *vec {
	a := o.a.eval(f)
	out := &vec{ints: f.newInts(), null: a.null}
	for i, x := range a.decs {
		whole, _ := x.Div(decimal128.GetScaleMultiplier(int(o.scale)))
		if v := int64(whole.LowBits()); whole == decimal128.FromI64(v) {
			out.ints[i] = v
		} else if !out.isNull(i) {
			f.fail(i, fmt.Sprintf("%s is not an int64", decimal.Format(x, o.scale)))
		}
	}
	return out
}

// decimalArithmetic is +, - or % on decimals of the same scale, or * on decimals of any scale.
type decimalArithmetic struct {
	op   plan.ExprOp
	a, b node
}

func (*decimalArithmetic) shape() shape { return decimals }

func (o *decimalArithmetic) eval(f *frame) *vec {
	a, b := o.a.eval(f), o.b.eval(f)
	out := &vec{decs: f.newDecs(), null: f.either(a, b)}
	for i := range out.decs {
		if out.isNull(i) {
			continue
		}
		x, y := a.decs[i], b.decs[i]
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
				f.fail(i, "division by zero")
				continue
			}
			_, x = x.Div(y)
		}
		if !ok {
			f.fail(i, "the result has more than 38 digits")
		}
		out.decs[i] = x
	}
	return out
}

// roundDecimal rounds to the given number of digits after the decimal point, or before it if digits
// is negative. A decimal with fewer digits stays as it is.
func roundDecimal(n node, scale, digits int32) (node, arrow.DataType) {
	to := min(scale, max(digits, 0))
	if digits < 0 {
		n = &rescale{n, scale, &arrow.Decimal128Type{Precision: decimal.MaxDigits, Scale: digits}}
		scale = digits
	}
	return withScale(n, scale, to), decimal.Computed(to)
}

// decimalWhole rounds to whole numbers. The direction is that of a function on floats, such as
// math.Floor.
type decimalWhole struct {
	a     node
	scale int32
	of    func(float64) float64
}

func (*decimalWhole) shape() shape { return decimals }

func (o *decimalWhole) eval(f *frame) *vec {
	a := o.a.eval(f)
	out := &vec{decs: f.newDecs(), null: a.null}
	unit := decimal128.GetScaleMultiplier(int(o.scale))
	for i, x := range a.decs {
		whole, rest := x.Div(unit)
		// of maps half of the fraction's sign to the amount by which to change the whole number.
		out.decs[i] = whole.Add(decimal128.FromI64(int64(o.of(float64(rest.Sign()) / 2))))
	}
	return out
}

// quotient divides decimals as floats. Like for integers, division by zero is an error of the row.
type quotient struct{ a, b node }

func (*quotient) shape() shape { return floats }

func (o *quotient) eval(f *frame) *vec {
	a, b := o.a.eval(f), o.b.eval(f)
	out := &vec{floats: f.newFloats(), null: f.either(a, b)}
	for i := range out.floats {
		if out.isNull(i) {
			continue
		}
		if b.floats[i] == 0 {
			f.fail(i, "division by zero")
			continue
		}
		out.floats[i] = a.floats[i] / b.floats[i]
	}
	return out
}

// decimalOrder compares decimals and returns -1, 0 or 1.
type decimalOrder struct {
	a, b           node
	scaleA, scaleB int32
}

func (*decimalOrder) shape() shape { return ints }

func (o *decimalOrder) eval(f *frame) *vec {
	a, b := o.a.eval(f), o.b.eval(f)
	out := &vec{ints: f.newInts(), null: f.either(a, b)}
	for i := range out.ints {
		if !out.isNull(i) {
			out.ints[i] = int64(decimal.Compare(a.decs[i], o.scaleA, b.decs[i], o.scaleB))
		}
	}
	return out
}
