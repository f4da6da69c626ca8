package kernel

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/parser"
)

// The oracle is the same expression over too few rows for a lookup.
func TestMembershipAgreesWithScan(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	cases := slices.Clone(lookupCases)
	add := func(subject, typ string, values, constants []string) {
		c := cases[0]
		c.subject, c.typ, c.values, c.constants = subject, typ, values, constants
		cases = append(cases, c)
	}
	add("x", "real", []string{"0", "-0", "1.5", "0.1", "NaN", "7"}, lookupNumbers)
	add("x", "timestamptz", []string{"2024-01-01 00:00:00Z", "2024-01-01 12:00:00Z"}, lookupTimes)
	add("cast(x as inet)", "text", []string{"10.0.0.1", "10.0.0.1/8", "::1"},
		[]string{"inet '10.0.0.1/32'", "cidr '10.0.0.0/8'", "inet '::1'"})
	add("cast(x as bytea)", "text", []string{"", "a", "b"}, []string{"cast('a' as bytea)", "cast('' as bytea)"})
	for _, c := range cases {
		values := append(slices.Clone(c.values), sqlNull)
		schema, few := sampleBatch(t, []sampleColumn{{"x", c.typ, values}})
		_, many := sampleBatch(t, []sampleColumn{{"x", c.typ, slices.Repeat(values, minLookupRows)}})
		for range 60 {
			pool := append(slices.Clone(c.constants), "null")
			r.Shuffle(len(pool), func(i, j int) { pool[i], pool[j] = pool[j], pool[i] })
			pool = pool[:1+r.IntN(4)]
			items := make([]string, 1+r.IntN(12))
			for i := range items {
				items[i] = pool[r.IntN(len(pool))]
			}
			array := "array[" + strings.Join(items, ", ") + "]"
			switch r.IntN(4) {
			case 0:
				array = fmt.Sprintf("cast(%s as %s[])", array, c.typ)
			case 1:
				array = fmt.Sprintf(`'{"%s"}'`, strings.Join(slices.Repeat(c.values[r.IntN(len(c.values)):], 5), `","`))
			}
			for _, operator := range []string{"= any", "<> all"} {
				source := fmt.Sprintf("%s %s(%s)", c.subject, operator, array)
				want, wantErr := answers(source, schema, few, len(values))
				got, err := answers(source, schema, many, len(values)*minLookupRows)
				if (err == nil) != (wantErr == nil) || !slices.Equal(got, slices.Repeat(want, minLookupRows)) {
					t.Fatalf("%s over %s %v:\n got %v, %v\nwant %v, %v", source, c.typ, values, got, err, want, wantErr)
				}
			}
		}
	}
}

func TestMembershipTakesOneLookup(t *testing.T) {
	for _, c := range []struct{ typ, source string }{
		{"bigint", "x = any(array[1, -2, 3000000000, null, 4, 2 + 3])"},
		{"int", "x <> all('{1,2,3,4,5}')"},
		{"bigint", "x = any(cast('{1,2,3,4,5}' as int[]))"},
		{"numeric", "x = any(array[1, 2.50, 1e40, 4, 5])"},
		{"float8", "x = any(array[1, 2.5, 3, 4, 5])"},
		{"text", "x <> all(array['a', 'b'])"},
		{"date", "x = any('{2024-01-01,2024-01-02,2024-01-03,2024-01-04,2024-01-05}')"},
	} {
		schema, _ := sampleBatch(t, []sampleColumn{{"x", c.typ, nil}})
		e, err := parser.Parse(c.source)
		if err != nil {
			t.Fatal(err)
		}
		p, err := Compile(e, schema)
		if err != nil {
			t.Fatal(err)
		}
		if m, ok := uncached(p.root).(*membership); !ok || m.buildLookup(newMeter(nil)) == nil {
			t.Errorf("%s over %s scans the array", c.source, c.typ)
		}
	}
}
