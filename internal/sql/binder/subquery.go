package binder

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// where filters node. Plain conditions come first, so that subqueries run for fewer rows. A conjunct that
// only tests whether a subquery has rows becomes a semi or anti join.
func (k *block) where(c clause, tree parser.Expr) {
	defer k.enter(c)()
	var later []func()
	for _, conjunct := range conjunctsOf(tree) {
		if join := k.existenceJoin(conjunct, false); join != nil {
			later = append(later, join)
			continue
		}
		e := k.condition(c, conjunct)
		if slices.ContainsFunc(e.Columns(), func(c string) bool { return k.deferred[c] != nil }) {
			later = append(later, func() { k.filter(conjunct, e) })
		} else {
			k.filter(conjunct, e)
		}
	}
	for _, step := range later {
		step()
	}
}

func conjunctsOf(tree parser.Expr) (all []parser.Expr) {
	for tree != nil { // a long chain is deep on the left
		o, ok := tree.(*parser.Operation)
		if !ok || o.Op != "and" {
			return append([]parser.Expr{tree}, all...)
		}
		tree, all = o.Args[0], append(conjunctsOf(o.Args[1]), all...)
	}
	return nil
}

// existenceJoin binds a condition such as [NOT] EXISTS or [NOT] IN, and returns the step that applies
// it. It returns nil for other conditions.
func (k *block) existenceJoin(tree parser.Expr, negated bool) func() {
	if o, ok := tree.(*parser.Operation); ok && o.Op == "not" {
		return k.existenceJoin(o.Args[0], !negated)
	}
	s, ok := tree.(*parser.Subquery)
	if !ok || s.Kind == parser.ScalarSubquery || s.Kind == parser.ArraySubquery {
		return nil
	}
	r := k.subqueryRows(s)
	if s.Kind == parser.ExistsSubquery {
		kind := map[bool]plan.JoinKind{false: plan.SemiJoin, true: plan.AntiJoin}[negated]
		return func() { k.apply(s, kind, k.existence(r.Node)) }
	}
	q := k.quantified(s, r)
	if negated == (s.Kind == parser.AllSubquery) {
		return func() { k.apply(s, plan.SemiJoin, r.Node, q.match) }
	}
	return func() {
		k.apply(s, plan.AntiJoin, r.Node, q.match)
		for _, u := range q.unknown {
			k.apply(s, plan.AntiJoin, k.existence(u.rows), u.when)
		}
	}
}

// existence returns a relation with one row if n has any. Its only column is true.
func (b *Binder) existence(n *algebra.Node) *algebra.Node {
	found := b.Define("found", plan.Lit(true))
	return n.Project(found).Aggregate([]string{found.Name})
}

// quantifier is x op ANY (query) in terms of the existence of rows. x op ALL (query) is its negation for
// the negated comparison.
type quantifier struct {
	match   plan.Expr // the result is true if a row of the query satisfies this
	unknown []unknownCase
}

// unknownCase makes a comparison without a match null, if rows has any and when is true.
type unknownCase struct {
	rows *algebra.Node
	when plan.Expr
}

func (k *block) quantified(s *parser.Subquery, r Relation) quantifier {
	operands := []parser.Expr{s.Left}
	if row, ok := s.Left.(*parser.Operation); ok && row.Op == "row" && len(r.Outputs) > 1 {
		operands = row.Args
	}
	if len(operands) != len(r.Outputs) {
		k.fail(s.Query, sqlstate.SyntaxError, "the subquery has %d columns, but is compared with %d", len(r.Outputs),
			len(operands))
	}
	var sides [2][]parser.Expr
	var x, y plan.Expr
	for i, tree := range operands {
		x, y = k.expr(tree), plan.Col(r.Outputs[i].Column)
		if len(x.Columns()) > 0 {
			x = k.later(tree, "operand", x)
		}
		sides[0], sides[1] = append(sides[0], &bound{*tree.Pos(), x}), append(sides[1], &bound{s.Query.Span, y})
	}
	comparison := &parser.Operation{Span: s.Span, Op: s.Op}
	for _, side := range sides {
		if len(side) > 1 {
			side = []parser.Expr{&parser.Operation{Span: s.Span, Op: "row", Args: side}}
		}
		comparison.Args = append(comparison.Args, side[0])
	}
	match := k.condition(k.clause, comparison)
	if s.Kind == parser.AllSubquery && match.Op == plan.OpNe {
		match.Op = plan.OpEq
	} else if s.Kind == parser.AllSubquery {
		match = match.Not()
	}
	if len(operands) > 1 {
		return quantifier{match, []unknownCase{{r.Node.Filter(match.IsNull()), plan.Lit(true)}}}
	}
	// A comparison of two values is null only if one of them is, which needs no join on the values.
	return quantifier{match, []unknownCase{{r.Node.Filter(y.IsNull()), plan.Lit(true)}, {r.Node, x.IsNull()}}}
}

// subquery binds a subquery whose value is needed. One in GROUP BY is the same as the first with its text,
// because keys are recognized by their columns.
func (k *block) subquery(s *parser.Subquery) plan.Expr {
	if call, name := settingIn(s); call != nil {
		k.subqueryNames[s] = name
		return k.expr(call)
	}
	text := s.In(k.source)
	if first, ok := k.subqueries[text]; ok && k.clause.name == "GROUP BY" {
		return first
	}
	e := k.subqueryValue(s)
	if _, ok := k.subqueries[text]; !ok {
		k.subqueries[text] = e
	}
	return e
}

// guardedQuery is subqueryRows for a subquery that may be in a branch.
func (k *block) guardedQuery(s *parser.Subquery) Relation {
	outer := k.guards
	defer func() { k.guards = outer }()
	k.guards = append(slices.Clip(outer), &guard{block: k, subquery: s, source: k.source})
	return k.subqueryRows(s)
}

// subqueryRows binds the query of a subquery.
func (k *block) subqueryRows(s *parser.Subquery) Relation {
	if body, ok := s.Query.Body.(*parser.Select); ok && s.Kind == parser.ExistsSubquery {
		k.unreadLists[body] = true
	}
	return k.query(s.Query, k.scope)
}

func (k *block) subqueryValue(s *parser.Subquery) plan.Expr {
	r := k.guardedQuery(s)
	switch s.Kind {
	case parser.ExistsSubquery:
		k.subqueryNames[s] = "exists"
		return k.exists(s, r.Node)
	case parser.AnySubquery, parser.AllSubquery:
		q, unknown := k.quantified(s, r), plan.Lit(false)
		for _, u := range q.unknown {
			unknown = unknown.Or(u.when.And(k.exists(s, u.rows)))
		}
		found := s.Kind == parser.AnySubquery
		return plan.If(k.exists(s, r.Node.Filter(q.match)), found, plan.If(unknown, nil, !found))
	}
	if len(r.Outputs) != 1 {
		k.fail(s, sqlstate.SyntaxError, "the subquery must return one column, not %d", len(r.Outputs))
	}
	value := r.Outputs[0].Column
	k.subqueryNames[s] = r.Outputs[0].Name
	if s.Kind == parser.ScalarSubquery && r.Node.AtMostOneRow() {
		copied := k.define(value, plan.Col(value))
		return k.likeColumn(value, k.join(s, r.Node.Project(copied))[0])
	}
	t := types.ListOf(k.Type(value))
	list := plan.Agg{Func: plan.ArrayAgg, Column: value, Name: k.New("values", t)}
	if s.Kind == parser.ArraySubquery {
		k.subqueryNames[s], list.OrderBy = "array", r.Order
		return plan.Coalesce(k.join(s, r.Node.Aggregate(nil, list))[0], plan.Cast("{}", t))
	}
	// The check follows the join, so it fails only for the rows that need the value.
	return k.likeColumn(value, k.guarded(plan.Call("single_element", k.join(s, r.Node.Aggregate(nil, list))[0])))
}

func (k *block) exists(at node, rows *algebra.Node) plan.Expr {
	return k.join(at, k.existence(rows))[0].IsNotNull()
}

// join returns the columns of a subquery with at most one row. They are null if it has none.
func (k *block) join(at node, right *algebra.Node) (columns []plan.Expr) {
	for _, c := range right.Columns() {
		k.deferred[c], columns = &deferred{at: at, right: right}, append(columns, plan.Col(c))
	}
	return columns
}

// rowComparison binds a comparison of a row constructor with the only row of a subquery.
func (k *block) rowComparison(o *parser.Operation) (e plan.Expr, ok bool) {
	if len(o.Args) != 2 || o.Quantifier != "" {
		return e, false
	}
	row, _ := o.Args[0].(*parser.Operation)
	s, _ := o.Args[1].(*parser.Subquery)
	if row == nil || row.Op != "row" || len(row.Args) < 2 || s == nil || s.Kind != parser.ScalarSubquery {
		return e, false
	}
	r := k.guardedQuery(s)
	if len(r.Outputs) != len(row.Args) {
		k.fail(s, sqlstate.SyntaxError, "the subquery has %d columns, but is compared with %d",
			len(r.Outputs), len(row.Args))
	}
	var lists []plan.Agg
	for _, c := range r.Columns() {
		lists = append(lists, plan.Agg{Func: plan.ArrayAgg, Column: c, Name: k.New("values", types.ListOf(k.Type(c)))})
	}
	values := &parser.Operation{Span: s.Span, Op: "row"}
	for _, list := range k.join(s, r.Node.Aggregate(nil, lists...)) {
		values.Args = append(values.Args, &bound{s.Span, k.guarded(plan.Call("single_element", list))})
	}
	return k.expr(&parser.Operation{Span: o.Span, Op: o.Op, Args: []parser.Expr{row, values}}), true
}
