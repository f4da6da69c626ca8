package kernel

import (
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// decimalLiteral compiles a number with the precision and the scale in which it is written.
func decimalLiteral(digits string) (node, arrow.DataType, error) {
	x, ok := numeric.Parse(strings.Trim(digits, asciiSpace))
	if !ok {
		return nil, nil, sqlstate.InvalidText.Errorf("%.40q is not a valid number", digits)
	}
	if t := decimalWith(int32(max(x.WholeDigits(), 0)), x.Scale()); t != nil && x.IsFinite() {
		v, _ := x.Decimal(decimal.MaxDigits, x.Scale())
		return &constDecimal{v}, t, nil
	}
	return &constEncoded{constString{string(x.Encode(nil))}}, types.BoundedNumeric(x.Scale()), nil
}

// fold replaces an exact number without columns by its value. One that fails is
// kept, because a conditional may never need it.
func fold(n node, t arrow.DataType) node {
	if isFloat(t) && !isLiteral(n) {
		return &floatConstant{n}
	}
	if !types.IsExact(t) {
		return n
	}
	switch v, f := evalConstant(n); {
	case v == nil || f.failed != nil || v.IsNull(0):
		return n
	case isDecimal(t):
		return &constDecimal{v.Decimals[0]}
	case types.IsBigNumeric(t):
		return &constEncoded{constString{v.str(0)}}
	default:
		return &constInt{v.Ints[0]}
	}
}

// isFloatLiteral reports whether n is a float constant of a Go job, which adapts to decimals.
func isFloatLiteral(n node) bool {
	_, ok := n.(*constFloat)
	return ok
}

// floatConstant marks a float that reads no column. Unlike a constFloat, it keeps its type.
type floatConstant struct{ node }

// typedConstant hides a constant from the rules by which literals adapt to other operands.
type typedConstant struct{ node }

// isConstant reports whether n is known to read no column.
func isConstant(n node) bool {
	switch n.(type) {
	case *floatConstant, *typedConstant, *broadcast:
		return true
	}
	return isLiteral(n)
}

// adoptType parses a string literal as a value of the other operand's type, if that is a number, a
// bool or binary. It returns any other operand unchanged.
func adoptType(n node, t, other arrow.DataType) (node, arrow.DataType, error) {
	c, ok := n.(*constString)
	switch {
	case !ok || !types.IsString(t):
		return n, t, nil
	case isFraction(other), other.ID() == arrow.UINT64:
		return decimalLiteral(c.v)
	case types.IsInteger(other):
		// Unlike in PostgreSQL, a literal that is too large for the other operand is a bigint.
		if _, fits := types.Parse(other, c.v); !fits || arrow.IsUnsignedInteger(other.ID()) {
			other = types.Int64
		}
	case !isFloat(other) && !isBool(other) && !isBinary(other):
		return n, t, nil
	}
	n = castFromString(n, other)
	f := &frame{meter: newMeter(nil), n: 1}
	v := n.eval(f)
	if f.failed != nil {
		return nil, nil, f.failed[0]
	}
	return &broadcast{v}, other, nil
}

// broadcast repeats the only row of a result.
type broadcast struct{ v *result }

func (o *broadcast) eval(f *frame) *result { return o.v.at(make([]int32, f.n)) }

// adoptTypes applies adoptType to operands that need a common type, in place. Literals take the
// widest type among the other operands.
func adoptTypes(args []node, argTypes []arrow.DataType) (err error) {
	var widest arrow.DataType = arrow.Null
	for i, t := range argTypes {
		_, isLiteral := args[i].(*constString)
		wider := t.ID() == arrow.FLOAT64 || (!isFloat(widest) && (isFloat(t) || isFraction(t)))
		if !isLiteral && (isNull(widest) || wider) {
			widest = t
		}
	}
	return adoptAll(args, argTypes, widest)
}

// adoptAll applies adoptType to each operand, in place.
func adoptAll(args []node, argTypes []arrow.DataType, to arrow.DataType) error {
	for i := range args {
		n, t, err := adoptType(args[i], argTypes[i], to)
		if err != nil {
			return err
		}
		args[i], argTypes[i] = n, t
	}
	return nil
}

// adoptOperands gives the string literals among the operands of op their types, in place.
func adoptOperands(op plan.ExprOp, args []node, argTypes []arrow.DataType) error {
	switch op {
	case plan.OpAdd, plan.OpSub, plan.OpMul, plan.OpDiv, plan.OpMod:
		return adoptTypes(args, argTypes)
	case plan.OpAnd, plan.OpOr, plan.OpNot:
		return adoptAll(args, argTypes, types.Boolean)
	}
	return nil
}
