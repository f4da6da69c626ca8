package numeric

import (
	"cmp"
	"math/big"
	"math/bits"

	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/cockroachdb/apd/v3"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
)

// The limits of a Number.
const (
	MaxWholeDigits = 131072 // before the decimal point
	MaxScale       = 16383
	MaxPrecision   = 1000 // of a declared type, and the largest scale of an inexact result
)

// The errors of arithmetic.
var (
	ErrDivisionByZero = sqlstate.DivisionByZero.Errorf("division by zero")
	ErrOverflow       = sqlstate.OutOfRange.Errorf("the result is out of range for numeric")
)

type form uint8

const (
	finite form = iota
	infinite
	notANumber
)

// Number is an immutable numeric value. The zero value is 0. Numbers of up to 128 bits need no
// memory on the heap.
type Number struct {
	form     form
	negative bool       // never set for zero and NaN
	scale    int32      // not negative; 0 unless the number is finite
	coeff    apd.BigInt // the magnitude times 10^scale
}

// NaN returns the value that is not a number. It equals itself, and is greater than all others.
func NaN() Number { return Number{form: notANumber} }

// Inf returns negative infinity if sign is negative, and otherwise positive infinity.
func Inf(sign int) Number { return Number{form: infinite, negative: sign < 0} }

// FromInt returns v with the scale 0.
func FromInt(v int64) Number { return FromDecimal(decimal128.FromI64(v), 0) }

// FromDecimal returns v / 10^scale. The scale must not be negative.
func FromDecimal(v decimal128.Num, scale int32) Number {
	x := Number{negative: v.HighBits() < 0, scale: scale}
	if x.negative {
		v = v.Negate()
	}
	x.setMagnitude(uint64(v.HighBits()), v.LowBits())
	return x
}

// FromBig returns v / 10^scale. A negative scale appends zeros.
func FromBig(v *big.Int, scale int32) Number {
	x := Number{negative: v.Sign() < 0, scale: scale}
	x.coeff.SetMathBigInt(new(big.Int).Abs(v))
	return x.withScale(max(scale, 0))
}

func (x *Number) setMagnitude(high, low uint64) {
	if high == 0 {
		x.coeff.SetUint64(low)
		return
	}
	var rest apd.BigInt
	x.coeff.Lsh(x.coeff.SetUint64(high), 64)
	x.coeff.Or(&x.coeff, rest.SetUint64(low))
}

// Big returns the digits of a finite x as an integer, which is x * 10^x.Scale().
func (x Number) Big() *big.Int {
	v := x.coeff.MathBigInt()
	if x.negative {
		v.Neg(v)
	}
	return v
}

// IsFinite reports whether x is neither NaN nor infinite.
func (x Number) IsFinite() bool { return x.form == finite }

// IsNaN reports whether x is NaN.
func (x Number) IsNaN() bool { return x.form == notANumber }

// Scale returns the number of digits that x shows after the decimal point.
func (x Number) Scale() int32 { return x.scale }

// Sign returns -1, 0 or 1. It is 1 for NaN.
func (x Number) Sign() int {
	switch {
	case x.negative:
		return -1
	case x.form == finite && x.coeff.Sign() == 0:
		return 0
	}
	return 1
}

// Neg returns -x.
func (x Number) Neg() Number { return x.withSign(!x.negative) }

// Abs returns the magnitude of x.
func (x Number) Abs() Number { return x.withSign(false) }

func (x Number) withSign(negative bool) Number {
	x.negative = negative && (x.form == infinite || x.coeff.Sign() != 0)
	return x
}

// WholeDigits returns the number of digits before the decimal point of a finite x other than zero.
// It is 0 for 0.5, and -1 for 0.05.
func (x Number) WholeDigits() int { return int(apd.NumDigits(&x.coeff)) - int(x.scale) }

// Compare returns -1, 0 or 1. It ignores the scales.
func Compare(x, y Number) int {
	if order := cmp.Compare(x.class(), y.class()); order != 0 || !x.IsFinite() {
		return order
	}
	x, y = aligned(x, y)
	return x.coeff.Cmp(&y.coeff) * x.Sign()
}

// aligned gives two finite numbers the larger of their scales.
func aligned(x, y Number) (Number, Number) {
	scale := max(x.scale, y.scale)
	return x.withScale(scale), y.withScale(scale)
}

// withScale appends zeros to a finite x. The scale must be at least x's.
func (x Number) withScale(scale int32) Number {
	if scale == x.scale {
		return x
	}
	out, factor := Number{negative: x.negative, scale: scale}, powerOfTen(scale-x.scale)
	out.coeff.Mul(&x.coeff, &factor)
	return out
}

func powerOfTen(n int32) (p apd.BigInt) {
	if n <= 38 {
		return FromDecimal(decimal128.GetScaleMultiplier(int(n)), 0).coeff
	}
	p.Exp(apd.NewBigInt(10), apd.NewBigInt(int64(n)), nil)
	return p
}

// Rounding says in which direction a number is rounded.
type Rounding uint8

// The rounding modes.
const (
	HalfAwayFromZero Rounding = iota
	TowardZero
	Floor
	Ceiling
)

// Round returns x with the given scale. A negative scale rounds to tens, hundreds and so on. NaN and
// the infinities are unchanged.
func (x Number) Round(scale int32, mode Rounding) Number {
	switch {
	case !x.IsFinite():
		return x
	case scale >= x.scale:
		return x.withScale(scale)
	}
	unit := powerOfTen(x.scale - scale)
	out := Number{scale: scale, coeff: divide(&x.coeff, &unit, x.negative, mode)}
	return out.withSign(x.negative).withScale(max(scale, 0))
}

// divide returns the rounded quotient of two magnitudes, given the sign of the result.
func divide(a, b *apd.BigInt, negative bool, mode Rounding) (quotient apd.BigInt) {
	var rest, other apd.BigInt
	quotient.QuoRem(a, b, &rest)
	var up bool
	switch mode {
	case HalfAwayFromZero:
		up = rest.Cmp(other.Sub(b, &rest)) >= 0
	case Floor, Ceiling:
		up = rest.Sign() != 0 && negative == (mode == Floor)
	}
	if up {
		quotient.Add(&quotient, other.SetUint64(1))
	}
	return quotient
}

// Trim returns x with the smallest scale that loses no digit.
func (x Number) Trim() Number {
	if x.coeff.IsUint64() {
		v := x.coeff.Uint64()
		for x.scale > 0 && v%10 == 0 {
			v, x.scale = v/10, x.scale-1
		}
		out := Number{form: x.form, negative: x.negative, scale: x.scale}
		out.coeff.SetUint64(v)
		return out
	}
	digits, scale := x.coeff.String(), x.scale
	for i := len(digits) - 1; scale > 0 && digits[i] == '0'; i-- {
		scale--
	}
	return x.Round(scale, TowardZero)
}

// Decimal rounds x half away from zero, and returns its unscaled value. It reports whether x is
// finite and has at most precision digits, which must not exceed 38.
func (x Number) Decimal(precision, scale int32) (decimal128.Num, bool) {
	x = x.Round(scale, HalfAwayFromZero)
	limit := powerOfTen(precision)
	if !x.IsFinite() || x.coeff.Cmp(&limit) >= 0 {
		return decimal128.Num{}, false
	}
	var halves [2]uint64
	for i, word := range x.coeff.Bits() {
		halves[i*bits.UintSize/64] |= uint64(word) << (i * bits.UintSize % 64)
	}
	v := decimal128.New(int64(halves[1]), halves[0])
	if x.negative {
		v = v.Negate()
	}
	return v, true
}

// Int64 rounds x half away from zero, and reports whether the result fits.
func (x Number) Int64() (int64, bool) {
	v, ok := x.Decimal(19, 0)
	n := int64(v.LowBits())
	return n, ok && v == decimal128.FromI64(n)
}

// checked returns ErrOverflow if x has too many digits before the decimal point.
func (x Number) checked() (Number, error) {
	// A digit takes more than three bits, so most numbers need no count of their digits.
	if x.coeff.BitLen() > 3*MaxWholeDigits && x.WholeDigits() > MaxWholeDigits {
		return Number{}, ErrOverflow
	}
	return x, nil
}
