package numeric

import (
	"math"
	"math/big"
	"math/bits"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/cockroachdb/apd/v3"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
)

// The errors for arguments outside a function's domain.
var (
	ErrNegativeRoot   = sqlstate.InvalidPower.Errorf("the square root of a negative number is undefined")
	ErrLogarithm      = sqlstate.InvalidLogarithm.Errorf("the logarithm of zero or a negative number is undefined")
	ErrUndefinedPower = sqlstate.InvalidPower.Errorf("a negative power of zero, or a fractional power of a negative number, is undefined")
)

var errTooManyDigits = sqlstate.OutOfRange.Errorf("the result is out of range for numeric: an inexact power has at most 5,000 digits")

var one, ten, oneTenth = FromInt(1), FromInt(10), FromDecimal(decimal128.FromI64(1), 1)

const (
	guardDigits = 8 // of the logarithms whose quotient is a result, so that it rounds correctly
	// maxPowerDigits bounds the time of an inexact power, which grows faster than the square of its digits.
	maxPowerDigits = 5000
)

// Sqrt returns the square root of x.
func Sqrt(x Number) (Number, error) {
	switch {
	case x.negative:
		return Number{}, ErrNegativeRoot
	case !x.IsFinite():
		return x, nil
	}
	weight, _ := x.leadingGroup()
	return SqrtAt(x, resultScale(2*weight+1, x)), nil
}

// SqrtAt returns the square root of a finite x that is not negative, rounded to a scale.
func SqrtAt(x Number, scale int32) Number {
	// Truncating to one more digit does not affect the rounding.
	square, root := x.Round(2*(scale+1), TowardZero), Number{scale: scale + 1}
	if v, ok := square.Decimal(37, square.scale); ok && v.Sign() > 0 {
		root.coeff.SetUint64(shortSqrt(uint64(v.HighBits()), v.LowBits()))
	} else {
		root.coeff.Sqrt(&square.coeff)
	}
	return root.Round(scale, HalfAwayFromZero)
}

// shortSqrt returns the truncated square root of a positive integer below 2^124.
func shortSqrt(high, low uint64) uint64 {
	// The float has 52 correct bits. One step of Newton's method gives the root or its successor.
	root := uint64(math.Sqrt(math.Ldexp(float64(high), 64) + float64(low)))
	quotient, _ := bits.Div64(high, low, root)
	root = (root + quotient) / 2
	if h, l := bits.Mul64(root, root); h > high || (h == high && l > low) {
		root--
	}
	return root
}

// Exp returns e^x.
func Exp(x Number) (Number, error) {
	switch {
	case x.form == infinite && x.negative:
		return Number{}, nil
	case !x.IsFinite():
		return x, nil
	}
	magnitude := x.Float64() * math.Log10E
	return exponential(magnitude, resultScale(clamped(magnitude), x), func(bits int) *big.Int {
		return x.timesFixed(new(big.Int).Lsh(big.NewInt(1), uint(bits)))
	})
}

// Ln returns the natural logarithm of x.
func Ln(x Number) (Number, error) {
	switch {
	case x.Sign() <= 0:
		return Number{}, ErrLogarithm
	case !x.IsFinite():
		return x, nil
	}
	return lnAt(x, resultScale(x.logMagnitude(), x)), nil
}

func lnAt(x Number, scale int32) Number {
	bits := bitsFor(float64(scale))
	return fromFixed(lnFixed(x, bits), bits, scale)
}

// Log10 returns the decimal logarithm of x.
func Log10(x Number) (Number, error) { return Log(ten, x) }

// Log returns the logarithm of x to a base.
func Log(base, x Number) (Number, error) {
	switch {
	case base.IsNaN() || x.IsNaN():
		return NaN(), nil
	case base.Sign() <= 0 || x.Sign() <= 0:
		return Number{}, ErrLogarithm
	case !base.IsFinite() || !x.IsFinite():
		return divideSpecial(x, base)
	}
	magnitudeX, magnitudeBase := x.logMagnitude(), base.logMagnitude()
	scale := resultScale(magnitudeX-magnitudeBase, base, x)
	digits := int(scale) + magnitudeX - magnitudeBase + guardDigits
	dividend := lnAt(x, int32(max(digits-magnitudeX, 0)))
	divisor := lnAt(base, int32(max(digits-magnitudeBase, 0)))
	return Quotient(dividend, divisor, scale, HalfAwayFromZero)
}

// logMagnitude estimates the decimal logarithm of |ln x| for a finite x above zero.
func (x Number) logMagnitude() int {
	distance, _ := Sub(x, one) // only the most negative number could overflow
	switch {
	case distance.Sign() == 0:
		return 0
	case Compare(distance.Abs(), oneTenth) <= 0: // ln x is about x - 1
		return distance.WholeDigits() - 1
	}
	return int(math.Log10(math.Abs(x.log10() * math.Ln10)))
}

// log10 approximates the decimal logarithm of |x|, even outside the range of float64.
func (x Number) log10() float64 {
	if distance, _ := Sub(x.Abs(), one); distance.Sign() == 0 || distance.WholeDigits() < 0 {
		return math.Log1p(distance.Float64()) * math.Log10E
	}
	digits := x.coeff.String()
	mantissa, _ := strconv.ParseFloat("0."+digits[:min(len(digits), 17)], 64)
	return math.Log10(mantissa) + float64(x.WholeDigits())
}

// Pow returns x^y.
func Pow(x, y Number) (Number, error) {
	trimmed := y.Trim()
	whole := y.IsFinite() && trimmed.scale == 0
	switch {
	case x.IsNaN() && y.Sign() == 0, y.IsNaN() && Compare(x, one) == 0:
		return one, nil
	case x.IsNaN() || y.IsNaN():
		return NaN(), nil
	case x.Sign() == 0 && y.negative, x.negative && y.IsFinite() && !whole:
		return Number{}, ErrUndefinedPower
	}
	var result Number
	var err error
	switch n, small := y.Int64(); {
	case !x.IsFinite() || !y.IsFinite():
		result = powSpecial(x.Abs(), y)
	case whole && small && n == int64(int32(n)):
		result, err = powWhole(x.Abs(), n)
	case x.Sign() == 0:
		result = Number{scale: minSignificantDigits}
	default:
		magnitude := powerMagnitude(x.Abs(), y)
		result, err = powAt(x.Abs(), y, magnitude, resultScale(clamped(magnitude), x, y))
	}
	odd := whole && trimmed.coeff.Bit(0) == 1
	return result.withSign(x.negative && odd), err
}

// powerMagnitude approximates the decimal logarithm of x^y, for a finite y and a finite x above
// zero.
func powerMagnitude(x, y Number) float64 {
	// Next to 1, ln x is x - 1. That and y may both lie outside the range of float64, unlike their
	// product.
	if distance, _ := Sub(x, one); distance.Sign() == 0 || distance.WholeDigits() < -minSignificantDigits {
		if product, err := Mul(distance, y); err == nil {
			return product.Float64() * math.Log10E
		}
	}
	return x.log10() * y.Float64()
}

// powSpecial returns x^y if one of them is infinite, and x is not negative.
func powSpecial(x, y Number) Number {
	switch growth := Compare(x, one) * y.Sign(); {
	case growth == 0:
		return one
	case growth < 0:
		return Number{}
	}
	return Inf(1)
}

// powWhole returns x^n for a finite x that is not negative.
func powWhole(x Number, n int64) (Number, error) {
	scale := resultScale(0, x)
	switch {
	case n == 0:
		return one.withScale(scale), nil
	case x.Sign() == 0:
		return Number{scale: scale}, nil
	}
	// PostgreSQL 15 keeps 16 places, however small the result. Like its successors, keep 16 digits.
	magnitude := x.log10() * float64(n)
	finer := max(scale, resultScale(clamped(magnitude), x))
	result, err := exactPower(x.Trim(), n, finer)
	if err == errTooManyDigits {
		result, err = powAt(x, FromInt(n), magnitude, finer)
	}
	if result.Trim().scale <= scale {
		result = result.Round(scale, TowardZero)
	}
	return result, err
}

// exactPower computes all digits of x^n, and then rounds them.
func exactPower(x Number, n int64, scale int32) (Number, error) {
	count := max(n, -n)
	if int64(x.coeff.BitLen())*count > 4*MaxWholeDigits || int64(x.scale)*count > MaxWholeDigits {
		return Number{}, errTooManyDigits
	}
	power := Number{scale: x.scale * int32(count)}
	power.coeff.Exp(&x.coeff, apd.NewBigInt(count), nil)
	if n < 0 {
		return Quotient(one, power, scale, HalfAwayFromZero)
	}
	return power.Round(scale, HalfAwayFromZero).checked()
}

func powAt(x, y Number, magnitude float64, scale int32) (Number, error) {
	if Compare(x, one) == 0 {
		return one.withScale(scale), nil
	}
	return exponential(magnitude, scale, func(bits int) *big.Int {
		extra := bitsFor(float64(y.WholeDigits())) - guardBits + 1 // y multiplies the error of the logarithm
		exponent := y.timesFixed(lnFixed(x, bits+extra))
		return exponent.Rsh(exponent, uint(extra))
	})
}

// exponential rounds a power of e, whose decimal logarithm is about magnitude, to a scale. The function
// returns the exponent in fixed point.
func exponential(magnitude float64, scale int32, exponent func(bits int) *big.Int) (Number, error) {
	switch {
	case magnitude > MaxWholeDigits:
		return Number{}, ErrOverflow
	case magnitude > maxPowerDigits:
		return Number{}, errTooManyDigits
	case magnitude < -float64(scale)-2:
		return Number{scale: scale}, nil
	}
	bounds := func(bits int) (low, high Number) {
		mantissa, shift := expFixed(exponent(bits), bits)
		maxError := new(big.Int).Rsh(mantissa, uint(bits-errorBits))
		low = fromFixed(new(big.Int).Sub(mantissa, maxError), shift, scale)
		return low, fromFixed(mantissa.Add(mantissa, maxError), shift, scale)
	}
	bits := bitsFor(magnitude + float64(scale))
	low, high := bounds(bits)
	// As in Ziv's strategy, a result next to a tie is computed again with more bits. If the bounds still
	// differ, it is taken for an exact tie, such as 2.25^7.5, and rounded up.
	if Compare(low, high) != 0 {
		_, high = bounds(2 * bits)
	}
	return high, nil
}

// clamped truncates a magnitude to a range in which it still decides a scale.
func clamped(magnitude float64) int { return int(max(-2*MaxPrecision, min(magnitude, 2*MaxPrecision))) }
