package numeric

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// Parse parses a number with an optional decimal point and exponent, or NaN, Infinity or Inf in
// any case. The result has the scale in which it is written. Parse reports whether s is valid and
// within the limits.
func Parse(s string) (Number, bool) {
	unsigned := s
	negative := strings.HasPrefix(s, "-")
	if negative || strings.HasPrefix(s, "+") {
		unsigned = s[1:]
	}
	switch {
	case strings.EqualFold(s, "nan"):
		return NaN(), true
	case strings.EqualFold(unsigned, "infinity"), strings.EqualFold(unsigned, "inf"):
		return Inf(1).withSign(negative), true
	}
	mantissa, exponent := unsigned, int64(0)
	if i := strings.IndexAny(unsigned, "eE"); i >= 0 {
		var err error
		if exponent, err = strconv.ParseInt(unsigned[i+1:], 10, 32); err != nil {
			return Number{}, false
		}
		mantissa = unsigned[:i]
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := whole + fraction
	if digits == "" || strings.Trim(digits, "0123456789") != "" {
		return Number{}, false
	}
	digits = strings.TrimLeft(digits, "0")
	scale := int64(len(fraction)) - exponent
	switch {
	case scale > MaxScale:
		return Number{}, false
	case digits == "":
		return Number{scale: int32(max(scale, 0))}, true
	case int64(len(digits))-scale > MaxWholeDigits:
		return Number{}, false
	}
	x := Number{negative: negative, scale: int32(scale)}
	x.coeff.SetString(digits, 10)
	return x.withScale(max(x.scale, 0)), true
}

// Append appends the text of x, with all digits of its scale and without an exponent.
func (x Number) Append(dst []byte) []byte {
	if x.negative {
		dst = append(dst, '-')
	}
	switch x.form {
	case notANumber:
		return append(dst, "NaN"...)
	case infinite:
		return append(dst, "Infinity"...)
	}
	start := len(dst)
	dst = x.coeff.Append(dst, 10)
	if x.scale == 0 {
		return dst
	}
	if missing := int(x.scale) + 1 - (len(dst) - start); missing > 0 {
		dst = slices.Insert(dst, start, slices.Repeat([]byte{'0'}, missing)...)
	}
	return slices.Insert(dst, len(dst)-int(x.scale), '.')
}

// String returns the result of Append.
func (x Number) String() string { return string(x.Append(nil)) }

// Float64 returns the nearest float, which is infinite or zero if x is outside the range of floats.
func (x Number) Float64() float64 {
	// Both operands are exact as floats, so the division rounds only once.
	if x.IsFinite() && x.scale <= 22 && x.coeff.BitLen() <= 53 {
		return float64(x.Sign()) * float64(x.coeff.Uint64()) / math.Pow10(int(x.scale))
	}
	f, _ := strconv.ParseFloat(x.String(), 64) // the only possible error concerns the range
	return f
}

// FromFloat rounds a float to a number of significant digits, without trailing zeros.
func FromFloat(f float64, digits int) Number {
	x, _ := Parse(strconv.FormatFloat(f, 'g', digits, 64)) // every float is within the limits
	return x
}

// MarshalJSON writes a number, or a string if x is not finite.
func (x Number) MarshalJSON() ([]byte, error) {
	if x.IsFinite() {
		return x.Append(nil), nil
	}
	return strconv.AppendQuote(nil, x.String()), nil
}
