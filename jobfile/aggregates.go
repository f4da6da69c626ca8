package jobfile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/parser"
)

// signature describes the arguments of an aggregate or window function.
type signature struct {
	params   []parameter
	required int
	usage    string // completes "NAME takes"
}

// parameter names the field of plan.Agg that an argument sets.
type parameter uint8

const (
	valueParam parameter = iota
	byParam
	fractionParam
	countParam
	defaultParam
	separatorParam
)

var (
	noArguments = signature{usage: "no arguments"}
	oneValue    = signature{[]parameter{valueParam}, 1, "one column or expression"}
	valueAndBy  = signature{[]parameter{valueParam, byParam}, 2,
		"two columns: the one to return, and the one that selects the row"}
	twoNumbers       = signature{[]parameter{valueParam, byParam}, 2, "two numeric columns: (y, x)"}
	valueAndFraction = signature{[]parameter{valueParam, fractionParam}, 2,
		"a column and a number from 0 to 1: (ms, 0.99), or (0.99) within group (order by ms)"}
	valueAndOffset = signature{[]parameter{valueParam, countParam, defaultParam}, 1,
		"a column, and optionally a constant number of rows and a default: (price, 1, 0)"}
)

// signatures lists the aggregates and window functions of job files.
var signatures = map[plan.AggFunc]signature{
	plan.CountAgg:          {oneValue.params, 0, oneValue.usage},
	plan.SumAgg:            oneValue,
	plan.MinAgg:            oneValue,
	plan.MaxAgg:            oneValue,
	plan.AvgAgg:            oneValue,
	plan.StdDevAgg:         oneValue,
	plan.StdDevPopAgg:      oneValue,
	plan.VarSampAgg:        oneValue,
	plan.VarPopAgg:         oneValue,
	plan.BoolAndAgg:        oneValue,
	plan.BoolOrAgg:         oneValue,
	plan.FirstAgg:          oneValue,
	plan.LastAgg:           oneValue,
	plan.ArgMinAgg:         valueAndBy,
	plan.ArgMaxAgg:         valueAndBy,
	plan.CollectAgg:        oneValue,
	plan.ArrayAgg:          oneValue,
	plan.JSONAgg:           oneValue,
	plan.StringAgg:         {[]parameter{valueParam, separatorParam}, 2, "a column and a constant separator: (name, ', ')"},
	plan.ApproxDistinctAgg: oneValue,
	plan.QuantileAgg:       valueAndFraction,
	plan.PercentileContAgg: valueAndFraction,
	plan.PercentileDiscAgg: valueAndFraction,
	plan.ModeAgg:           oneValue,
	plan.BitAndAgg:         oneValue,
	plan.BitOrAgg:          oneValue,
	plan.BitXorAgg:         oneValue,
	plan.CorrAgg:           twoNumbers,
	plan.CovarPopAgg:       twoNumbers,
	plan.CovarSampAgg:      twoNumbers,
	plan.RegrSlopeAgg:      twoNumbers,
	plan.RegrInterceptAgg:  twoNumbers,
	plan.RegrR2Agg:         twoNumbers,
	plan.RegrCountAgg:      twoNumbers,
	plan.RegrAvgXAgg:       twoNumbers,
	plan.RegrAvgYAgg:       twoNumbers,
	plan.RegrSXXAgg:        twoNumbers,
	plan.RegrSYYAgg:        twoNumbers,
	plan.RegrSXYAgg:        twoNumbers,

	plan.RowNumberFunc:   noArguments,
	plan.RankFunc:        noArguments,
	plan.DenseRankFunc:   noArguments,
	plan.PercentRankFunc: noArguments,
	plan.CumeDistFunc:    noArguments,
	plan.NtileFunc:       {[]parameter{countParam}, 1, "a constant number of buckets"},
	plan.LagFunc:         valueAndOffset,
	plan.LeadFunc:        valueAndOffset,
	plan.FirstValueFunc:  oneValue,
	plan.LastValueFunc:   oneValue,
	plan.NthValueFunc:    {[]parameter{valueParam, countParam}, 2, "a column and a constant row number: (price, 2)"},
}

// aggregateAliases maps other names that PostgreSQL has for the same functions.
var aggregateAliases = map[string]plan.AggFunc{
	"every":       plan.BoolAndAgg,
	"json_agg":    plan.JSONAgg,
	"stddev_samp": plan.StdDevAgg,
	"variance":    plan.VarSampAgg,
}

// otherAggregates maps unsupported SQL aggregates to the replacement that the error suggests.
var otherAggregates = map[string]string{
	"any_value":             "min(a)",
	"approx_count_distinct": "approx_distinct(a)",
	"approx_quantile":       "quantile(a, 0.99)",
	"count_if":              "count() where CONDITION",
	"countif":               "count() where CONDITION",
	"group_concat":          "string_agg(a, ',')",
	"list":                  "array_agg(a)",
	"listagg":               "string_agg(a, ',')",
	"max_by":                "arg_max(a, b)",
	"mean":                  "avg(a)",
	"median":                "quantile(a, 0.5), or percentile_cont(a, 0.5) for an exact result",
	"min_by":                "arg_min(a, b)",
}

// aggregates parses the {name: expression} mapping of "aggregate".
func (r *reader) aggregates(n *yaml.Node) (out aggregates) {
	if n == nil {
		return out
	}
	l := &aggregateLowering{}
	entries := r.entries(n, "aggregate")
	for i, e := range entries {
		a, err := l.result(r.scalar(e.value, "an aggregate"))
		if err == nil && l.calls == 0 && i == len(entries)-1 {
			err = fmt.Errorf("it calls no known aggregate: use one of %s",
				strings.Trim(fmt.Sprint(slices.Sorted(maps.Keys(signatures))), "[]"))
		}
		if err != nil {
			r.problem(e.value, "aggregate %q: %w", e.value.Value, err)
			a, l.calls = sabot.Count(), l.calls+1 // a placeholder avoids follow-up errors
		}
		out.all = append(out.all, a.As(e.key))
	}
	out.computed = l.computed
	return out
}

// aggregateLowering translates the result columns of one operator.
type aggregateLowering struct {
	computed []plan.Expr // arguments that are not columns, named by their source text
	calls    int

	inner, outer parser.Lowering // for the current column, inside and outside of aggregates
}

func (l *aggregateLowering) result(source string) (plan.Agg, error) {
	tree, err := parser.ParseAggregate(source)
	if err != nil {
		return plan.Agg{}, err
	}
	l.outer = parser.Lowering{Source: source, Intercept: onCalls(l.intercept)}
	l.inner = parser.Lowering{Source: source, Intercept: onCalls(refuseNested)}
	e, err := l.outer.Lower(tree)
	if e.Agg != nil {
		return *e.Agg, err
	}
	return sabot.Compute(e), err
}

func functionOf(c *parser.Call) (f plan.AggFunc, known bool) {
	f = cmp.Or(aggregateAliases[c.Name], plan.AggFunc(c.Name))
	_, known = signatures[f]
	return f, known
}

// onCalls restricts an interceptor to function calls.
func onCalls(intercept func(*parser.Call) (plan.Expr, bool, error)) func(parser.Expr) (plan.Expr, bool, error) {
	return func(tree parser.Expr) (e plan.Expr, replaced bool, err error) {
		if c, ok := tree.(*parser.Call); ok {
			return intercept(c)
		}
		return e, false, nil
	}
}

func refuseNested(c *parser.Call) (e plan.Expr, replaced bool, err error) {
	if _, known := functionOf(c); known {
		err = fmt.Errorf("%s cannot be inside another aggregate: compute it in an operator before this one", c.Name)
	}
	return e, false, err
}

// intercept lowers a call if it is an aggregate or a window function.
func (l *aggregateLowering) intercept(c *parser.Call) (e plan.Expr, replaced bool, err error) {
	f, known := functionOf(c)
	hasAggregateClause := c.WithinGroup != nil || c.Filter != nil || c.OrderBy != nil || c.Distinct
	switch {
	case otherAggregates[c.Name] != "":
		return e, false, fmt.Errorf("unknown aggregate %q: use %s", c.Name, otherAggregates[c.Name])
	case !known && hasAggregateClause:
		return e, false, fmt.Errorf("unknown aggregate %q: docs/aggregates.md lists the functions", c.Name)
	case !known:
		return e, false, nil
	case c.Over != nil:
		return e, false, errors.New("the window belongs to the operator: replace the OVER clause with " +
			"key_by: [COLUMN] and over: {by: [COLUMN], rows: [2 preceding, current row]}")
	}
	l.calls++
	a, err := l.call(f, c)
	return a.Expr(), true, err
}

// errUsage stands for the usage message of the function at hand.
var errUsage = errors.New("invalid arguments")

func (l *aggregateLowering) call(f plan.AggFunc, c *parser.Call) (a plan.Agg, err error) {
	a, s, args, order := plan.Agg{Func: f, Distinct: c.Distinct}, signatures[f], c.Args, c.OrderBy
	if f == plan.LagFunc || f == plan.LeadFunc {
		a.N = 1
	}
	// WITHIN GROUP supplies the value of a percentile or a mode, and possibly reverses its order.
	if len(c.WithinGroup) == 1 && (slices.Contains(s.params, fractionParam) || f == plan.ModeAgg) {
		args = append([]parser.Expr{c.WithinGroup[0].Expr}, args...)
		if c.WithinGroup[0].Descending {
			order = c.WithinGroup
		}
	} else if c.WithinGroup != nil {
		err = errUsage
	}
	if len(args) < s.required || len(args) > len(s.params) {
		err = errUsage
	}
	for i := 0; err == nil && i < len(args); i++ {
		err = l.argument(&a, s.params[i], args[i])
	}
	for i := 0; err == nil && i < len(order); i++ {
		a.OrderBy = append(a.OrderBy, plan.Order{Descending: order[i].Descending, NullsFirst: order[i].NullsFirst})
		a.OrderBy[i].Column, err = l.column(order[i].Expr)
	}
	if err == nil && c.Filter != nil {
		a.Filter = &plan.Expr{}
		*a.Filter, err = l.inner.Lower(c.Filter)
	}
	if errors.Is(err, errUsage) {
		err = fmt.Errorf("%s takes %s", c.Name, s.usage)
	}
	return a, err
}

func (l *aggregateLowering) argument(a *plan.Agg, p parameter, arg parser.Expr) (err error) {
	text := arg.Pos().In(l.inner.Source)
	switch p {
	case valueParam:
		a.Column, err = l.column(arg)
	case byParam:
		a.By, err = l.column(arg)
	case defaultParam:
		a.Default = &plan.Expr{}
		*a.Default, err = l.outer.Lower(arg)
	case fractionParam:
		if a.Quantile, err = strconv.ParseFloat(text, 64); err != nil {
			return errUsage
		}
	case countParam:
		if a.N, err = strconv.Atoi(text); err != nil {
			return errUsage
		}
	case separatorParam:
		separator, ok := arg.(*parser.Literal)
		if !ok || separator.Kind != parser.StringLiteral {
			return errUsage
		}
		a.Separator = separator.Text
	}
	return err
}

// column returns the name of the column that holds an argument.
func (l *aggregateLowering) column(arg parser.Expr) (string, error) {
	e, err := l.inner.Lower(arg)
	if err != nil || e.Op == plan.OpCol {
		return e.Column, err
	}
	name := arg.Pos().In(l.inner.Source)
	if !slices.Contains(namesOf(l.computed), name) {
		l.computed = append(l.computed, e.As(name))
	}
	return name, nil
}
