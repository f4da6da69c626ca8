package kernel

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
)

var moneySchema = arrow.NewSchema([]arrow.Field{{Name: "p", Type: &arrow.Decimal128Type{Precision: 10, Scale: 2},
	Nullable: true},
	{Name: "r", Type: &arrow.Decimal128Type{Precision: 38, Scale: 5}, Nullable: true},
	{Name: "n", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
	{Name: "x", Type: arrow.PrimitiveTypes.Float64, Nullable: true}, {Name: "s", Type: arrow.BinaryTypes.String,
		Nullable: true}}, nil)

// money returns random rows with the exact value of each number; nil is null.
func money(n int) ([]arrow.Array, []map[string]*big.Rat) {
	r := rand.New(rand.NewPCG(5, 5))
	b := batch.NewBuilder(moneySchema)
	rows := make([]map[string]*big.Rat, n)
	for i := range rows {
		rows[i] = map[string]*big.Rat{}
		for c, f := range moneySchema.Fields() {
			if r.IntN(8) == 0 {
				b.AppendNull(c)
				continue
			}
			v := decimal128.FromI64(r.Int64N(2e4) - 1e4)
			switch f.Name {
			case "p":
				b.AppendDecimal(c, v)
				rows[i]["p"] = big.NewRat(int64(v.LowBits()), 100)
			case "r":
				if r.IntN(3) == 0 {
					v, _ = decimal.Mul(v, decimal128.GetScaleMultiplier(33+r.IntN(2)))
				}
				b.AppendDecimal(c, v)
				rows[i]["r"] = new(big.Rat).SetFrac(v.BigInt(), big.NewInt(1e5))
			case "n":
				x := r.Int64N(7) - 3
				b.AppendInt(c, x)
				rows[i]["n"] = big.NewRat(x, 1)
			case "x":
				x := float64(r.IntN(41)-20) / 4
				b.AppendFloat(c, x)
				rows[i]["x"] = new(big.Rat).SetFloat64(x)
			case "s":
				text := big.NewRat(int64(v.LowBits()), 1000)
				b.AppendString(c, text.FloatString(3))
				rows[i]["s"] = text
			}
		}
	}
	return b.Build(), rows
}

func rat(s string) *big.Rat {
	r, _ := new(big.Rat).SetString(s)
	return r
}

// rounded returns x, rounded half away from zero to the given number of digits after the decimal
// point.
func rounded(x *big.Rat, digits int) *big.Rat { return rat(x.FloatString(digits)) }

func truth(b bool) *big.Rat {
	if b {
		return big.NewRat(1, 1)
	}
	return new(big.Rat)
}

// Every result of an operation on decimals is exact.
func TestDecimalsAgainstRationals(t *testing.T) {
	p, r, n, x, s := sabot.Col("p"), sabot.Col("r"), sabot.Col("n"), sabot.Col("x"), sabot.Col("s")
	type row = map[string]*big.Rat
	cases := map[string]struct {
		e    sabot.Expr
		typ  string
		uses string // columns that make the result null if they are null
		want func(row) *big.Rat
	}{
		"p + r": {p.Add(r), "numeric(*, 5)", "pr",
			func(v row) *big.Rat { return new(big.Rat).Add(v["p"], v["r"]) }},
		"p - n": {p.Sub(n), "decimal(22, 2)", "pn",
			func(v row) *big.Rat { return new(big.Rat).Sub(v["p"], v["n"]) }},
		"n - r": {n.Sub(r), "numeric(*, 5)", "nr",
			func(v row) *big.Rat { return new(big.Rat).Sub(v["n"], v["r"]) }},
		"p * r": {p.Mul(r), "numeric(*, 7)", "pr",
			func(v row) *big.Rat { return new(big.Rat).Mul(v["p"], v["r"]) }},
		"p * 1.19": {p.Mul(1.19), "decimal(13, 4)", "p",
			func(v row) *big.Rat { return new(big.Rat).Mul(v["p"], rat("1.19")) }},
		"p * x":     {p.Mul(x), "float64", "px", func(v row) *big.Rat { return new(big.Rat).Mul(v["p"], v["x"]) }},
		"-p":        {p.Neg(), "decimal(10, 2)", "p", func(v row) *big.Rat { return new(big.Rat).Neg(v["p"]) }},
		"p > 9.99":  {p.Gt(9.99), "bool", "p", func(v row) *big.Rat { return truth(v["p"].Cmp(rat("9.99")) > 0) }},
		"p = 10":    {p.Eq(10), "bool", "p", func(v row) *big.Rat { return truth(v["p"].Cmp(rat("10")) == 0) }},
		"p <= r":    {p.Le(r), "bool", "pr", func(v row) *big.Rat { return truth(v["p"].Cmp(v["r"]) <= 0) }},
		"x < p":     {x.Lt(p), "bool", "px", func(v row) *big.Rat { return truth(v["x"].Cmp(v["p"]) < 0) }},
		"n != p":    {n.Ne(p), "bool", "pn", func(v row) *big.Rat { return truth(v["n"].Cmp(v["p"]) != 0) }},
		"p is null": {p.IsNull(), "bool", "", func(v row) *big.Rat { return truth(v["p"] == nil) }},
		"p % 0.7": {p.Mod(0.7), "decimal(10, 2)", "p",
			func(v row) *big.Rat { return remainder(v["p"], rat("0.7")) }},
		"p / 8": {p.Div(8), "numeric", "p", func(v row) *big.Rat { return new(big.Rat).Quo(v["p"], rat("8")) }},
		"as decimal": {sabot.Cast(s, &arrow.Decimal128Type{Precision: 9, Scale: 1}), "decimal(9, 1)", "s",
			func(v row) *big.Rat { return rounded(v["s"], 1) }},
		"fewer digits": {sabot.Cast(p, &arrow.Decimal128Type{Precision: 9, Scale: 1}), "decimal(9, 1)", "p",
			func(v row) *big.Rat { return rounded(v["p"], 1) }},
		"of float": {sabot.Cast(x, &arrow.Decimal128Type{Precision: 9, Scale: 1}), "decimal(9, 1)", "x",
			func(v row) *big.Rat { return rounded(v["x"], 1) }},
		"as int64": {sabot.Cast(p, arrow.PrimitiveTypes.Int64), "int64", "p", func(v row) *big.Rat {
			return rounded(v["p"], 0)
		}},
		"coalesce": {sabot.Coalesce(p, n, 0.125), "numeric(*, 3)", "", func(v row) *big.Rat {
			if v["p"] != nil {
				return v["p"]
			} else if v["n"] != nil {
				return v["n"]
			}
			return rat("0.125")
		}},
		"round": {sabot.Call("round", p, 1), "decimal(10, 1)", "p",
			func(v row) *big.Rat { return rounded(v["p"], 1) }},
		"round up": {sabot.Call("round", p.Mul(1.55), 2), "decimal(12, 2)", "p",
			func(v row) *big.Rat { return rounded(new(big.Rat).Mul(v["p"], rat("1.55")), 2) }},
		"round to tens": {sabot.Call("round", p, -1), "decimal(9, 0)", "p", func(v row) *big.Rat {
			return new(big.Rat).Mul(rounded(new(big.Rat).Mul(v["p"], rat("0.1")), 0), rat("10"))
		}},
		"floor": {sabot.Call("floor", p), "decimal(9, 0)", "p", func(v row) *big.Rat { return floor(v["p"]) }},
		"ceil": {sabot.Call("ceil", p), "decimal(9, 0)", "p",
			func(v row) *big.Rat { return new(big.Rat).Neg(floor(new(big.Rat).Neg(v["p"]))) }},
		"abs": {sabot.Call("abs", p), "decimal(10, 2)", "p",
			func(v row) *big.Rat { return new(big.Rat).Abs(v["p"]) }},
		"sqrt": {sabot.Call("sqrt", p.Mul(p)), "numeric", "p",
			func(v row) *big.Rat { return new(big.Rat).Abs(v["p"]) }},
		"greatest": {sabot.Call("greatest", p, 0.125), "numeric(*, 3)", "", func(v row) *big.Rat {
			if v["p"] != nil && v["p"].Cmp(rat("0.125")) > 0 {
				return v["p"]
			}
			return rat("0.125")
		}},
		"between": {sabot.Call("between", p, -5, 9.99), "bool", "p", func(v row) *big.Rat {
			return truth(v["p"].Cmp(rat("-5")) >= 0 && v["p"].Cmp(rat("9.99")) <= 0)
		}},
		"coalesce of one type": {sabot.Coalesce(p, nil), "decimal(10, 2)", "p", func(v row) *big.Rat { return v["p"] }},
	}
	cols, rows := money(2000)
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			prog, err := Compile(c.e, moneySchema)
			if err != nil {
				t.Fatal(err)
			}
			if prog.Type().String() != c.typ {
				t.Errorf("the type is %s, want %s", prog.Type(), c.typ)
			}
			got, err := prog.Eval(cols, len(rows))
			bad := map[int32]bool{}
			var failed *RowErrors
			if errors.As(err, &failed) {
				for _, i := range failed.Rows {
					bad[i] = true
				}
			}
			for i, v := range rows {
				var want *big.Rat
				if known := func() bool {
					for _, col := range c.uses {
						if v[string(col)] == nil {
							return false
						}
					}
					return true
				}(); known {
					want = c.want(v)
				}
				checkExact(t, fmt.Sprint(name, " in row ", i, " ", v), got, i, want, bad[int32(i)])
			}
		})
	}
}

func floor(x *big.Rat) *big.Rat {
	q, r := new(big.Int).QuoRem(x.Num(), x.Denom(), new(big.Int))
	if r.Sign() < 0 {
		q.Sub(q, big.NewInt(1))
	}
	return new(big.Rat).SetInt(q)
}

func remainder(a, b *big.Rat) *big.Rat {
	q := new(big.Rat).Quo(a, b)
	whole := new(big.Rat).SetInt(new(big.Int).Quo(q.Num(), q.Denom()))
	return new(big.Rat).Sub(a, whole.Mul(whole, b))
}

// checkExact compares row i of an array with an exact value.
func checkExact(t *testing.T, what string, got arrow.Array, i int, want *big.Rat, failed bool) {
	t.Helper()
	if failed || got.IsNull(i) != (want == nil) {
		t.Fatalf("%s: %s, failed %v, want %v", what, got.ValueStr(i), failed, want)
	}
	if want == nil {
		return
	}
	var have *big.Rat
	switch a := got.(type) {
	case *array.Decimal128:
		have = rat(decimal.Format(a.Value(i), types.Scale(a.DataType())))
	case array.ExtensionArray:
		have = rat(a.ValueStr(i))
	case *array.Int64:
		have = big.NewRat(a.Value(i), 1)
	case *array.Boolean:
		have = truth(a.Value(i))
	case *array.Float64:
		if f, _ := want.Float64(); math.Abs(f-a.Value(i)) <= 1e-15*math.Abs(f) {
			return
		}
		have = new(big.Rat).SetFloat64(a.Value(i))
	}
	if got.IsNull(i) || have.Cmp(want) != 0 {
		t.Fatalf("%s: %s, want %s", what, have, want)
	}
}

func TestDecimalErrors(t *testing.T) {
	p, r := sabot.Col("p"), sabot.Col("r")
	for want, e := range map[string]sabot.Expr{
		"> does not compare numeric(10, 2) with text":                               p.Gt(sabot.Col("s")),
		"+ does not take numeric(10, 2) and text: cast(a as TYPE) converts a value": p.Add(sabot.Col("s")),
		"boolean cannot be cast to numeric(10, 2)":                                  sabot.Cast(true, moneySchema.Field(0).Type),
		"numeric(38, 5) cannot be cast to timestamptz":                              sabot.Cast(r, types.TimestampTZ),
		"coalesce cannot return numeric(10, 2) in one row and text in another":      sabot.Coalesce(p, sabot.Col("s")),
	} {
		if _, err := Compile(e, moneySchema); err == nil || err.Error() != want {
			t.Errorf("error %v, want %s", err, want)
		}
	}
	prog, err := Compile(p.Div(p.Sub(p)), moneySchema)
	if err != nil {
		t.Fatal(err)
	}
	cols, rows := money(3)
	if _, err := prog.Eval(cols, len(rows)); err == nil {
		t.Error("a division by zero has a value")
	}
}
