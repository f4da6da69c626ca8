package binder

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// A function in SQL is inlined. A body without FROM becomes an expression over the arguments, and any
// other becomes a correlated subquery.

// invoke returns the value of a call. The rows of a set are a list.
func (k *block) invoke(v invocation) plan.Expr {
	isQuery := k.needsQuery(v.Function, new([]*Function))
	at := *v.at.Pos()
	inBranch := slices.ContainsFunc(k.branches, func(b branch) bool { return b.Start <= at.Start && at.End <= b.End })
	for _, known := range k.invoked {
		isEqual := known.is(v.Function) && slices.EqualFunc(known.args, v.args, algebra.Equal)
		if isEqual && (!known.inBranch || k.clause.name == "GROUP BY") {
			return known.result
		}
	}
	if isQuery && inBranch {
		outer := k.guards
		defer func() { k.guards = outer }()
		k.guards = append(slices.Clip(outer), &guard{block: k, subquery: &parser.Subquery{Span: at}, source: k.source})
	}
	var result plan.Expr
	k.inBody(v, isQuery, func(body *block, v *invocation) {
		if e := v.plainBody(k.Binder); e != nil {
			result = body.asResult(e, body.expr(e), v)
		} else if v.External != nil {
			result = body.as(body.callExternal(v), v.Returns)
		} else {
			result = body.valueOfRows(v)
		}
		result = body.withDefaultCollation(body.inCollationOfCall(v.at, v, result))
		if v.Strict && len(v.args) > 0 {
			result = k.sameType(result, plan.If(allPresent(v.args), result, nil))
		}
		// A body may read a parameter in several branches, each of which would make its own call. After this
		// test, which is always true, they share one answer.
		// The test also checks the domain of a parameter that PL/pgSQL does not read.
		for i, arg := range v.args {
			if (v.External == nil && arg.CallsExternal()) || (v.IsPLpgSQL && body.hasDomain(v.Parameters[i].Type)) {
				result = k.sameType(result, plan.If(arg.IsNull().IsNotNull(), result, nil))
			}
		}
	})
	if isQuery {
		k.invoked = append(k.invoked, invoked{v, result, inBranch})
	}
	return result
}

func allPresent(args []plan.Expr) plan.Expr {
	all := args[0].IsNotNull()
	for _, arg := range args[1:] {
		all = all.And(arg.IsNotNull())
	}
	return all
}

// inBody calls bind with a block in which only the parameters are visible, and with the arguments in their
// declared types. With asColumns, arguments are columns or constants, as a subquery needs them.
func (k *block) inBody(v invocation, asColumns bool, bind func(*block, *invocation)) {
	if slices.ContainsFunc(k.inlining, v.is) {
		k.fail(v.at, sqlstate.Unsupported, "the function %q calls itself: use WITH RECURSIVE, or Python", v.Name.Name)
	}
	body := k.newBlock(v.at, algebra.Unit(), &scope{function: &v})
	body.clause.name = "a function"
	source, inlining, height := k.source, k.inlining, k.viewHeight
	defer func() { k.source, k.inlining, k.viewHeight = source, inlining, height }()
	if k.viewHeight += parser.Height(v.CreateFunction); k.viewHeight > maxViewHeight {
		k.fail(v.at, sqlstate.TooComplex, "the functions nest too deeply")
	}
	if v.Origin.ID != "" {
		defer k.blame(v.Origin, v.at, source)
	}
	defer k.inCatalogOf(v.Function)()
	k.source, k.inlining = v.Source, append(slices.Clip(inlining), v.Function)
	if v.Query != nil {
		k.noteBareNames(v.Query)
	}
	v.args = slices.Clone(v.args)
	v.collation = k.collationOfCall(v.args)
	for i, p := range v.Parameters {
		if v.args[i].Op == "" {
			v.args[i] = body.expr(p.Default)
		}
		v.args[i] = body.inCollationOfCall(v.at, &v, body.asInCall(&v, v.args[i], p.Type))
		arg := v.args[i]
		isConstant := len(arg.Columns()) == 0 && !arg.CallsExternal()
		if asColumns && arg.Op != plan.OpCol && !isConstant {
			v.args[i] = body.later(v.at, "argument", k.whereNeeded(arg))
		}
	}
	bind(body, &v)
	// The caller adds the subqueries of the body, and reports their errors in its own text.
	for column, d := range body.deferred {
		d.at = v.at
		k.deferred[column] = d
	}
}

// asResult converts the value of a plain body. It refuses one that Postgres would not convert in an assignment.
func (k *block) asResult(at node, e plan.Expr, v *invocation) plan.Expr {
	if v.IsPLpgSQL {
		return k.returned(at, e, v, v.Returns)
	}
	from, to := k.MustTypeOf(e), k.declaredType(v.Returns)
	if to != nil && !isUntyped(e) && types.IsText(from) && !types.IsText(to) {
		k.fail(at, sqlstate.InvalidFunction, "the function must return %s, not text: cast the value", types.SQLName(to))
	}
	return k.asInCall(v, e, v.Returns)
}

// plainBody returns x if the body is SELECT x with exactly one row, and otherwise nil.
func (f *Function) plainBody(b *Binder) parser.Expr {
	q := f.Query
	if q == nil || f.ReturnsSet || q.With != nil || q.Limit != nil || q.Offset != nil {
		return nil
	}
	s, ok := q.Body.(*parser.Select)
	if !ok || len(s.Items) != 1 || !reflect.DeepEqual(s, &parser.Select{Span: s.Span, Items: s.Items}) {
		return nil
	}
	changesRows := func(f *Function) bool { return f.ReturnsSet || f.Aggregate != nil }
	if contains(s, func(n parser.Statement) bool {
		c, ok := n.(*parser.Call)
		if !ok {
			return false
		}
		_, isAggregate := aggfunc.Lookup(c.Name)
		return isAggregate || b.returnsSet(c.Name) || slices.ContainsFunc(b.overloadsOf(c.Name, c.Written), changesRows)
	}) {
		return nil
	}
	return s.Items[0].Expr
}

func contains(tree parser.Statement, matches func(parser.Statement) bool) (found bool) {
	_ = parser.Walk(tree, func(n parser.Statement, _ int) error { // the visitor never fails
		found = found || matches(n)
		return nil
	})
	return found
}

// needsQuery reports whether inlining f may add a subquery.
func (b *Binder) needsQuery(f *Function, seen *[]*Function) bool {
	if f.Query == nil || slices.ContainsFunc(*seen, f.is) {
		return false
	}
	*seen = append(*seen, f)
	defer b.inCatalogOf(f)()
	e := f.plainBody(b)
	return e == nil || contains(e, func(n parser.Statement) bool {
		if c, ok := n.(*parser.Call); ok {
			return slices.ContainsFunc(b.overloadsOf(c.Name, c.Written), func(g *Function) bool {
				return b.needsQuery(g, seen)
			})
		}
		_, isSubquery := n.(*parser.Subquery)
		return isSubquery
	})
}

// bodyRows binds the query of a function, with its declared columns. Unless the function returns a set, only
// the first row counts.
func (k *block) bodyRows(v *invocation) Relation {
	r := k.query(v.Query, k.scope)
	if !v.ReturnsSet && !r.Node.AtMostOneRow() {
		r = k.limited(&parser.Query{}, r, Page{Limit: 1})
	}
	columns := v.Columns
	t := k.declaredType(v.Returns)
	if t == nil && v.Returns != nil && isPolymorphic(v.Returns) && len(r.Outputs) == 1 {
		t = k.elementTypeIn(v, v.Returns)
	}
	if columns == nil && t != nil && (t.ID() != arrow.STRUCT || len(r.Outputs) == 1) {
		columns = []parser.FunctionParameter{{Type: v.Returns}}
	}
	if columns != nil && len(columns) != len(r.Outputs) {
		k.fail(v.Query, sqlstate.InvalidFunction, "the query has %d columns, but the function returns %d",
			len(r.Outputs), len(columns))
	}
	r.Outputs = slices.Clone(r.Outputs)
	var converted []plan.Expr
	for i, c := range columns {
		name := cmp.Or(c.Name, v.Name.Name)
		value := plan.Col(r.Outputs[i].Column)
		if v.IsPLpgSQL && !r.Outputs[i].Untyped {
			value = k.returned(v.Query, value, v, c.Type)
		} else {
			value = k.asInCall(v, value, c.Type)
		}
		switch {
		case len(columns) == 1 && (v.collation != "" || v.Catalog != nil):
			value = k.inCollationOfCall(v.at, v, value)
		case v.Catalog != nil: // The fields of a row get the default collation, not that of the call.
			value = k.inCollationOfCall(v.at, &invocation{Function: v.Function}, value)
		}
		converted = append(converted, k.define(name, value))
		r.Outputs[i] = Output{Name: name, Column: converted[i].Name}
	}
	r.Node = r.Node.Extend(converted...)
	return r
}

// valueOfRows returns the first row of a body, or the list of all rows of a set. Several columns form a struct.
func (k *block) valueOfRows(v *invocation) plan.Expr {
	r := k.bodyRows(v)
	value := wholeRow(&table{columns: r.Outputs, scalar: len(r.Outputs) == 1})
	if len(r.Outputs) > 1 {
		value = k.as(value, v.Returns)
	}
	value = k.define(v.Name.Name, value)
	if !v.ReturnsSet {
		return k.join(v.Query, r.Node.Project(value))[0]
	}
	list := plan.Agg{Func: plan.ArrayAgg, Column: value.Name, OrderBy: r.Order}
	list.Name = k.New("values", types.ListOf(k.Type(value.Name)))
	return k.join(v.Query, r.Node.Extend(value).Aggregate(nil, list))[0]
}

// userTable binds a user-defined set-returning function in FROM as a lateral subquery.
func (b *Binder) userTable(f *parser.TableFunction, lateral *scope) (_ source, ok bool) {
	mayReturnSet := func(f *Function) bool { return f.ReturnsSet || f.Problem != nil }
	if !slices.ContainsFunc(b.overloadsOf(f.Name, f.Written), mayReturnSet) {
		return source{}, false
	}
	k := b.newBlock(f, algebra.Unit(), &scope{outer: lateral})
	k.clause.name = "FROM"
	v := k.resolveCall(&parser.Call{Span: f.Span, Name: f.Name, Written: f.Written, Args: f.Args, Named: f.Named})
	if v == nil || !v.ReturnsSet {
		return source{}, false
	}
	if f.Row != nil {
		b.unsupported(f, "a list of column definitions for a function in SQL")
	}
	var r Relation
	k.inBody(*v, true, func(body *block, v *invocation) {
		r = body.bodyRows(v)
		if v.Strict && len(v.args) > 0 {
			r.Node = r.Node.Filter(allPresent(v.args))
		}
	})
	scalar := len(r.Outputs) == 1 && !f.Ordinality
	if len(r.Outputs) == 1 && v.Columns == nil {
		r.Outputs[0].Name = cmp.Or(f.Alias.Name.Normalized(), f.Name)
	}
	if f.Ordinality {
		var number plan.Expr
		r.Node, number, _ = b.numbered(&parser.Query{}, r)
		r.Outputs = append(r.Outputs, Output{Name: "ordinality", Column: number.Column})
	}
	if len(k.deferred) > 0 { // the arguments must be computed first
		k.apply(f, plan.InnerJoin, r.Node)
		r.Node = k.node
	}
	return source{r.Node, b.aliased(table{name: f.Name, columns: r.Outputs, scalar: scalar}, f.Alias), r.Order, true}, true
}

// CheckFunction reports the mistakes in the body of a function that do not depend on its arguments.
func (b *Binder) CheckFunction(f *Function) (err error) {
	defer parser.Catch(&err)
	v := invocation{Function: f, at: f}
	for _, p := range f.Parameters {
		t := b.declaredType(p.Type)
		if t == nil { // only a call tells the type
			return nil
		}
		v.args = append(v.args, plan.Cast(nil, t))
	}
	k := b.newBlock(f, algebra.Unit(), &scope{})
	k.clause.aggregates = true
	if f.Aggregate != nil {
		k.userAggregate(&parser.Call{Span: f.Span, Name: f.Name.Name}, v)
	} else {
		k.invoke(v)
	}
	return nil
}

// withValues replaces all columns of e. If one has no value, it reports an unsupported feature.
func (b *Binder) withValues(at node, feature string, e plan.Expr, values map[string]plan.Expr) plan.Expr {
	return algebra.Rewrite(e, func(e plan.Expr) (plan.Expr, bool) {
		value, ok := values[e.Column]
		if e.Op == plan.OpCol && !ok {
			b.unsupported(at, feature)
		}
		return value, ok
	})
}
