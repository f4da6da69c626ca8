package decimal

import (
	"math/big"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// random returns a value with a random number of digits, up to 38.
func random(r *rand.Rand) *big.Int {
	digits := make([]byte, 1+r.IntN(MaxDigits))
	for i := range digits {
		digits[i] = "0123456789"[r.IntN(10)]
	}
	if r.IntN(4) == 0 {
		digits = []byte(strings.Repeat("9", len(digits)))
	}
	n, _ := new(big.Int).SetString(string(digits), 10)
	if r.IntN(2) == 0 {
		n.Neg(n)
	}
	return n
}

var most = new(big.Int).Exp(big.NewInt(10), big.NewInt(MaxDigits), nil)

func ten(n int32) *big.Int { return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil) }

// All operations agree with math/big.
func TestAgainstBigIntegers(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	check := func(what string, got Num, ok bool, want *big.Int) {
		t.Helper()
		if fits := want.CmpAbs(most) < 0; ok != fits || (ok && got.BigInt().Cmp(want) != 0) {
			t.Fatalf("%s: %s, fits %v; want %s", what, got.BigInt(), ok, want)
		}
	}
	for range 50_000 {
		x, y := random(r), random(r)
		a, b := decimal128.FromBigInt(x), decimal128.FromBigInt(y)
		sum, ok := Add(a, b)
		check(x.String()+" + "+y.String(), sum, ok, new(big.Int).Add(x, y))
		product, ok := Mul(a, b)
		check(x.String()+" * "+y.String(), product, ok, new(big.Int).Mul(x, y))
		from, to := int32(r.IntN(39)), int32(r.IntN(39))
		scaled, exact, ok := Rescale(a, from, to)
		want := new(big.Int).Mul(x, ten(max(0, to-from)))
		if to < from { // half away from zero: (2x ± unit) / (2 unit), truncated
			unit := ten(from - to)
			twice := new(big.Int).Mul(x, big.NewInt(2))
			if x.Sign() < 0 {
				twice.Sub(twice, unit)
			} else {
				twice.Add(twice, unit)
			}
			want.Quo(twice, new(big.Int).Mul(unit, big.NewInt(2)))
			if back := new(big.Int).Mul(want, unit); exact != (back.Cmp(x) == 0) {
				t.Fatalf("%s from scale %d to %d: exact %v", x, from, to, exact)
			}
		}
		check(x.String()+" rescaled", scaled, ok, want)
		if got, want := Compare(a, from, b, to), new(big.Int).Mul(x,
			ten(to)).Cmp(new(big.Int).Mul(y, ten(from))); got != want {
			t.Fatalf("%s/10^%d against %s/10^%d: %d, want %d", x, from, y, to, got, want)
		}
		text := Format(a, from)
		if f, _ := strconv.ParseFloat(text, 64); Float(a, from) != f {
			t.Fatalf("%s as a float: %v, want %v", text, Float(a, from), f)
		}
		if back, ok := ParseAs(text, &arrow.Decimal128Type{Precision: MaxDigits, Scale: from}); !ok || back != a {
			t.Fatalf("%s came back as %s, %v", text, Format(back, from), ok)
		}
	}
}

func TestParse(t *testing.T) {
	for text, want := range map[string]string{"1.50": "1.5", "-0.000": "0", "+7": "7", ".5": "0.5", "5.": "5",
		"1.5e3": "1500", "1200e-3": "1.2", "1E-38": "0." +
			strings.Repeat("0", 37) + "1", "007": "7", "1" + strings.Repeat("0",
			38): "", "": "", "-": "", ".": "", "1e": "", "1,5": "", "0x1": "", "Inf": "", "1e999999999999": "",
		"1.5e39": "", "--1": "", "1e-39": ""} {
		v, scale, ok := Parse(text)
		if got := Format(v, scale); ok != (want != "") || (ok && got != want) {
			t.Errorf("%q is %s, %v; want %q", text, got, ok, want)
		}
	}
	for name, want := range map[string]string{"decimal(10, 2)": "decimal(10, 2)", "decimal(10,2)": "decimal(10, 2)",
		"decimal(5)": "decimal(5, 0)", "decimal(39,0)": "", "decimal(2,3)": "",
		"decimal": "", "decimal(1,2": "", "decimal(,)": "", "int64": ""} {
		if got := TypeNamed(name); (got == nil) != (want == "") || (got != nil && got.String() != want) {
			t.Errorf("type %s is %v, want %s", name, got, want)
		}
	}
}

func TestFormatAgainstRationals(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 5000 {
		n, scale := decimal128.New(int64(r.Uint64())>>1, r.Uint64()).BigInt(), r.Int32N(MaxDigits)
		v := decimal128.FromBigInt(n.Rsh(n, r.UintN(126)))
		want := new(big.Rat).SetFrac(v.BigInt(), pow(scale).BigInt()).FloatString(int(scale))
		if got := Format(v, scale); got != want {
			t.Fatalf("%s with the scale %d is %s, want %s", v.BigInt(), scale, got, want)
		}
	}
}
