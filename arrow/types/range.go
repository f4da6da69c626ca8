package types

import (
	"errors"
	"math"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
)

// PostgreSQL's built-in range types.
var (
	Int4Range = rangeType("int4range", arrow.PrimitiveTypes.Int32, "(,0)", "[-1,2)", "[-1,)", "[0,2147483647)")
	Int8Range = rangeType("int8range", Int64, "(,)", "[-1,2)", "[0,9223372036854775807)")
	NumRange  = rangeType("numrange", Numeric, "(,0]", "[1.5,2)", "[1.5,2]", "(1.5,2)", "[10,Infinity)")
	DateRange = rangeType("daterange", Date, "[-infinity,1970-01-01)", "[2024-02-29,2024-03-01)", "[2024-02-29,)")
	TSRange   = rangeType("tsrange", Timestamp, "(,infinity]", `["2024-02-29 12:00:00","2024-02-29 12:34:56.789")`)
	TSTZRange = rangeType("tstzrange", TimestampTZ, "(,infinity]", `["2024-02-29 12:00:00+00",)`)
)

// rangeType returns a range whose physical value is that of a struct, with fields that make it sort by
// its lower bound and then by its upper bound. The empty range has no bytes. This is part of the stored format.
func rangeType(name string, element arrow.DataType, samples ...string) arrow.DataType {
	d := &Descriptor{
		Name: name, Example: samples[1], Samples: append([]string{"empty"}, samples...),
		parse: parseRange, format: formatRange,
	}
	if element == Numeric {
		d.keyForm, d.sortKey = overBounds(AppendKeyForm), overBounds(AppendSortKey)
	}
	return newExtension(d, Extension{bounds: StructOf(
		arrow.Field{Name: "has_lower", Type: Boolean}, arrow.Field{Name: "lower", Type: element},
		arrow.Field{Name: "lower_exclusive", Type: Boolean},
		arrow.Field{Name: "no_upper", Type: Boolean}, arrow.Field{Name: "upper", Type: element},
		arrow.Field{Name: "upper_inclusive", Type: Boolean},
	)})
}

func overBounds(convert keyFunc) keyFunc {
	return func(dst []byte, t arrow.DataType, v string) []byte {
		if v == "" {
			return dst
		}
		return convert(dst, parametersOf(t).bounds, v)
	}
}

// RangeElement returns the type of a range's bounds, or nil if t is not a range.
func RangeElement(t arrow.DataType) arrow.DataType {
	if bounds, ok := parametersOf(t).bounds.(*arrow.StructType); ok {
		return bounds.Field(1).Type
	}
	return nil
}

// IsRange reports whether t is a range type.
func IsRange(t arrow.DataType) bool { return parametersOf(t).bounds != nil }

// Range is a decoded value of a range type. The bounds of an empty range are meaningless.
type Range struct {
	Empty        bool
	Lower, Upper Bound
}

// Bound is one end of a Range.
type Bound struct {
	Value
	Unbounded bool // there is no Value
	Inclusive bool
}

// RangeOf decodes the physical value of any range type. The result may alias it.
func RangeOf(physical string) (r Range) {
	r.Empty = physical == ""
	var flag Value
	for _, b := range []*Bound{&r.Lower, &r.Upper} {
		_, _, physical = NextElement(physical)
		b.Value, b.Unbounded, physical = NextElement(physical)
		flag, _, physical = NextElement(physical)
		b.Inclusive = (flag.Int != 0) == (b == &r.Upper) && !r.Empty
	}
	return r
}

// The errors of AppendRange.
var (
	ErrRangeOrder    = errors.New("the lower bound of a range must not be greater than its upper bound")
	ErrRangeOverflow = sqlstate.OutOfRange.Errorf("a bound of the range is out of range for its type")
)

// AppendRange appends the physical value of r, of type t. As in PostgreSQL, a range without any
// elements becomes empty, and one of integers or dates gets the form [lower,upper).
func AppendRange(dst []byte, t arrow.DataType, r Range) ([]byte, error) {
	element := RangeElement(t)
	lower, upper := r.Lower, r.Upper
	hasElements := func() (bool, error) {
		if r.Empty || lower.Unbounded || upper.Unbounded {
			return !r.Empty, nil
		}
		order := Compare(element, lower.Value, upper.Value)
		if order > 0 {
			return false, ErrRangeOrder
		}
		return order < 0 || (lower.Inclusive && upper.Inclusive), nil
	}
	if ok, err := hasElements(); !ok {
		return dst, err
	}
	if !lower.canonicalize(element, true) || !upper.canonicalize(element, false) {
		return dst, ErrRangeOverflow
	}
	if ok, err := hasElements(); !ok { // as for (1,2)
		return dst, err
	}
	dst = lower.appendValue(appendFlag(dst, !lower.Unbounded), element)
	dst = appendFlag(appendFlag(dst, !lower.Inclusive), upper.Unbounded)
	return appendFlag(upper.appendValue(dst, element), upper.Inclusive), nil
}

// canonicalize moves the bound of a discrete range to the next value unless Inclusive is as wanted. It
// reports whether there is such a value.
func (b *Bound) canonicalize(element arrow.DataType, inclusive bool) bool {
	isDate := element.ID() == arrow.DATE32
	switch {
	case b.Unbounded:
		b.Inclusive = false
	case b.Inclusive == inclusive, !isDate && !IsInteger(element), isDate && Infinity(b.Int, InfiniteDate) != "":
		// It has the right form, or no successor: the type is continuous, or the date is infinite.
	case b.Int == math.MaxInt64>>(64-8*Describe(element).Width):
		return false
	default:
		b.Int, b.Inclusive = b.Int+1, inclusive
	}
	return true
}

func (b *Bound) appendValue(dst []byte, element arrow.DataType) []byte {
	if b.Unbounded {
		return AppendNullElement(dst)
	}
	return AppendElement(dst, element, b.Value)
}

func appendFlag(dst []byte, set bool) []byte {
	var v Value
	if set {
		v.Int = 1
	}
	return AppendElement(dst, Boolean, v)
}

func parseRange(t arrow.DataType, s string) (Value, bool) {
	if strings.EqualFold(s, "empty") {
		return Value{}, true
	}
	if len(s) < len("(,)") || !strings.Contains("[(", s[:1]) || !strings.Contains("])", s[len(s)-1:]) {
		return Value{}, false
	}
	// No element type has commas or escapes in its text.
	lowerText, upperText, ok := strings.Cut(s[1:len(s)-1], ",")
	bound := func(text string, inclusive bool) Bound {
		unquoted := strings.ReplaceAll(text, `"`, "")
		v, valid := Parse(RangeElement(t), unquoted)
		if IsLocalTimestamp(RangeElement(t)) { // only PostgreSQL writes ranges, and it ignores an offset
			v, valid = ParseLocalTime(unquoted)
		}
		ok = ok && (valid || text == "")
		return Bound{Value: v, Unbounded: text == "", Inclusive: inclusive}
	}
	physical, err := AppendRange(nil, t, Range{Lower: bound(lowerText, s[0] == '['), Upper: bound(upperText, s[len(s)-1] == ']')})
	return bytesValue(physical), ok && err == nil
}

func formatRange(dst []byte, t arrow.DataType, v Value) []byte {
	return AppendPostgresRange(dst, t, v, calendar.UTC)
}

// AppendPostgresRange appends a range of type t as PostgreSQL writes it in the session time zone z.
func AppendPostgresRange(dst []byte, t arrow.DataType, v Value, z *calendar.Zone) []byte {
	r, element := RangeOf(v.Bytes), RangeElement(t)
	if r.Empty {
		return append(dst, "empty"...)
	}
	text := func(b Bound) string {
		switch {
		case b.Unbounded:
			return ""
		case IsNumeric(element):
			return Format(element, b.Value)
		}
		s := string(AppendPostgresTime(nil, element, b.Int, z, false))
		if strings.Contains(s, " ") {
			return `"` + s + `"`
		}
		return s
	}
	opening, closing := "(", ")"
	if r.Lower.Inclusive {
		opening = "["
	}
	if r.Upper.Inclusive {
		closing = "]"
	}
	return append(dst, opening+text(r.Lower)+","+text(r.Upper)+closing...)
}
