package session

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/planner"
)

// schemaless is planner.Schemaless for a statement whose files have not been described yet. It
// keeps JSON operators from losing the members that the sample of a file lacks.
func (s Statement) schemaless() (names []string, members map[string]map[string]bool) {
	var exprs []plan.Expr
	add := func(tree parser.Expr, name string) {
		if e, err := s.lowerByName(tree); err == nil { // the binder reports errors
			exprs = append(exprs, e.As(name))
		}
	}
	_ = parser.Walk(s.Tree, func(node parser.Statement, _ int) error { // never fails
		var others []parser.Expr
		var keys []parser.SortKey
		switch n := node.(type) {
		case *parser.Select:
			for _, item := range n.Items {
				add(item.Expr, item.Alias.Name)
			}
			others = slices.Concat([]parser.Expr{n.Where, n.Having, n.Qualify}, n.GroupBy, n.DistinctOn)
		case *parser.TableFunction:
			values := slices.DeleteFunc(slices.Clone(n.Args), parser.IsRelation)
			add(&parser.Call{Name: n.Name, Args: values}, n.Alias.Name.Name)
		case *parser.MatchRecognize:
			for _, item := range slices.Concat(n.Measures, n.Define) {
				add(item.Expr, item.Alias.Name)
			}
			others, keys = slices.Clone(n.PartitionBy), n.OrderBy
		case *parser.Join:
			others = append(others, n.On)
		case *parser.Subquery:
			others = append(others, n.Left)
		case *parser.Query:
			keys = n.OrderBy
		case *parser.Call:
			others = append(others, n.Filter)
			keys = slices.Concat(n.OrderBy, n.WithinGroup)
			if n.Over != nil {
				others, keys = append(others, n.Over.PartitionBy...), append(keys, n.Over.OrderBy...)
			}
		}
		for _, key := range keys {
			others = append(others, key.Expr)
		}
		for _, tree := range others {
			add(tree, "")
		}
		return nil
	})
	return planner.Schemaless(&plan.Plan{Nodes: []*plan.Node{{Project: exprs}}})
}

// lowerByName lowers an optional expression without resolving names. It omits subqueries and the
// clauses of calls.
func (s Statement) lowerByName(tree parser.Expr) (plan.Expr, error) {
	l := &parser.Lowering{Source: s.Source}
	l.Intercept = func(tree parser.Expr) (plan.Expr, bool, error) {
		switch n := tree.(type) {
		case nil, *parser.Subquery, *parser.Parameter, *parser.Star:
			return plan.Lit(nil), true, nil
		case *parser.Call:
			e, err := l.Lower(&parser.Operation{Span: n.Span, Op: "array", Args: n.Args})
			e.Func = n.Name
			return e, true, err
		}
		return plan.Expr{}, false, nil
	}
	return l.Lower(tree)
}
