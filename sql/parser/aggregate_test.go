package parser

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/plan"
)

func TestParseAggregate(t *testing.T) {
	dear, twice := plan.Col("cents").Gt(100), plan.Col("cents").Mul(2)
	for text, want := range map[string]Aggregate{
		"count()":              {Name: "count"},
		"count(*)":             {Name: "count"},
		"Sum( delay )":         {Name: "sum", Args: []string{"delay"}},
		"avg(`a b`)":           {Name: "avg", Args: []string{"a b"}},
		"count(distinct shop)": {Name: "count", Distinct: true, Args: []string{"shop"}},
		"count(distinct)":      {Name: "count", Args: []string{"distinct"}},
		"sum( cents * 2 )":     {Name: "sum", Args: []string{"cents * 2"}, Computed: []plan.Expr{twice.As("cents * 2")}},
		"sum(distinct (cents * 2))": {
			Name: "sum", Distinct: true, Args: []string{"(cents * 2)"}, Computed: []plan.Expr{twice.As("(cents * 2)")}},
		"arg_max(price, at)":                      {Name: "arg_max", Args: []string{"price", "at"}},
		"quantile(ms, 0.99)":                      {Name: "quantile", Args: []string{"ms"}, Numbers: []float64{0.99}},
		"sum(cents) where cents > 100":            {Name: "sum", Args: []string{"cents"}, Where: &dear},
		"sum(cents) FILTER (WHERE (cents > 100))": {Name: "sum", Args: []string{"cents"}, Where: &dear},
	} {
		if got, err := ParseAggregate(text); err != nil || !cmp.Equal(got, want) {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "sum", "sum(", "sum(a b)", "sum(a) b", "'x'()", "sum(a,)", "sum(a) where",
		"sum(a) filter (where a", "sum(a) filter a", "sum(a) where a = 1 b", "q(a, 1, b)"} {
		if c, err := ParseAggregate(text); err == nil {
			t.Errorf("%q is read as %v", text, c)
		}
	}
}
