package kernel

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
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
	switch {
	case isFloat(t):
		return n
	case isDecimal(t):
		return &decimalToFloat{n, types.Scale(t)}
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
		if !(x > -(1<<63) && x < 1<<63) {
			f.fail(i, fmt.Sprintf("%v does not fit into int64", x))
			continue
		}
		out.Ints[i] = int64(x)
	}
	return out
}

// castOf converts n, of type t, to the type with the given name.
func castOf(n node, t arrow.DataType, to string) (node, arrow.DataType, error) {
	u := types.Named(to)
	if u == nil || u.ID() == arrow.BINARY {
		return nil, nil, fmt.Errorf("cannot cast to %q", to)
	}
	if isComposite(t) || isComposite(u) {
		n, err := convert(n, t, u)
		return n, u, err
	}
	if isNumber(u) && u != types.Int64 && u != types.Float64 {
		return nil, nil, fmt.Errorf("cannot cast to %q: expressions compute in int64, float64 or decimal(p, s)", to)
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
	case arrow.TypeEqual(t, u), types.IsString(u) && types.IsString(t):
		return n, u, nil
	case isInt(u) && isInt(t), isInt(u) && t.ID() == arrow.TIMESTAMP, u.ID() == arrow.TIMESTAMP && isInt(t),
		isFloat(u) && isFloat(t), isInt(u) && isTimeOfDay(t):
		return n, u, nil
	case isFloat(u) && (isInt(t) || isDecimal(t)):
		return toFloat(n, t), u, nil
	case isInt(u) && isDecimal(t):
		return &decimalToInt{n, types.Scale(t)}, u, nil
	case isInt(u) && isFloat(t):
		return &floatToInt{n}, u, nil
	case isInt(u) && isBool(t):
		return &boolToInt{n}, u, nil
	case types.IsString(t):
		return &parseString{n, u}, u, nil
	case isTimeOfDay(u) && (isInt(t) || t.ID() == arrow.TIMESTAMP):
		return castToTimeOfDay(n, t), u, nil
	case isBool(u) && isInt(t):
		return &intCompare{plan.OpNe, n, &constInt{0}}, u, nil
	case u.ID() == arrow.TIMESTAMP && t.ID() == arrow.DATE32:
		return &dateToTimestamp{n}, u, nil
	case u.ID() == arrow.DATE32 && t.ID() == arrow.TIMESTAMP:
		return &timestampToDate{n}, u, nil
	case types.IsString(u):
		return &formatString{n, t}, u, nil
	}
	return nil, nil, fmt.Errorf("%s cannot be cast to %s", types.Name(t), types.Name(u))
}
