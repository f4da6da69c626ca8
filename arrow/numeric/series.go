package numeric

import (
	"math"
	"math/big"
)

// Logarithms and powers are computed in binary fixed point, in which a product needs only a shift.
// The methods are argument reduction and power series; see Brent and Zimmermann, "Modern Computer
// Arithmetic", chapter 4. A parameter named bits is the number of bits after the binary point.

const (
	bitsPerDigit = math.Ln10 / math.Ln2
	// guardBits are computed beyond the last decimal digit of a result, so that it rounds correctly.
	guardBits = 64
	// errorBits bounds the low bits that truncation spoils, which is about one unit for each term.
	errorBits = 16
)

// bitsFor returns the precision for a number of decimal digits, which may be negative.
func bitsFor(digits float64) int { return int(max(digits, 0)*bitsPerDigit) + guardBits }

func bigPowerOfTen(n int32) *big.Int {
	p := powerOfTen(n)
	return p.MathBigInt()
}

// timesFixed returns the product of a finite x and a fixed-point number.
func (x Number) timesFixed(factor *big.Int) *big.Int {
	product := new(big.Int).Mul(x.Big(), factor)
	return product.Quo(product, bigPowerOfTen(x.scale))
}

// expFixed returns e^y as mantissa / 2^shift, with a relative error below 2^-bits.
func expFixed(y *big.Int, bits int) (mantissa *big.Int, shift int) {
	// e^y is (e^r)^(2^k) for r = y / 2^k. This k balances the terms of the series with the squarings,
	// each of which doubles the error.
	k := max(y.BitLen()-bits, 0) + int(math.Sqrt(float64(bits)))
	width := bits + k + errorBits
	r := new(big.Int).Lsh(y, errorBits)

	var product, divisor, rest big.Int
	term := new(big.Int).Lsh(divisor.SetInt64(1), uint(width))
	sum := new(big.Int).Set(term)
	for i := int64(1); term.Sign() != 0; i++ {
		product.Rsh(product.Mul(term, r), uint(width))
		term.QuoRem(&product, divisor.SetInt64(i), &rest)
		sum.Add(sum, term)
	}

	shift = width
	for range k {
		excess := product.Mul(sum, sum).BitLen() - width
		sum.Rsh(&product, uint(excess))
		shift = 2*shift - excess
	}
	return sum, shift
}

// lnFixed returns the natural logarithm of a finite x above zero. There must be at least guardBits.
func lnFixed(x Number, bits int) *big.Int {
	// Floats supply a guess g. The rest is ln(x / e^g) = 2 artanh z, for z = (x - e^g) / (x + e^g).
	// That z is tiny, so each term of the series z + z^3/3 + z^5/5 + ... gains about 20 digits.
	const guessBits = 40 // the whole part of a logarithm has at most 19 bits
	digits := x.Big()
	dropped := max(digits.BitLen()-64, 0)
	leading := new(big.Int).Rsh(digits, uint(dropped)).Uint64()
	guess := math.Log(float64(leading)) + float64(dropped)*math.Ln2 - float64(x.scale)*math.Ln10
	sum := big.NewInt(int64(math.Ldexp(guess, guessBits)))
	sum.Lsh(sum, uint(bits-guessBits))

	// Both x and e^g are scaled to integers.
	power, shift := expFixed(sum, bits)
	power.Mul(power, bigPowerOfTen(x.scale))
	power.Lsh(power, uint(max(-shift, 0)))
	digits.Lsh(digits, uint(max(shift, 0)))

	var z, square, term, divisor big.Int
	z.Lsh(z.Sub(digits, power), uint(bits))
	z.Quo(&z, digits.Add(digits, power))
	square.Rsh(square.Mul(&z, &z), uint(bits))
	for i := int64(1); z.BitLen() > 1; i += 2 { // the shift rounds a negative z down, to -1
		term.Quo(&z, divisor.SetInt64(i))
		sum.Add(sum, term.Lsh(&term, 1))
		z.Rsh(term.Mul(&z, &square), uint(bits))
	}
	return sum
}

// fromFixed rounds v / 2^shift half away from zero to a scale. The shift must be positive.
func fromFixed(v *big.Int, shift int, scale int32) Number {
	halves := new(big.Int).Mul(v, bigPowerOfTen(scale))
	halves.Rsh(halves.Abs(halves), uint(shift-1))
	x := Number{scale: scale}
	x.coeff.SetMathBigInt(halves.Rsh(halves.Add(halves, big.NewInt(1)), 1))
	return x.withSign(v.Sign() < 0)
}
