package kernel

import (
	"fmt"
	"math"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Cast nodes.
type (
	intToFloat      struct{ a node }
	boolToInt       struct{ a node }
	floatToInt      struct{ a node }
	dateToTimestamp struct{ a node }
	timestampToDate struct{ a node }
)

// toFloat casts n, of a numeric type t, to float64.
func toFloat(n node, t arrow.DataType) node {
	if c, ok := n.(*constInt); ok {
		return &constFloat{float64(c.v)}
	}
	if c, ok := n.(*constDecimal); ok {
		return &constFloat{decimal.Float(c.v, types.Scale(t))}
	}
	switch {
	case isFloat(t):
		return n
	case isDecimal(t):
		return &decimalToFloat{n, types.Scale(t)}
	case types.IsBigNumeric(t):
		return numericToFloat(n)
	}
	return &intToFloat{n}
}

// alignUnits converts n, of type t, to microseconds if it is a date and the other operand is not.
func alignUnits(n node, t, other arrow.DataType) node {
	if t.ID() == arrow.DATE32 && (other.ID() != arrow.DATE32) {
		return &dateToTimestamp{n}
	}
	return n
}

func (o *intToFloat) eval(f *frame) *result {
	a := o.a.eval(f)
	out := f.newResult(types.Float, a.Nulls)
	for i, x := range a.Ints {
		out.Floats[i] = float64(x)
	}
	return out
}

func (o *boolToInt) eval(f *frame) *result {
	a := o.a.eval(f)
	out := f.newResult(types.Int, a.Nulls)
	for i, b := range a.Bools {
		if b {
			out.Ints[i] = 1
		}
	}
	return out
}

func (o *dateToTimestamp) eval(f *frame) *result {
	a := o.a.eval(f)
	out := f.newResult(types.Int, a.Nulls)
	for i, x := range a.Ints {
		out.Ints[i] = x * types.MicrosPerDay
		if x == types.InfiniteDate || x == -types.InfiniteDate {
			out.Ints[i] = x / types.InfiniteDate * types.InfiniteTime
		}
	}
	return out
}

func floorDiv(x, by int64) int64 {
	q := x / by
	if x%by < 0 {
		q--
	}
	return q
}

// dateOf returns the date of a timestamp. Infinity stays infinite.
func dateOf(us int64) int64 {
	if us >= types.InfiniteTime || us <= -types.InfiniteTime {
		return max(-types.InfiniteDate, min(us, types.InfiniteDate))
	}
	return floorDiv(us, types.MicrosPerDay)
}

func (o *timestampToDate) eval(f *frame) *result {
	a := o.a.eval(f)
	out := f.newResult(types.Int, a.Nulls)
	for i, x := range a.Ints {
		out.Ints[i] = dateOf(x)
	}
	return out
}

func (o *floatToInt) eval(f *frame) *result {
	a := o.a.eval(f)
	out := f.newResult(types.Int, a.Nulls)
	for i, x := range a.Floats {
		if out.IsNull(i) {
			continue
		}
		if !(x >= -(1<<63) && x < 1<<63) {
			f.fail(i, sqlstate.OutOfRange.Errorf("%v does not fit into bigint", x))
			continue
		}
		out.Ints[i] = int64(math.RoundToEven(x))
	}
	return out
}

// castOf converts n, of type t, to the type with the given name. As in PostgreSQL, a string keeps its
// collation unless the name has one.
func castOf(n node, t arrow.DataType, to string) (node, arrow.DataType, error) {
	if to == plan.AnyDecimal {
		return castToAnyDecimal(n, t)
	}
	u := types.Named(to)
	if u == nil {
		return nil, nil, fmt.Errorf("cannot cast to %q", to)
	}
	n, u, err := castTo(n, t, u)
	if err != nil {
		return nil, nil, err
	}
	return withOperandCollation(n, u, []arrow.DataType{t})
}

// castTo converts n from type t to type u.
func castTo(n node, t, u arrow.DataType) (node, arrow.DataType, error) {
	if isCharacter(t) || isCharacter(u) {
		n, err := castCharacter(n, t, u)
		return n, u, err
	}
	if isComposite(t) || isComposite(u) {
		n, err := convert(n, t, u)
		return n, u, err
	}
	if u.ID() == arrow.UINT64 && !arrow.TypeEqual(t, u) {
		return nil, nil, fmt.Errorf("cannot cast to %q: expressions compute in bigint, double precision or numeric",
			types.Name(u))
	}
	if isExtended(t) || isExtended(u) {
		n, err := castExtended(n, t, u)
		return n, u, err
	}
	if types.IsInteger(u) && types.Describe(u).Width < 8 {
		if isInt(t) && arrow.TypeEqual(types.CommonInteger(t, u), u) { // every value fits
			return n, u, nil
		}
		if types.IsString(t) && !isBinary(t) && !arrow.IsUnsignedInteger(u.ID()) { // so that an error names u
			return castFromString(n, u), u, nil
		}
		n, _, err := castTo(n, t, types.Int64)
		return narrow(n, u), u, err
	}
	if temporal := castTemporal(n, t, u); temporal != nil {
		return temporal, u, nil
	}
	// These targets can hold a uint64 that overflows int64.
	if isDecimal(u) || isFloat(u) || types.IsString(u) {
		n, t = unsignedOf(n, t)
	}
	switch {
	case isNull(t):
		return &allNull{}, u, nil
	case isDecimal(u):
		if c := castToDecimal(n, t, u.(*arrow.Decimal128Type)); c != nil {
			return c, u, nil
		}
	case isFloat(u) && (isNumber(t) || isDecimal(t)):
		return &typedConstant{narrow(toFloat(n, t), u)}, u, nil
	case arrow.TypeEqual(t, u), types.IsString(u) && types.IsString(t) && isBinary(u) == isBinary(t):
		return n, u, nil
	case isBinary(t) && types.IsString(u):
		return &formatString{n, t}, u, nil
	case isInt(u) && isInt(t), isInt(u) && t.ID() == arrow.TIMESTAMP, u.ID() == arrow.TIMESTAMP && isInt(t),
		isInt(u) && isTimeOfDay(t):
		return n, u, nil
	case isInt(u) && isDecimal(t):
		return &decimalToInt{n, types.Scale(t)}, u, nil
	case isInt(u) && isFloat(t):
		return &floatToInt{n}, u, nil
	case isInt(u) && isBool(t):
		return &boolToInt{n}, u, nil
	case types.IsString(t):
		return castFromString(n, u), u, nil
	case isBool(u) && isInt(t):
		return &intCompare{plan.OpNe, n, &constInt{0}}, u, nil
	case u.ID() == arrow.TIMESTAMP && t.ID() == arrow.DATE32:
		return &dateToTimestamp{n}, u, nil
	case u.ID() == arrow.DATE32 && t.ID() == arrow.TIMESTAMP:
		return &timestampToDate{n}, u, nil
	case types.IsString(u) && !isBinary(u):
		return &formatString{n, t}, u, nil
	}
	return nil, nil, errNoCast(t, u)
}

// narrow converts an int64 or a float64 to a type of the same kind that may have fewer bits. A
// value outside of its range fails the row.
func narrow(n node, to arrow.DataType) node {
	bits := 8 * types.Describe(to).Width
	if bits == 64 {
		return n
	}
	if isFloat(to) {
		return rowByRow([]node{n}, to, func(a arguments) (float64, error) {
			x := a.float(0)
			if r := float64(float32(x)); isFinite(r) == isFinite(x) && (r == 0) == (x == 0) {
				return r, nil
			}
			return 0, sqlstate.OutOfRange.Errorf("%v does not fit into real", x)
		})
	}
	lowest := int64(-1) << (bits - 1)
	if arrow.IsUnsignedInteger(to.ID()) {
		lowest = 0
	}
	return &strict{[]node{n}, types.Null, func(f *frame, a []*result, out *result) {
		out.Layout, out.Ints = layoutOf(to), a[0].Ints
		for i, x := range out.Ints {
			if uint64(x-lowest)>>bits != 0 && !out.IsNull(i) {
				f.fail(i, sqlstate.OutOfRange.Errorf("%d does not fit into %s: cast it to bigint", x, types.Name(to)))
			}
		}
	}}
}

// tryCast is a cast that returns null where it would fail. Errors of its operand still fail the row.
type tryCast struct {
	operand, cast node
	layout        types.Layout
}

func tryCastOf(n node, t arrow.DataType, to string) (node, arrow.DataType, error) {
	n = shared(n, t)
	if _, ok := n.(*constString); ok && to != plan.AnyDecimal {
		n = &typedConstant{n} // some casts reject an invalid literal at compile time
	}
	cast, u, err := castOf(n, t, to)
	if err != nil {
		return nil, nil, err
	}
	operand, _ := unsignedOf(n, t)
	return &tryCast{operand, cast, layoutOf(u)}, u, nil
}

func (o *tryCast) eval(f *frame) *result {
	o.operand.eval(f)
	attempt := *f
	attempt.failed = nil
	out := o.cast.eval(&attempt)
	if attempt.failed == nil {
		return out
	}
	from := make([]int, f.n)
	for i := range attempt.failed {
		from[i] = 1
	}
	return f.gather(o.layout, []*result{out, (&allNull{}).eval(f)}, from)
}
