package types

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/numeric"
)

// Numeric is PostgreSQL's numeric without a declared precision: each value has its own scale. Package
// numeric defines the physical values.
var Numeric arrow.DataType = newExtension(&Descriptor{
	Name: "numeric", Aliases: []string{"decimal", "dec"}, Numeric: true,
	Samples: []string{
		"-Infinity", "-1000000000000000000000000000000000000000.5", "-0.01", "0", "0.000000000000000000001", "9",
		"12.5", "100", "Infinity", "NaN",
	},
	parse: parseNumeric, format: formatNumeric, toGo: numericToGo, fromGo: numericFromGo,
	keyForm: numericKeyForm, sortKey: numericSortKey, arguments: numericArguments, setArguments: setNumericArguments,
}, Extension{scale: AnyScale})

// AnyScale is the MaxScale of a Numeric without bounds.
const AnyScale = -1

// DeclaredNumeric returns the type of numeric(precision, scale), whose values all have that scale. It
// is a 128-bit decimal if that can hold them.
func DeclaredNumeric(precision, scale int32) arrow.DataType {
	if precision <= decimal.MaxDigits && scale <= precision {
		return &arrow.Decimal128Type{Precision: precision, Scale: scale}
	}
	return bounded(precision, scale)
}

// BoundedNumeric returns numeric(*, maxScale), a Numeric whose values have at most that scale. It is the
// type of an exact result that may need over 38 digits, or whose scale varies. Formats that have only
// decimals of one scale can hold such values. A scale above 38 is of no use to them, and is not tracked.
func BoundedNumeric(maxScale int32) arrow.DataType {
	if maxScale == AnyScale || maxScale > decimal.MaxDigits {
		return Numeric
	}
	return bounded(0, maxScale)
}

func bounded(precision, scale int32) arrow.DataType {
	e := *Numeric.(*Extension)
	e.precision, e.scale = precision, scale
	return &e
}

// IsBigNumeric reports whether t is Numeric, with or without bounds, as opposed to a 128-bit decimal.
func IsBigNumeric(t arrow.DataType) bool { return Is(t, Numeric) }

// IsExact reports whether t is an integer, a decimal or a Numeric.
func IsExact(t arrow.DataType) bool { return IsNumeric(t) && LayoutOf(t) != Float }

// MaxScale returns the largest scale of an exact type's values, or AnyScale.
func MaxScale(t arrow.DataType) int32 {
	if IsBigNumeric(t) {
		return parametersOf(t).scale
	}
	return Scale(t)
}

// Precision returns the largest number of digits of an exact type's values, or 0 if there is no limit.
func Precision(t arrow.DataType) int32 {
	if d, ok := t.(*arrow.Decimal128Type); ok {
		return d.Precision
	}
	if !IsInteger(t) {
		return parametersOf(t).precision
	}
	samples := Describe(t).Samples
	return int32(len(samples[len(samples)-1]))
}

// NumberOf converts a value of an exact type.
func NumberOf(t arrow.DataType, v Value) numeric.Number {
	switch LayoutOf(t) {
	case Int:
		return numeric.FromInt(v.Int)
	case Uint:
		return numeric.FromDecimal(decimal128.FromU64(uint64(v.Int)), 0)
	case Decimal:
		return numeric.FromDecimal(v.Decimal, Scale(t))
	}
	return numeric.Decode(v.Bytes)
}

// FitNumeric rounds x to the scale of the Numeric t, and reports whether the result is within its precision.
func FitNumeric(t arrow.DataType, x numeric.Number) (numeric.Number, bool) {
	e := parametersOf(t)
	if e.precision == 0 {
		if e.scale != AnyScale && x.Scale() > e.scale {
			x = x.Round(e.scale, numeric.HalfAwayFromZero)
		}
		return x, true
	}
	x = x.Round(e.scale, numeric.HalfAwayFromZero)
	if !x.IsFinite() {
		return x, x.IsNaN()
	}
	return x, x.Sign() == 0 || x.WholeDigits() <= int(e.precision-e.scale)
}

func parseNumeric(t arrow.DataType, s string) (Value, bool) {
	written, ok := numeric.Parse(s)
	x, fits := FitNumeric(t, written)
	return bytesValue(x.Encode(nil)), ok && fits && numeric.Compare(x, written) == 0
}

func formatNumeric(dst []byte, _ arrow.DataType, v Value) []byte {
	return numeric.Decode(v.Bytes).Append(dst)
}

// numericKeyForm keeps a declared scale, so that the result is a valid value of its type.
func numericKeyForm(dst []byte, t arrow.DataType, v string) []byte {
	if parametersOf(t).precision > 0 {
		return append(dst, v...)
	}
	return numeric.Decode(v).Trim().Encode(dst)
}

func numericSortKey(dst []byte, _ arrow.DataType, v string) []byte {
	return numeric.Decode(v).AppendSortKey(dst)
}

func numericToGo(v Value) any { return numeric.Decode(v.Bytes) }

func numericFromGo(t arrow.DataType, x any) (Value, bool) {
	r := reflect.ValueOf(x)
	if _, ok := x.(numeric.Number); ok || r.CanInt() || r.CanUint() || r.CanFloat() {
		return parseNumeric(t, fmt.Sprint(x))
	}
	return Value{}, false
}

func numericArguments(e *Extension) string {
	switch {
	case e.precision > 0:
		return fmt.Sprintf("%d, %d", e.precision, e.scale)
	case e.scale != AnyScale:
		return fmt.Sprintf("*, %d", e.scale)
	}
	return ""
}

func setNumericArguments(e *Extension, arguments string) bool {
	if arguments == "" {
		return true
	}
	digits, places, hasScale := strings.Cut(strings.ReplaceAll(arguments, " ", ""), ",")
	scale, err := strconv.ParseUint(places, 10, 16)
	if hasScale && (err != nil || scale > numeric.MaxPrecision) {
		return false
	}
	precision, err := strconv.ParseUint(digits, 10, 16)
	e.precision, e.scale = int32(precision), int32(scale)
	return (digits == "*" && hasScale) || (err == nil && precision >= 1 && precision <= numeric.MaxPrecision)
}
