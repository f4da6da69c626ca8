package parser

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestParse(t *testing.T) {
	col, lit, call := sabot.Col, sabot.Lit, sabot.Call
	concat := func(a, b sabot.Expr) sabot.Expr { return sabot.Call("||", a, b) }
	for text, want := range map[string]sabot.Expr{
		"delay":                       col("delay"),
		"a.b_1":                       col("a.b_1"),
		"`a b``c`":                    plan.ColumnPath(plan.Identifier{Name: "a b`c", Quoted: true}),
		"'it''s'":                     lit("it's"),
		`"x"`:                         plan.ColumnPath(plan.Identifier{Name: "x", Quoted: true}),
		"12":                          lit(int32(12)),
		"1.5e-3":                      plan.Decimal("1.5e-3"),
		"true":                        lit(true),
		"NULL":                        lit(nil),
		"a + b * c":                   col("a").Add(col("b").Mul(col("c"))),
		"(a + b) * c":                 col("a").Add(col("b")).Mul(col("c")),
		"a - b - c":                   col("a").Sub(col("b")).Sub(col("c")),
		"a % 2 = 0":                   col("a").Mod(lit(int32(2))).Eq(lit(int32(0))),
		"-a * b":                      col("a").Neg().Mul(col("b")),
		"a or b and not c":            col("a").Or(col("b").And(col("c").Not())),
		"not a = b":                   col("a").Eq(col("b")).Not(),
		"delay>15 AND origin<>'ATL'":  col("delay").Gt(lit(int32(15))).And(col("origin").Ne(lit("ATL"))),
		"a is null or b is not null":  col("a").IsNull().Or(col("b").IsNotNull()),
		"coalesce(a, 0) >= b / 2":     sabot.Coalesce(col("a"), lit(int32(0))).Ge(col("b").Div(lit(int32(2)))),
		"cast(a, 'float64')":          sabot.Cast(col("a"), types.Named("float64")),
		"truncate(date, '1h')":        sabot.TruncateTime(col("date"), time.Hour),
		"extract('hour', date) < 6":   sabot.Extract("hour", col("date")).Lt(lit(int32(6))),
		"Lower(s) like 'a%'":          call("like", call("lower", col("s")), "a%"),
		"a not like b and c":          call("like", col("a"), col("b")).Not().And(col("c")),
		"a in (1, b) or not c":        call("in", col("a"), lit(int32(1)), col("b")).Or(col("c").Not()),
		"a not in ('x')":              call("in", col("a"), "x").Not(),
		"a between b + 1 and c and d": call("between", col("a"), col("b").Add(lit(int32(1))), col("c")).And(col("d")),
		"a || '-' || b = c":           concat(concat(col("a"), lit("-")), col("b")).Eq(col("c")),
		"body ->> '$.user' = 'x'":     call("->>", col("body"), "$.user").Eq(lit("x")),
		"case when a > 0 then b when c then 2 else d end + 1": sabot.If(col("a").Gt(lit(int32(0))), col("b"),
			sabot.If(col("c"), lit(int32(2)), col("d"))).Add(lit(int32(1))),
		"CASE a WHEN 1 THEN 'x' END":          sabot.If(col("a").Eq(lit(int32(1))), "x", nil),
		"case is null and end > 1":            col("case").IsNull().And(col("end").Gt(lit(int32(1)))),
		"date + interval '1 day 2 hours'":     col("date").Add(lit(26 * time.Hour)),
		"date - interval 3 Weeks":             col("date").Sub(lit(21 * 24 * time.Hour)),
		"a > interval '1h30m' and interval":   col("a").Gt(lit(90 * time.Minute)).And(col("interval")),
		"date > time('2024-01-02T03:04:05Z')": col("date").Gt(lit(time.Date(2024, 1, 2, 3, 4, 5, 0, time.UTC))),
	} {
		got, err := Parse(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
		} else if d := cmp.Diff(want, got); d != "" {
			t.Errorf("%s (-want +got):\n%s", text, d)
		}
	}
}

func TestParseErrors(t *testing.T) {
	for text, want := range map[string]string{
		"":                           "at 1: expected a value, not the end",
		"a +":                        "at 4: expected a value",
		"a b":                        `at 3: expected an operator or the end, not "b"`,
		"(a":                         `at 3: expected ")"`,
		"'abc":                       "at 1: the quote is not closed",
		"a ! b":                      `at 3: unexpected character "!"`,
		"a < b < c":                  "comparisons do not chain",
		"1.2.3":                      "expected an operator",
		"a in ()":                    "expected a value",
		"a between 1":                `expected "and"`,
		"a not b":                    `expected "like", "similar to", "in" or "between"`,
		"cast(a)":                    `expected "as"`,
		"cast(a, b)":                 "a string literal",
		"truncate(a, 'an hour')":     "is not a valid duration",
		"interval 'an hour'":         "is not a valid interval, such as '1 month'",
		"interval '999999999 weeks'": "is not a valid interval",
		"time('yesterday')":          "takes a timestamp",
		"coalesce()":                 "one argument or more",
		"a is 5":                     `expected "null"`,
		"and":                        `expected a value, not "and"`,
		"case when a then 1":         `expected "end", not the end`,
		"case when a else 1 end":     `expected "then"`,
		"case a then 1 end":          `expected "when"`,
		"f(a":                        `expected ","`,
		strings.Repeat("(", 1000):    "nests deeper",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: error %v, want one with %q", text, err, want)
		}
	}
}

// Postgres cannot judge these spellings, so each is compared with a plainer one.
func TestEquivalentSpellings(t *testing.T) {
	for _, texts := range [][]string{
		{"named_struct('a', x)", "{a: x}", "{'a': x}", "struct(x as a)", "struct_pack(a := x)"},
		{"map('k', 1)", "map {'k': 1}"},
		{"array(1, a)", "array[1, a]", "[1, a]"},
		{"field(subscript(a, 1), 'b', true)", "a[1].b", "(a[1]).b"},
		{"slice(a, 1, 2)", "a[:2]"},
		{"timezone('UTC', at) + 1", "at at time zone 'UTC' + 1"},
		{"a::struct(b int32[], c map(string, float64))", "cast(a as STRUCT(b int array, c MAP(text, double precision)))"},
		{"case when (end) > (order) then (user) else (end) end", "case when end > order then user else end end"},
		{"(case) - (date) * (time) + (all) + (row)", "case - date * time + all + row"},
		{"f((distinct), (tags.0)) || trim((from)) || trim((both))", "f(distinct, tags.0) || trim(from) || trim(both)"},
		{"'ab'", "'a'\n 'b' -- comment"},
	} {
		want, _ := Parse(texts[0])
		for _, text := range texts {
			if got, err := Parse(text); err != nil || !cmp.Equal(got, want) {
				t.Errorf("%s is read as %s, %v; want %s", text, got.Text(), err, texts[0])
			}
		}
	}
}

func TestSizeLimits(t *testing.T) {
	for _, text := range []string{
		"a" + strings.Repeat("+a", 5000),
		"a::int" + strings.Repeat("[]", 5000),
		"a::" + strings.Repeat("map(", 5000),
		strings.Repeat("case ", 50) + "a" + strings.Repeat(" when 1 then 1 when 2 then 2 end", 50),
	} {
		if _, err := Parse(text); err == nil || len(err.Error()) > 400 {
			t.Errorf("%.40s: error %v, want a short one", text, err)
		}
	}
}

// FuzzParse checks that no text makes parsing, compiling or evaluating panic.
func FuzzParse(f *testing.F) {
	for _, s := range append(listedExpressions(f), "((", "é = 'ü'", "sum(a order by b) over (partition by c rows 1 preceding)") {
		f.Add(s)
	}
	in := newInput(f)
	f.Fuzz(func(t *testing.T, s string) {
		if column, err := in.eval(s); column == nil && err.Error() == "" {
			t.Errorf("%q gives neither a result nor a message", s)
		}
	})
}
