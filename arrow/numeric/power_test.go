package numeric

import (
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/apd/v3"
)

// randomPositive returns a number with up to the given digits before and after the point.
func randomPositive(r *rand.Rand, whole, scale int) Number {
	scale = r.IntN(scale + 1)
	digits := make([]byte, max(scale+r.IntN(2*whole+1)-whole, 0)+1)
	for i := range digits {
		digits[i] = "000123456789999"[r.IntN(15)]
	}
	v, _ := new(big.Int).SetString(string(digits), 10)
	x := FromBig(v.Add(v, big.NewInt(1)), int32(scale))
	if r.IntN(8) == 0 {
		x, _ = Add(one, FromBig(big.NewInt(r.Int64N(99)+1), int32(scale)))
	}
	return x
}

// The oracle is the decimal arithmetic of package apd, with many more digits.
func TestPowersAndLogarithmsRoundCorrectly(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	decimalOf := func(x Number) *apd.Decimal {
		d, _, _ := apd.NewFromString(x.String())
		return d
	}
	for range 100 {
		x, y := randomPositive(r, 25, 30), randomPositive(r, 1, 8)
		if r.IntN(2) == 0 {
			y = y.Neg()
		}
		a, b := decimalOf(x), decimalOf(y)
		check := func(name string, got Number, err error, compute func(c *apd.ErrDecimal, out *apd.Decimal)) {
			if err != nil {
				t.Fatalf("%s of %s and %s: %v", name, x, y, err)
			}
			var out apd.Decimal
			c := apd.MakeErrDecimal(apd.BaseContext.WithPrecision(uint32(apd.NumDigits(&got.coeff)) + 25))
			compute(&c, &out)
			want := parse(t, out.Text('f')).Round(got.Scale(), HalfAwayFromZero)
			if c.Err() != nil || got.String() != want.String() {
				t.Fatalf("%s of %s and %s is %s; want %s, %v", name, x, y, got, want, c.Err())
			}
		}
		got, err := Ln(x)
		check("ln", got, err, func(c *apd.ErrDecimal, out *apd.Decimal) { c.Ln(out, a) })
		got, err = Log10(x)
		check("log", got, err, func(c *apd.ErrDecimal, out *apd.Decimal) { c.Log10(out, a) })
		got, err = Sqrt(x)
		check("sqrt", got, err, func(c *apd.ErrDecimal, out *apd.Decimal) { c.Sqrt(out, a) })
		got, err = Exp(y)
		check("exp", got, err, func(c *apd.ErrDecimal, out *apd.Decimal) { c.Exp(out, b) })
		if got, err = Pow(x, y); got.WholeDigits() < 200 && got.Scale() < 200 {
			check("power", got, err, func(c *apd.ErrDecimal, out *apd.Decimal) { c.Pow(out, a, b) })
		}
	}
}

func TestExtremePowers(t *testing.T) {
	nearOne := "1." + strings.Repeat("0", 999) + "1"
	for _, c := range []struct{ x, y, prefix string }{
		{"2.25", "7.5", "437.89389038085938"},               // halfway
		{"0.9999999999999995", "0.5", "0.9999999999999997"}, // just below halfway
		{"1.00000000000000009", "0.5", "1.00000000000000004"},
		{"4", "0.5", "2.0000000000000000"},
		{"1e131071", "0.00001", "20.450785801222545"},
		{"1e-16383", "-0.001", "24154608344449"},
		{nearOne, "1e1000", "2.71828182845904523536"},
		{"10", "4999.5", "31622776601683793319"},
	} {
		if got, err := Pow(parse(t, c.x), parse(t, c.y)); err != nil || !strings.HasPrefix(got.String(), c.prefix) {
			t.Errorf("%.20s^%s is %.30s, %v; want %s", c.x, c.y, got, err, c.prefix)
		}
	}
}

func TestShortSqrtNextToSquares(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for range 10_000 {
		root := big.NewInt(r.Int64()>>(1+r.IntN(62)) | 2)
		v := new(big.Int).Mul(root, root)
		v.Add(v, big.NewInt(r.Int64N(3)-1))
		if got := shortSqrt(new(big.Int).Rsh(v, 64).Uint64(), v.Uint64()); got != root.Sqrt(v).Uint64() {
			t.Fatalf("the root of %s is %d, want %s", v, got, root)
		}
	}
}

func BenchmarkPowers(b *testing.B) {
	x, y := FromBig(big.NewInt(12345), 2), FromBig(big.NewInt(175), 2)
	for name, f := range map[string]func() (Number, error){
		"ln":    func() (Number, error) { return Ln(x) },
		"log":   func() (Number, error) { return Log10(x) },
		"exp":   func() (Number, error) { return Exp(y) },
		"power": func() (Number, error) { return Pow(x, y) },
		"sqrt":  func() (Number, error) { return Sqrt(x) },
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := f(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
