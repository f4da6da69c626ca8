package kernel

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

var (
	lookupNumbers = []string{
		"0", "1", "1.0", "1.50", "1.5", "-2", "2.001", "'7'", "255", "3000000000", "9223372036854775807",
		"18446744073709551615", "1e40", "cast('NaN' as numeric)", "1 + 1", "cast(1.5 as float8)", "-cast(0 as float8)",
		"cast('NaN' as float8)", "0.1",
	}
	lookupTexts = []string{"''", "'a'", "'A'", "'a '", "'b'", "'ab'", "'c'", "cast('a ' as text)", "upper('b')", "'1'"}
	lookupTimes = []string{
		"'2024-01-01'", "'2024-01-02'", "'2024-01-03'", "'infinity'", "cast('2024-01-02' as date)",
		"cast('2024-01-01 00:00' as timestamp)", "cast('2024-01-01 12:00' as timestamp)",
	}
	// lookupCases has expressions of the column x, and the constants with which to compare them.
	lookupCases = []struct {
		subject, typ      string
		values, constants []string
	}{
		{"x", "bigint", []string{"0", "1", "2", "-2", "7", "3000000000", "9223372036854775807"}, lookupNumbers},
		{"2 / x", "int", []string{"0", "1", "2", "-1"}, lookupNumbers},
		{"x", "uint8", []string{"0", "1", "255"}, lookupNumbers},
		{"x", "uint64", []string{"0", "1", "7", "18446744073709551615"}, lookupNumbers},
		{"x", "numeric(12, 2)", []string{"0", "1", "1.5", "2", "-2", "0.1"}, lookupNumbers},
		{"x", "numeric", []string{"0.00", "1.000", "1.5", "2.001", "1e40", "NaN", "Infinity"}, lookupNumbers},
		{"x", "float8", []string{"0", "-0", "1.5", "0.1", "NaN", "1e40", "7"}, lookupNumbers},
		{"x", "text", []string{"", "a", "A", "a ", "B"}, lookupTexts},
		{"cast(x as int)", "text", []string{"1", "a", "7"}, lookupNumbers},
		{"cast(x as citext)", "text", []string{"", "a", "A", "a ", "B"}, lookupTexts},
		{"cast(x as char(3))", "text", []string{"", "a", "A", "a ", "B"}, lookupTexts},
		{"x", "date", []string{"2024-01-01", "2024-01-02", "2024-02-02"}, lookupTimes},
		{"x", "timestamp", []string{"2024-01-01 00:00:00", "2024-01-01 12:00:00", "2024-01-02 00:00:00"}, lookupTimes},
		{"cast(x as interval)", "text", []string{"1 day", "24 hours", "30 days", "1 second"},
			[]string{"'1 day'", "'24 hours'", "'1 month'", "interval '2 days'", "interval '1 second'"}},
		{"x", "bool", []string{"true", "false"}, []string{"true", "false", "'t'", "(1 = 2)"}},
		{"x", "jsonb", []string{"1", "1.0", `"a"`, `{"a": 1.50}`, "null"},
			[]string{"'1.00'", `'"a"'`, `'{"a":1.5}'`, "'null'", "to_jsonb(1)"}},
		{"x", "bigint[]", []string{"[]", "[1]", "[1,null]", "[1,2]"},
			[]string{"'{}'", "'{1,NULL}'", "array[1]", "array[1, 2]", "array[1.0]"}},
	}
)

// The oracle compares with one constant after the other.
func TestLookupsAgreeWithComparisons(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, c := range lookupCases {
		values := append(slices.Clone(c.values), sqlNull)
		schema, cols := sampleBatch(t, []sampleColumn{{"x", c.typ, values}})
		check := func(source, oracle string) {
			t.Helper()
			got, err := answers(source, schema, cols, len(values))
			want, wantErr := answers(oracle, schema, cols, len(values))
			if err != nil || wantErr != nil || !slices.Equal(got, want) {
				t.Fatalf("%s over %s %v:\n got %v, %v\nwant %v, %v", source, c.typ, values, got, err, want, wantErr)
			}
		}
		for range 40 {
			// A few constants that repeat make long runs of one type likely.
			pool := slices.Concat(c.constants, []string{"null", c.subject})
			r.Shuffle(len(pool), func(i, j int) { pool[i], pool[j] = pool[j], pool[i] })
			pool = pool[:1+r.IntN(5)]
			var items, equalities []string
			whens, nested := "", "-1"
			for i := range 12 {
				item := pool[r.IntN(len(pool))]
				if item == "'7'" && slices.ContainsFunc(pool, func(s string) bool { return strings.Contains(s, "float8") }) {
					item = "7" // in a list, the string would take the type of the float
				}
				equality := c.subject + " = " + item
				if len(pool)%2 == 0 {
					equality = item + " = " + c.subject
				}
				then := []string{fmt.Sprint(i), "null", "1 / 0", fmt.Sprintf("%d + num_nulls(x)", i), "1 / num_nulls(x)"}[r.IntN(5)]
				items, equalities = append(items, item), append(equalities, equality)
				whens = fmt.Sprintf(" when %s then %s", equality, then) + whens
				nested = fmt.Sprintf("case when %s then %s else 0 + %s end", equality, then, nested)
			}
			check(fmt.Sprintf("%s in (%s)", c.subject, strings.Join(items, ", ")), strings.Join(equalities, " or "))
			check("case"+whens+" else -1 end", nested)
		}
	}
}

func TestConstantsTakeOneLookup(t *testing.T) {
	for _, c := range []struct{ typ, items string }{
		{"bigint", "1, 2.50, 3000000000, '4', 2 + 3"},
		{"numeric", "1, 2.50, 1e40, '4', 2 + 3"},
		{"float8", "1, 2.50, 3e10, '4', 5"},
		{"text", "'a', 'b'"},
		{"date", "date '2024-01-01', date '2024-01-02', date '2024-01-03', date '2024-01-04', date '2024-01-05'"},
		{"bigint[]", "array[1], array[2, 3]"},
	} {
		schema, _ := sampleBatch(t, []sampleColumn{{"x", c.typ, nil}})
		build := func(e plan.Expr) node {
			p, err := Compile(e, schema)
			if err != nil {
				t.Fatal(err)
			}
			return uncached(p.root).(*deferred).build()
		}
		list, err := parser.Parse("x in (" + c.items + ")")
		if err != nil {
			t.Fatal(err)
		}
		if _, chained := build(list).(*logic); chained {
			t.Errorf("%s in (%s) is a chain of comparisons", c.typ, c.items)
		}
		chain := plan.Lit(0)
		for _, item := range list.Args[1:] {
			chain = plan.If(list.Args[0].Eq(item), 1, chain)
		}
		if n := len(build(chain).(*choice).probes); n != 1 {
			t.Errorf("a case of %s over %s has %d probes", c.typ, c.items, n)
		}
	}
}
