package numeric

import (
	"bytes"
	"cmp"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func parse(t *testing.T, s string) Number {
	t.Helper()
	x, ok := Parse(s)
	if !ok {
		t.Fatalf("%q is not a number", s)
	}
	return x
}

var ascending = strings.Fields(`-Infinity -100000000000000000000000000000000000000000.5 -10 -1.25 -1.2 -0.001 0.00
	0.000000000000000000000000000000000000000001 1.2 1.250 9 10 18446744073709551616
	170141183460469231731687303715884105728 Infinity NaN`)

func TestOrderAndEncodings(t *testing.T) {
	for i, a := range ascending {
		x := parse(t, a)
		if got := Decode(string(x.Encode(nil))).String(); got != a {
			t.Errorf("%s is decoded as %s", a, got)
		}
		if v, ok := x.Decimal(38, x.Scale()); ok && !bytes.Equal(EncodeDecimal(nil, v, x.Scale()), x.Encode(nil)) {
			t.Errorf("%s has two encodings", a)
		}
		for j, b := range ascending {
			y := parse(t, b).Trim()
			byKey := bytes.Compare(x.AppendSortKey(nil), y.AppendSortKey(nil))
			if want := cmp.Compare(i, j); Compare(x, y) != want || byKey != want {
				t.Errorf("%s and %s compare as %d, and their keys as %d", a, b, Compare(x, y), byKey)
			}
		}
	}
}

func TestParseRefuses(t *testing.T) {
	for _, s := range []string{"", ".", "-", "1e", "1..2", "+NaN", "0x1", "1_0", "--1", "1e131072", "1e-16384"} {
		if x, ok := Parse(s); ok {
			t.Errorf("%q is parsed as %.20s", s, x)
		}
	}
}

// The scales of inexact results are compared with PostgreSQL's in the tests of package session.
func TestArithmeticAgreesWithRationals(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	random := func() (Number, *big.Rat) {
		digits := make([]byte, 1+r.IntN(50))
		for i := range digits {
			digits[i] = "00123456789"[r.IntN(11)]
		}
		point := r.IntN(len(digits) + 1)
		text := "-+"[r.IntN(2):][:1] + "0" + string(digits[:point]) + "." + string(digits[point:])
		exact, _ := new(big.Rat).SetString(text)
		return parse(t, text), exact
	}
	for range 2000 {
		x, a := random()
		y, b := random()
		check := func(name string, op func(x, y Number) (Number, error), want *big.Rat) {
			got, err := op(x, y)
			rounded := parse(t, want.FloatString(int(got.Scale())))
			if err != nil || got.String() != rounded.String() {
				t.Fatalf("%s of %s and %s is %s, %v; want %s", name, x, y, got, err, rounded)
			}
		}
		check("sum", Add, new(big.Rat).Add(a, b))
		check("difference", Sub, new(big.Rat).Sub(a, b))
		check("product", Mul, new(big.Rat).Mul(a, b))
		if b.Sign() != 0 {
			check("quotient", Div, new(big.Rat).Quo(a, b))
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, s := range ascending {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		Decode(s) // must not panic
		if x, ok := Parse(s); ok && parse(t, x.String()).String() != x.String() {
			t.Errorf("%q does not survive its text form", s)
		}
	})
}
