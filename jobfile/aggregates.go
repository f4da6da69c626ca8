package jobfile

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/parser"
)

// aggregateFuncs lists the aggregates that take one column.
var aggregateFuncs = map[string]func(string) plan.Agg{
	"count":           sabot.CountOf,
	"sum":             sabot.Sum,
	"min":             sabot.Min,
	"max":             sabot.Max,
	"avg":             sabot.Avg,
	"stddev":          sabot.StdDev,
	"collect":         sabot.Collect,
	"approx_distinct": sabot.ApproxDistinct,
	"first":           sabot.First,
	"last":            sabot.Last,
}

// rankedFuncs lists the aggregates that take a result column and an ordering column.
var rankedFuncs = map[string]func(column, by string) plan.Agg{
	"arg_min": sabot.ArgMin,
	"arg_max": sabot.ArgMax,
}

// otherAggregates maps unsupported SQL aggregates to the replacement that the error suggests.
var otherAggregates = map[string]string{
	"any_value":             "min(a)",
	"approx_count_distinct": "approx_distinct(a)",
	"approx_quantile":       "quantile(a, 0.99)",
	"array_agg":             "collect(a)",
	"count_if":              "count() where CONDITION",
	"countif":               "count() where CONDITION",
	"dense_rank":            "top with a rank",
	"first_value":           "first(a)",
	"group_concat":          "collect(a)",
	"lag":                   "first(a) with over: {rows: 1}",
	"last_value":            "last(a)",
	"list":                  "collect(a)",
	"listagg":               "collect(a)",
	"max_by":                "arg_max(a, b)",
	"mean":                  "avg(a)",
	"median":                "quantile(a, 0.5)",
	"min_by":                "arg_min(a, b)",
	"percentile_cont":       "quantile(a, 0.99)",
	"rank":                  "top with a rank",
	"row_number":            "top with a rank",
	"stddev_samp":           "stddev(a)",
	"string_agg":            "collect(a)",
}

func (r *reader) aggregates(n *yaml.Node) (out aggregates) {
	if n == nil {
		return out
	}
	for _, e := range r.entries(n, "aggregate") {
		c, err := parser.ParseAggregate(r.scalar(e.value, "an aggregate"))
		if err != nil {
			r.problem(e.value, "aggregate %q: %w", e.value.Value, err)
			out.all = append(out.all, sabot.Count().As(e.key)) // a placeholder avoids follow-up errors
			continue
		}
		a := r.aggregate(e.value, c)
		if a.Distinct = c.Distinct; c.Where != nil {
			a = a.Where(*c.Where)
		}
		out.all = append(out.all, a.As(e.key))
		for _, x := range c.Computed {
			if !slices.Contains(namesOf(out.computed), x.Name) {
				out.computed = append(out.computed, x)
			}
		}
	}
	return out
}

// aggregate resolves a call, ignoring its filter. After an error it returns a placeholder, to avoid
// follow-up errors.
func (r *reader) aggregate(n *yaml.Node, c parser.Aggregate) plan.Agg {
	one, two := aggregateFuncs[c.Name], rankedFuncs[c.Name]
	switch {
	case c.Name == "quantile" && len(c.Args) == 1 && len(c.Numbers) == 1:
		return sabot.Quantile(c.Args[0], c.Numbers[0])
	case c.Name == "quantile":
		r.problem(n, "quantile takes a column and a number from 0 to 1, as in quantile(ms, 0.99)")
	case otherAggregates[c.Name] != "":
		r.problem(n, "unknown aggregate %q: use %s", c.Name, otherAggregates[c.Name])
	case one == nil && two == nil:
		names := slices.Sorted(maps.Keys(aggregateFuncs))
		names = append(append(names, slices.Sorted(maps.Keys(rankedFuncs))...), "quantile")
		r.problem(n, "unknown aggregate %q: use one of %s", c.Name, strings.Join(names, ", "))
	case c.Name == "count" && len(c.Args) == 0 && !c.Distinct:
		return sabot.Count()
	case two != nil && (len(c.Args) != 2 || len(c.Numbers) > 0):
		r.problem(n, "%s takes two columns: the one to return, and the one that selects the row", c.Name)
	case two != nil:
		return two(c.Args[0], c.Args[1])
	case len(c.Args) != 1 || len(c.Numbers) > 0:
		r.problem(n, "%s takes one column", c.Name)
	default:
		return one(c.Args[0])
	}
	return sabot.Count()
}
