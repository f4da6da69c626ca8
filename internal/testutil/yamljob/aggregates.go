package yamljob

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// aggregates parses the {name: expression} mapping of "aggregate".
func (r *reader) aggregates(n *yaml.Node) (out aggregates) {
	if n == nil {
		return out
	}
	l := &aggregateLowering{functions: r.functions}
	entries := r.entries(n, "aggregate")
	for i, e := range entries {
		a, err := l.result(r.scalar(e.value, "an aggregate"))
		if err == nil && l.calls == 0 && i == len(entries)-1 {
			err = fmt.Errorf("it calls no known aggregate: use one of %s",
				strings.Join(aggfunc.Names(), " "))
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
	computed  []plan.Expr // arguments that are not columns, named by their source text
	calls     int
	functions functions

	inner, outer parser.Lowering // for the current column, inside and outside of aggregates
}

func (l *aggregateLowering) result(source string) (plan.Agg, error) {
	tree, err := parser.ParseExpr(source)
	if err != nil {
		return plan.Agg{}, err
	}
	l.outer = parser.Lowering{Source: source, Intercept: onCalls(l.intercept)}
	l.inner = parser.Lowering{Source: source, Intercept: onCalls(refuseNested)}
	e, err := l.outer.Lower(tree)
	if e.Agg != nil {
		return *e.Agg, err
	}
	return sabot.Compute(l.functions.expand(e)), err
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
	if _, known := aggfunc.Lookup(c.Name); known {
		err = fmt.Errorf("%s cannot be inside another aggregate: compute it in an operator before this one", c.Name)
	}
	return e, false, err
}

// intercept lowers a call if it is an aggregate or a window function.
func (l *aggregateLowering) intercept(c *parser.Call) (e plan.Expr, replaced bool, err error) {
	f, known := aggfunc.Lookup(c.Name)
	hasAggregateClause := c.WithinGroup != nil || c.Filter != nil || c.OrderBy != nil || c.Distinct
	switch {
	case aggfunc.Replacement(c.Name) != "":
		return e, false, fmt.Errorf("unknown aggregate %q: use %s", c.Name, aggfunc.Replacement(c.Name))
	case !known && hasAggregateClause:
		return e, false, fmt.Errorf("unknown aggregate %q: docs/write/aggregates.md lists the functions", c.Name)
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

func (l *aggregateLowering) call(s aggfunc.Signature, c *parser.Call) (a plan.Agg, err error) {
	f, args, order := s.Func, c.Args, c.OrderBy
	a = s.Call()
	a.Distinct = c.Distinct
	if f == plan.LagFunc || f == plan.LeadFunc {
		a.N = 1
	}
	// WITHIN GROUP supplies the value of a percentile or a mode, and possibly reverses its order.
	if len(c.WithinGroup) == 1 && (slices.Contains(s.List, aggfunc.Fraction) || f == plan.ModeAgg) {
		args = append([]parser.Expr{c.WithinGroup[0].Expr}, args...)
		if c.WithinGroup[0].Descending {
			order = c.WithinGroup
		}
	} else if c.WithinGroup != nil {
		err = errUsage
	}
	if !s.Accepts(len(args)) {
		err = errUsage
	} else if slices.Contains(s.List, aggfunc.Paired) {
		args = []parser.Expr{&parser.Operation{Span: c.Span, Op: "row", Args: args}}
	}
	for i := 0; err == nil && i < len(args); i++ {
		err = l.argument(&a, s.List[i], args[i])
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
		err = fmt.Errorf("%s takes %s", c.Name, s.Usage)
	}
	return a, err
}

func (l *aggregateLowering) argument(a *plan.Agg, p aggfunc.Parameter, arg parser.Expr) (err error) {
	text := arg.Pos().In(l.inner.Source)
	switch p {
	case aggfunc.Value:
		a.Column, err = l.column(arg)
	case aggfunc.By:
		a.By, err = l.column(arg)
	case aggfunc.Default:
		a.Default = &plan.Expr{}
		*a.Default, err = l.outer.Lower(arg)
	case aggfunc.Fraction:
		if a.Quantile, err = strconv.ParseFloat(text, 64); err != nil {
			return errUsage
		}
	case aggfunc.Count:
		if a.N, err = strconv.Atoi(text); err != nil {
			return errUsage
		}
	case aggfunc.Separator:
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
	e = l.functions.expand(e)
	if err != nil || e.Op == plan.OpCol {
		return e.Column, err
	}
	name := arg.Pos().In(l.inner.Source)
	if !slices.Contains(namesOf(l.computed), name) {
		l.computed = append(l.computed, e.As(name))
	}
	return name, nil
}
