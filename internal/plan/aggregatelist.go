package plan

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
)

// AggregateList splits the result columns of an operator into the calls that the operator
// evaluates, and a projection that computes expressions from their results.
type AggregateList struct {
	Calls   []Agg
	hidden  []string // names of the calls that occur only in expressions
	results []Expr   // one per result column
	compute bool     // some result is an expression

	filtersExpression bool // an expression has a filter, which only a call may have
}

// Check returns the mistakes in the aggregates of the operator with the given name.
func (l *AggregateList) Check(name string) (problems []error) {
	problem := func(format string, args ...any) { problems = append(problems, fmt.Errorf(format, args...)) }
	if len(l.Calls) == 0 {
		problem("%q has no aggregates", name)
	}
	for _, a := range l.Calls {
		optional := a.Func == CountAgg || a.Func.IsRanking() || a.Func == LagFunc || a.Func == LeadFunc
		if a.Column == "" && !optional {
			problem("the aggregate %s of %q has no column", a.Func, name)
		}
		if !(a.Quantile >= 0 && a.Quantile <= 1) {
			problem("the quantile %g of %q must be between 0 and 1; the median is 0.5", a.Quantile, name)
		}
	}
	if l.filtersExpression {
		problem("an expression of %q has a filter: call Where on the aggregates inside it", name)
	}
	names := map[string]bool{}
	for _, e := range l.results {
		if e.Name == "" {
			problem("an expression of %q has no name: add .As(name)", name)
		} else if names[e.Name] {
			problem("%q has two columns %q: rename one with .As(name)", name, e.Name)
		}
		names[e.Name] = true
	}
	return problems
}

// SplitAggregates returns the list for some result columns. It also assigns default names, such as sum_price.
func SplitAggregates(aggs []Agg) *AggregateList {
	list := &AggregateList{}
	for _, a := range aggs {
		a.Name = cmp.Or(a.Name, defaultName(a))
		list.filtersExpression = list.filtersExpression || (a.Result != nil && a.Filter != nil)
		e, isExpr := expandAggregate(a)
		if !isExpr {
			e, list.Calls = Col(a.Name), append(list.Calls, a)
		}
		list.results, list.compute = append(list.results, e.As(a.Name)), list.compute || isExpr
	}
	named := len(list.Calls)
	for i, e := range list.results {
		list.results[i] = list.extract(e).As(e.Name)
	}
	// Sorting lets expressions be reordered or rewritten without affecting the operator,
	// as long as they make the same calls.
	slices.SortStableFunc(list.Calls[named:], func(a, b Agg) int { return cmp.Compare(signature(a), signature(b)) })
	return list
}

func defaultName(a Agg) string {
	name := string(a.Func)
	if a.Distinct {
		name += "_distinct"
	}
	if a.Column != "" {
		name += "_" + a.Column
	}
	return name
}

// signature is equal for calls of built-in functions that have the same result.
func signature(a Agg) string {
	text, _ := json.Marshal(a.As("")) // fails only for an invalid quantile, which is reported elsewhere
	return string(text)
}

// expandAggregate returns the expression over simpler calls that a stands for, if any.
func expandAggregate(a Agg) (e Expr, ok bool) {
	inner := a
	switch {
	case a.Default != nil:
		inner.Default = nil
		if a.Func == LagFunc || a.Func == LeadFunc {
			return If(Agg{Func: a.Func, N: a.N}.Expr(), inner.Expr(), *a.Default), true
		}
		return Coalesce(inner.Expr(), *a.Default), true
	case a.Result != nil:
		return *a.Result, true
	case a.OfList == "":
		return e, false
	}
	inner.Func, inner.OfList, inner.Separator = ArrayAgg, "", ""
	if a.Func == StringAgg {
		return Call(a.OfList, inner.Where(Col(a.Column).IsNotNull()).Expr(), a.Separator), true
	}
	return Call(a.OfList, inner.Expr()), true
}

// extract replaces the calls in e with their result columns.
func (l *AggregateList) extract(e Expr) Expr {
	if e.Agg == nil {
		e.Args = slices.Clone(e.Args)
		for i, arg := range e.Args {
			e.Args[i] = l.extract(arg)
		}
		return e
	}
	a := *e.Agg
	if expanded, ok := expandAggregate(a); ok {
		return l.extract(expanded)
	}
	for _, known := range l.Calls {
		if reflect.DeepEqual(a.As(known.Name), known) {
			return Col(known.Name)
		}
	}
	a.Name = fmt.Sprintf("%s(%s)", a.Func, a.Column)
	for n := 2; l.taken(a.Name); n++ {
		a.Name = fmt.Sprintf("%s(%s) #%d", a.Func, a.Column, n)
	}
	l.Calls, l.hidden = append(l.Calls, a), append(l.hidden, a.Name)
	return Col(a.Name)
}

func (l *AggregateList) taken(name string) bool {
	return slices.Contains(l.hidden, name) || slices.ContainsFunc(l.results, func(e Expr) bool { return e.Name == name })
}

// Projection returns the step that must follow the operator, or false if the calls are the results. The columns
// in last stay behind the results.
func (l *AggregateList) Projection(last ...Expr) (ProjectSpec, bool) {
	others := &OthersSpec{Without: l.hidden, Results: true}
	return ProjectSpec{Columns: slices.Concat(l.results, last), Others: others}, l.compute
}

// GlobalInputs returns the columns that an aggregation without a key needs: GlobalKey and the arguments.
func (l *AggregateList) GlobalInputs() []Expr {
	var reads []string
	for _, a := range l.Calls {
		reads = append(reads, a.Columns()...)
	}
	slices.Sort(reads)
	columns := []Expr{Lit(0).As(GlobalKey)}
	for _, c := range slices.Compact(reads) {
		columns = append(columns, Expr{Op: OpCol, Column: c, Name: c, KeepName: true})
	}
	return columns
}

// Columns returns references to the result columns, with their names.
func (l *AggregateList) Columns() (columns []Expr) {
	for _, e := range l.results {
		columns = append(columns, Col(e.Name).As(e.Name))
	}
	return columns
}
