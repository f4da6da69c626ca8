// Package decimal implements exact arithmetic on decimals of up to 38 digits. A result that does
// not fit is reported, never wrapped or truncated.
//
// A value consists of a Num, a 128-bit integer, and a scale, the number of its digits after the
// decimal point: 12.50 is 1250 with scale 2. The scale belongs to the type of the column, so
// functions take it as a parameter where they need it.
package decimal

import (
	"math"
	"math/big"
	"math/bits"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
)

// Num is the unscaled value of a decimal.
type Num = decimal128.Num

// MaxDigits is the maximum precision.
const MaxDigits = 38

// Computed returns the type with the given scale and the maximum precision.
func Computed(scale int32) *arrow.Decimal128Type {
	return &arrow.Decimal128Type{Precision: MaxDigits, Scale: scale}
}

var limit = pow(MaxDigits) // the smallest positive value that does not fit

func pow(n int32) Num { return decimal128.GetScaleMultiplier(int(n)) }

// Fits reports whether v has at most the given number of digits.
func Fits(v Num, digits int32) bool {
	if _, short := int64Of(v); short && digits >= 19 {
		return true
	}
	m := limit
	if digits < MaxDigits {
		m = pow(digits)
	}
	return v.Less(m) && m.Negate().Less(v)
}

// int64Of converts v to an int64, and reports whether it fits.
func int64Of(v Num) (x int64, ok bool) {
	x = int64(v.LowBits())
	return x, v.HighBits() == x>>63
}

// Add returns a + b, which must have the same scale. ok reports whether the sum fits.
func Add(a, b Num) (sum Num, ok bool) {
	sum = a.Add(b)
	wrapped := (sum.HighBits()^a.HighBits())&(sum.HighBits()^b.HighBits()) < 0
	return sum, !wrapped && Fits(sum, MaxDigits)
}

// Mul returns a * b, whose scale is the sum of both scales. ok reports whether the product fits.
func Mul(a, b Num) (product Num, ok bool) {
	if x, ok := int64Of(a); ok {
		if y, ok := int64Of(b); ok {
			return MulInts(x, y), true
		}
	}
	negative := a.Sign()*b.Sign() < 0
	a, b = a.Abs(), b.Abs()
	// One factor must fit in 64 bits, or the product is at least 2^128.
	if a.HighBits() != 0 {
		a, b = b, a
	}
	if a.HighBits() != 0 {
		return Num{}, false
	}
	hi, lo := bits.Mul64(a.LowBits(), b.LowBits())
	over, more := bits.Mul64(a.LowBits(), uint64(b.HighBits()))
	hi, carry := bits.Add64(hi, more, 0)
	if over != 0 || carry != 0 || hi > math.MaxInt64 {
		return Num{}, false
	}
	product = decimal128.New(int64(hi), lo)
	if negative {
		product = product.Negate()
	}
	return product, Fits(product, MaxDigits)
}

// MulInts returns x * y. The product is at most 2^126, which has 38 digits.
func MulInts(x, y int64) Num {
	hi, lo := bits.Mul64(uint64(x), uint64(y))
	return decimal128.New(int64(hi)-(x>>63&y)-(y>>63&x), lo)
}

// QuoRem returns a / b, truncated toward zero, and the remainder. b must not be zero. It allocates
// only if b exceeds 64 bits.
func QuoRem(a, b Num) (quotient, rest Num) {
	x, y := a.Abs(), b.Abs()
	if y.HighBits() != 0 {
		return a.Div(b)
	}
	hi, r := uint64(0), uint64(x.HighBits())
	if r >= y.LowBits() {
		hi, r = bits.Div64(0, r, y.LowBits())
	}
	lo, r := bits.Div64(r, x.LowBits(), y.LowBits())
	quotient, rest = decimal128.New(int64(hi), lo), decimal128.FromU64(r)
	if a.HighBits()^b.HighBits() < 0 {
		quotient = quotient.Negate()
	}
	if a.HighBits() < 0 {
		rest = rest.Negate()
	}
	return quotient, rest
}

// fromRatio rounds r to a scale, half away from zero, and reports whether the result fits.
func fromRatio(r *big.Rat, scale int32) (Num, bool) {
	v, _, ok := Parse(strings.Replace(r.FloatString(int(scale)), ".", "", 1))
	return v, ok
}

// Rescale converts v to another scale and rounds half away from zero. exact reports whether no
// digits were lost, and ok whether the result fits.
func Rescale(v Num, from, to int32) (r Num, exact, ok bool) {
	switch {
	case from == to || v == Num{}:
		return v, true, true
	case to-from > MaxDigits:
		return v, false, false
	case to > from:
		r, ok = Mul(v, pow(to-from))
		return r, true, ok
	case from-to > MaxDigits:
		return Num{}, false, true
	}
	unit := pow(from - to)
	r, rest := QuoRem(v, unit)
	if rest == (Num{}) {
		return r, true, true
	}
	if half := unit.Sub(rest.Abs()); !rest.Abs().Less(half) {
		r = r.Add(decimal128.FromI64(int64(v.Sign())))
	}
	return r, false, true
}

// Compare compares two decimals of any scales and returns -1, 0 or 1.
func Compare(a Num, scaleA int32, b Num, scaleB int32) int {
	switch {
	case scaleA == scaleB:
		return a.Cmp(b)
	case scaleA > scaleB:
		return -Compare(b, scaleB, a, scaleA)
	}
	if up, _, ok := Rescale(a, scaleA, scaleB); ok {
		return up.Cmp(b)
	}
	return a.Sign() // a overflows at b's scale, so its magnitude exceeds b's
}

// Float returns the float64 closest to a decimal.
func Float(v Num, scale int32) float64 {
	// Both numbers are exact as float64, up to 2^53 and 10^22, so the division rounds only once.
	if hi, lo := v.HighBits(), int64(v.LowBits()); scale >= 0 && scale <= 22 && hi == lo>>63 && lo > -1<<53 &&
		lo < 1<<53 {
		return float64(lo) / math.Pow10(int(scale))
	}
	f, _ := strconv.ParseFloat(Format(v, scale), 64) // digits always parse
	return f
}

// Format formats a decimal with all digits of its scale.
func Format(v Num, scale int32) string { return string(Append(make([]byte, 0, 48), v, scale)) }

// Append appends the result of Format to dst.
func Append(dst []byte, v Num, scale int32) []byte {
	if scale < 0 {
		return append(dst, v.ToString(scale)...)
	}
	if v.HighBits() < 0 {
		dst, v = append(dst, '-'), v.Negate()
	}
	start := len(dst)
	if v.HighBits() == 0 {
		dst = strconv.AppendUint(dst, v.LowBits(), 10)
	} else {
		upper, lower := bits.Div64(uint64(v.HighBits()), v.LowBits(), 1e19)
		dst = strconv.AppendUint(dst, upper, 10)
		dst = zeroPad(strconv.AppendUint(dst, lower, 10), len(dst), 19)
	}
	if scale == 0 {
		return dst
	}
	dst = zeroPad(dst, start, int(scale)+1)
	return slices.Insert(dst, len(dst)-int(scale), '.')
}

// zeroPad inserts zeros before the digits in b[from:] until there are width digits.
func zeroPad(b []byte, from, width int) []byte {
	for len(b)-from < width {
		b = slices.Insert(b, from, '0')
	}
	return b
}

// Parse parses a number with or without a decimal point and an exponent. The result has the
// smallest scale that holds all digits, but not less than 0. ok reports whether s is a number that
// fits.
func Parse(s string) (v Num, scale int32, ok bool) {
	mantissa, exponent := s, 0
	if i := strings.IndexAny(s, "eE"); i >= 0 {
		var err error
		if exponent, err = strconv.Atoi(s[i+1:]); err != nil || exponent < -400 || exponent > 400 {
			return v, 0, false
		}
		mantissa = s[:i]
	}
	negative := strings.HasPrefix(mantissa, "-")
	if negative || strings.HasPrefix(mantissa, "+") {
		mantissa = mantissa[1:]
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	if whole+fraction == "" || strings.Trim(whole+fraction, "0123456789") != "" {
		return v, 0, false
	}
	// Normalize to significant digits and a scale, so that padding zeros do not count against the
	// precision.
	fraction = strings.TrimRight(fraction, "0")
	digits := strings.TrimLeft(whole+fraction, "0")
	if digits == "" {
		return v, 0, true
	}
	places := len(fraction) - exponent
	for places > 0 && digits[len(digits)-1] == '0' { // as in 1200e-3
		digits, places = digits[:len(digits)-1], places-1
	}
	if places < 0 {
		if len(digits)-places > MaxDigits {
			return v, 0, false
		}
		digits, places = digits+strings.Repeat("0", -places), 0
	}
	if len(digits) > MaxDigits || places > MaxDigits {
		return v, 0, false
	}
	if len(digits) <= 18 {
		n, _ := strconv.ParseInt(digits, 10, 64) // cannot fail: at most 18 digits
		v = decimal128.FromI64(n)
	} else {
		n, _ := new(big.Int).SetString(digits, 10)
		v = decimal128.FromBigInt(n)
	}
	if negative {
		v = v.Negate()
	}
	return v, int32(places), true
}

// numeral matches the numbers that ParseRounded accepts. The bounds limit its work.
var numeral = regexp.MustCompile(`^[+-]?\d*\.?\d*([eE][+-]?\d{1,3})?$`)

// ParseRounded parses a number of up to 1,000 characters, and rounds it to a scale, half away from
// zero. ok reports whether s is a number whose rounded value fits.
func ParseRounded(s string, scale int32) (v Num, ok bool) {
	if v, from, ok := Parse(s); ok {
		v, _, ok = Rescale(v, from, scale)
		return v, ok
	}
	if len(s) <= 1000 && numeral.MatchString(s) {
		if r, ok := new(big.Rat).SetString(s); ok {
			return fromRatio(r, scale)
		}
	}
	return v, false
}

// ParseAs parses a number as a decimal of type t. ok reports whether t holds it without rounding.
func ParseAs(s string, t *arrow.Decimal128Type) (v Num, ok bool) {
	v, scale, ok := Parse(s)
	if !ok {
		return v, false
	}
	v, exact, ok := Rescale(v, scale, t.Scale)
	return v, ok && exact && Fits(v, t.Precision)
}

// TypeNamed returns the type for a name such as decimal(10, 2), or nil if the name is invalid.
func TypeNamed(name string) *arrow.Decimal128Type {
	rest, ok := strings.CutPrefix(strings.ReplaceAll(name, " ", ""), "decimal(")
	digits, places, comma := strings.Cut(strings.TrimSuffix(rest, ")"), ",")
	if !ok || !strings.HasSuffix(rest, ")") {
		return nil
	}
	if !comma {
		places = "0"
	}
	p, err1 := strconv.Atoi(digits)
	s, err2 := strconv.Atoi(places)
	if err1 != nil || err2 != nil || p < 1 || p > MaxDigits || s < 0 || s > p {
		return nil
	}
	return &arrow.Decimal128Type{Precision: int32(p), Scale: int32(s)}
}

// DropDigits divides x by 10^n, and rounds in the direction of a function such as math.Floor.
func DropDigits(x Num, n int32, direction func(float64) float64) Num {
	if n > MaxDigits {
		return Num{}
	}
	unit := decimal128.GetScaleMultiplier(int(n))
	whole, rest := QuoRem(x, unit)
	// Only the sign of the remainder and its side of one half matter, so a float can stand in for it.
	fraction := 0.75
	if rest.Abs().Less(unit.Sub(rest.Abs())) {
		fraction = 0.25
	}
	return whole.Add(decimal128.FromI64(int64(direction(fraction * float64(rest.Sign())))))
}

// ShiftedInt returns v times a power of ten, rounded down. ok reports whether the result fits into
// int64.
func ShiftedInt(v Num, power int32) (n int64, ok bool) {
	switch {
	case power > 0:
		if v, _, ok = Rescale(v, 0, power); !ok {
			return 0, false
		}
	case power < 0:
		whole, rest := v.Div(decimal128.GetScaleMultiplier(int(-power)))
		v = whole
		if rest.Sign() < 0 {
			v = v.Sub(decimal128.FromI64(1))
		}
	}
	n = int64(v.LowBits())
	return n, v == decimal128.FromI64(n)
}
