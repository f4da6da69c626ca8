package types

import (
	"math"
	"reflect"
	"strconv"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/internal/base"
)

// ToGo returns a value of type t as a bool, int64, uint64, float64, decimal.Num, string or []byte.
// Timestamps and dates become a time.Time in UTC, and times a TimeOfDay. JSON becomes a
// json.RawMessage, a list []any, and a struct or map map[string]any. An interval becomes a
// calendar.Interval, a Numeric a numeric.Number, and any other Extension its text.
func ToGo(t arrow.DataType, v Value) any {
	if IsNested(t) {
		return nestedToGo(t, v)
	}
	if d := Describe(t); d.toGo != nil {
		return d.toGo(v)
	}
	if IsExtension(t) {
		return Format(t, v)
	}
	return v.Physical(LayoutOf(t))
}

// Physical returns the field of v for a layout: a bool, int64, uint64, float64, decimal.Num or
// string. It returns nil for Null and Unknown.
func (v Value) Physical(l Layout) any {
	switch l {
	case Bool:
		return v.Int != 0
	case Int:
		return v.Int
	case Uint:
		return uint64(v.Int)
	case Float:
		return v.Float
	case Decimal:
		return v.Decimal
	case Bytes:
		return v.Bytes
	}
	return nil
}

// FromGo is the inverse of ToGo. It also accepts any Go value that converts to the physical value,
// such as an int for a date, and reports whether x is valid for t.
func FromGo(t arrow.DataType, x any) (Value, bool) {
	if IsNested(t) || IsJSON(t) {
		return nestedFromGo(t, x)
	}
	d, r := Describe(t), reflect.ValueOf(x)
	if d.fromGo != nil {
		if v, ok := d.fromGo(t, x); ok {
			return v, true
		}
	}
	if IsExtension(t) { // arbitrary bytes are not a physical value
		if r.Kind() != reflect.String {
			return Value{}, false
		}
		return Parse(t, r.String())
	}
	bits := 8 * d.Width
	switch l := d.Layout; {
	case l == Bool && r.Kind() == reflect.Bool:
		return parseBool(t, strconv.FormatBool(r.Bool()))
	case l == Int && r.CanInt():
		return Value{Int: r.Int()}, r.Int()>>(bits-1) == r.Int()>>63
	case l == Int && r.CanUint():
		return Value{Int: int64(r.Uint())}, r.Uint()>>(bits-1) == 0
	case l == Uint && r.CanInt():
		return Value{Int: r.Int()}, r.Int()>>bits == 0
	case l == Uint && r.CanUint():
		return Value{Int: int64(r.Uint())}, r.Uint()>>bits == 0
	case l == Float && (r.CanFloat() || r.CanInt() || r.CanUint()):
		return Value{Float: r.Convert(reflect.TypeFor[float64]()).Float()}, true
	case l == Bytes && r.Kind() == reflect.String:
		return Value{Bytes: r.String()}, true
	case l == Bytes && r.Kind() == reflect.Slice && r.Type().Elem().Kind() == reflect.Uint8:
		return Value{Bytes: string(r.Bytes())}, true
	}
	num, ok := x.(decimal.Num)
	return Value{Decimal: num}, ok && d.Layout == Decimal
}

func binaryToGo(v Value) any    { return []byte(v.Bytes) }
func timestampToGo(v Value) any { return base.Time(v.Int).UTC() }
func dateToGo(v Value) any      { return time.Unix(v.Int*86400, 0).UTC() }

func timestampFromGo(_ arrow.DataType, x any) (Value, bool) {
	t, ok := x.(time.Time)
	if us := t.UnixMicro(); time.UnixMicro(us).Equal(t) { // exact even at the limits, unlike TimeOf
		return Value{Int: us}, ok
	}
	return Value{Int: int64(base.TimeOf(t))}, ok
}

func dateFromGo(_ arrow.DataType, x any) (Value, bool) {
	t, ok := x.(time.Time)
	return Value{Int: int64(math.Floor(float64(t.Unix()) / 86400))}, ok
}
