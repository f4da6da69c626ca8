package numeric

// Add returns x + y, with the larger of the scales.
func Add(x, y Number) (Number, error) {
	switch {
	case x.IsNaN() || y.IsNaN():
		return NaN(), nil
	case !x.IsFinite() && !y.IsFinite() && x.negative != y.negative:
		return NaN(), nil
	case !x.IsFinite():
		return x, nil
	case !y.IsFinite():
		return y, nil
	}
	x, y = aligned(x, y)
	sum := Number{scale: x.scale}
	if x.negative == y.negative {
		sum.coeff.Add(&x.coeff, &y.coeff)
		return sum.withSign(x.negative).checked()
	}
	if x.coeff.Cmp(&y.coeff) < 0 {
		x, y = y, x
	}
	sum.coeff.Sub(&x.coeff, &y.coeff)
	return sum.withSign(x.negative), nil
}

// Sub returns x - y, with the larger of the scales.
func Sub(x, y Number) (Number, error) { return Add(x, y.Neg()) }

// Mul returns x * y, with the sum of the scales, up to MaxScale.
func Mul(x, y Number) (Number, error) {
	if !x.IsFinite() || !y.IsFinite() {
		if x.IsNaN() || y.IsNaN() || x.Sign()*y.Sign() == 0 {
			return NaN(), nil
		}
		return Inf(x.Sign() * y.Sign()), nil
	}
	product := Number{scale: x.scale + y.scale}
	product.coeff.Mul(&x.coeff, &y.coeff)
	return product.withSign(x.negative != y.negative).Round(min(product.scale, MaxScale), HalfAwayFromZero).checked()
}

// minSignificantDigits is the accuracy of an inexact result, which is no worse than a float64's.
const minSignificantDigits = 16

// resultScale returns the scale of an inexact result that has about the given number of digits
// before the decimal point. It is never less than an operand's scale.
func resultScale(wholeDigits int, operands ...Number) int32 {
	scale := int32(max(minSignificantDigits-wholeDigits, 0))
	for _, x := range operands {
		scale = max(scale, x.scale)
	}
	return min(scale, MaxPrecision)
}

// leadingGroup returns the position and the value of the first nonzero group of four digits, counted
// from the decimal point. PostgreSQL stores numbers in such groups, and estimates the size of a
// result from them. Its scales can only be reproduced in the same terms.
func (x Number) leadingGroup() (weight int, value int64) {
	if x.Sign() == 0 {
		return 0, 0
	}
	weight = (x.WholeDigits() - 1) >> 2
	shifted := x.Abs()
	shifted.scale += 4 * int32(weight)
	whole := shifted.Round(0, TowardZero)
	return weight, whole.coeff.Int64()
}

// Div returns x / y, rounded half away from zero to at least 16 significant digits.
func Div(x, y Number) (Number, error) {
	if !x.IsFinite() || !y.IsFinite() {
		return divideSpecial(x, y)
	}
	weightX, firstX := x.leadingGroup()
	weightY, firstY := y.leadingGroup()
	weight := weightX - weightY
	if firstX <= firstY {
		weight--
	}
	return Quotient(x, y, resultScale(4*weight, x, y), HalfAwayFromZero)
}

// Quotient returns x / y, rounded to a scale that is not negative.
func Quotient(x, y Number, scale int32, mode Rounding) (Number, error) {
	switch {
	case !x.IsFinite() || !y.IsFinite():
		return divideSpecial(x, y)
	case y.Sign() == 0:
		return Number{}, ErrDivisionByZero
	}
	// The integer quotient has the difference of the scales.
	x = x.withScale(max(x.scale, y.scale+scale))
	y = y.withScale(x.scale - scale)
	negative := x.negative != y.negative
	return Number{scale: scale, coeff: divide(&x.coeff, &y.coeff, negative, mode)}.withSign(negative).checked()
}

func divideSpecial(x, y Number) (Number, error) {
	switch {
	case x.IsNaN() || y.IsNaN():
		return NaN(), nil
	case x.IsFinite():
		return Number{}, nil
	case !y.IsFinite():
		return NaN(), nil
	case y.Sign() == 0:
		return Number{}, ErrDivisionByZero
	}
	return Inf(x.Sign() * y.Sign()), nil
}

// Mod returns the remainder of x / y, with the sign of x.
func Mod(x, y Number) (Number, error) {
	switch {
	case x.IsNaN() || y.IsNaN():
		return NaN(), nil
	case y.Sign() == 0:
		return Number{}, ErrDivisionByZero
	case !x.IsFinite():
		return NaN(), nil
	case !y.IsFinite():
		return x, nil
	}
	x, y = aligned(x, y)
	rest := Number{scale: x.scale}
	rest.coeff.Rem(&x.coeff, &y.coeff)
	return rest.withSign(x.negative), nil
}

// GCD returns the greatest common divisor, with the larger of the scales. It is NaN unless both
// numbers are finite.
func GCD(x, y Number) (Number, error) {
	if !x.IsFinite() || !y.IsFinite() {
		return NaN(), nil
	}
	x, y = aligned(x, y)
	divisor := Number{scale: x.scale}
	divisor.coeff.GCD(nil, nil, &x.coeff, &y.coeff)
	return divisor, nil
}

// LCM is like GCD for the least common multiple.
func LCM(x, y Number) (Number, error) {
	divisor, err := GCD(x, y)
	if err != nil || !divisor.IsFinite() || divisor.Sign() == 0 {
		return divisor, err
	}
	factor, err := Quotient(x, divisor, 0, TowardZero)
	if err != nil {
		return Number{}, err
	}
	multiple, err := Mul(factor, y)
	return multiple.Abs().Round(divisor.scale, TowardZero), err
}
