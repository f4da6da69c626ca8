package binder

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

func (k *block) selectList(c clause, list []parser.SelectItem) []item {
	defer k.enter(c)()
	items := []item{}
	for _, it := range list {
		if star, ok := it.Expr.(*parser.Star); ok {
			items = append(items, k.expand(star)...)
			continue
		}
		e, name := k.expr(it.Expr), it.Alias.Normalized()
		if name == "" {
			name, _ = k.nameOf(it.Expr)
		}
		items = append(items, item{name, e, it.Expr})
	}
	return items
}

// expand returns the items for *, table.* or (struct).*.
func (k *block) expand(star *parser.Star) (items []item) {
	columns := k.scope.columns
	if star.Of == nil && k.input.Table == algebra.Unit().Table {
		k.fail(star, sqlstate.SyntaxError, "SELECT * needs a FROM clause")
	}
	if star.Of != nil {
		t := k.tableNamed(star.Of)
		if t == nil {
			return k.expandStruct(star)
		}
		columns = t.columns
	}
	k.Spend(2 * len(columns))
	k.HasStar = true
	for _, c := range columns {
		k.mention(c.Column, star)
		items = append(items, item{c.Name, plan.Col(c.Column), star})
	}
	return items
}

// withoutSchema shortens the name in schema.table.*, unless it may denote a nested column.
func (k *block) withoutSchema(name *parser.Name) *parser.Name {
	if len(name.Parts) != 2 || k.tableNamed(name) == nil {
		return name
	}
	for s := k.scope; s != nil; s = s.outer {
		for _, part := range name.Parts {
			if Find(s.columns, outputName, part) != nil {
				return name
			}
		}
		if s.table(name.Parts[0]) != nil {
			return name
		}
	}
	return &parser.Name{Span: name.Span, Parts: name.Parts[1:]}
}

func (k *block) tableNamed(tree parser.Expr) *table {
	name, ok := tree.(*parser.Name)
	for s := k.scope; ok && len(name.Parts) <= 2 && s != nil; s = s.outer {
		if t := s.table(name.Parts[len(name.Parts)-1]); t != nil {
			return t
		}
	}
	return nil
}

func (k *block) expandStruct(star *parser.Star) (items []item) {
	e := k.expr(star.Of)
	t, ok := k.MustTypeOf(e).(*arrow.StructType)
	if !ok {
		k.fail(star, sqlstate.WrongObjectType, ".* needs a table or a struct")
	}
	k.Spend(2 * t.NumFields())
	for _, f := range t.Fields() {
		items = append(items, item{f.Name, e.Field(f.Name), star})
	}
	return items
}

// outputs computes the select list. The caller sets the node.
func (k *block) outputs(items []item) (r Relation) {
	for _, it := range items {
		untyped := isUntyped(it.expr) || k.MustTypeOf(it.expr).ID() == arrow.NULL
		r.Outputs = append(r.Outputs, Output{it.name, k.column(it.at, it.name, it.expr), untyped, it.expr.Lit.Kind == "string"})
		k.lowerBounds[r.Outputs[len(r.Outputs)-1].Column] = k.boundOf(it.expr)
		if k.IsRow(it.expr) {
			k.noteRow(plan.Col(r.Outputs[len(r.Outputs)-1].Column))
		}
	}
	return r
}

// distinctOn binds DISTINCT ON, and checks either kind of DISTINCT against ORDER BY.
func (k *block) distinctOn(s *parser.Select, items []item, order []sortKey) (on []item) {
	for _, tree := range s.DistinctOn {
		c := clause{name: "DISTINCT ON", aggregates: true, windows: true}
		on = append(on, item{"key", k.outputOrExpr(c, tree, items), tree})
	}
	compared := on
	if s.Distinct {
		compared = items
	}
	for _, it := range compared {
		k.checkComparable(it.at, it.expr)
	}
	unsorted := slices.Clone(on)
	for _, key := range order {
		isKey := func(it item) bool { return algebra.Equal(it.expr, key.expr) }
		if s.Distinct && !slices.ContainsFunc(items, isKey) {
			k.fail(key.at, sqlstate.InvalidColumnRef,
				"with SELECT DISTINCT, the keys of ORDER BY must be in the select list")
		}
		if unsorted = slices.DeleteFunc(unsorted, isKey); len(unsorted) > 0 && !slices.ContainsFunc(on, isKey) {
			k.fail(key.at, sqlstate.InvalidColumnRef, "ORDER BY must begin with the expressions of DISTINCT ON")
		}
	}
	return on
}

// distinct removes duplicates if the query asks for it, and drops the columns that are not in the result.
func (k *block) distinct(s *parser.Select, r Relation, on []item) *algebra.Node {
	columns := r.Columns()
	for _, o := range r.Order {
		columns = append(columns, o.Column)
	}
	if s.Distinct { // the outputs determine its sort keys
		return k.node.Aggregate(unique(columns))
	}
	if on != nil {
		k.keepFirst(on, r.Order)
	}
	return k.node.Project(algebra.Refs(unique(columns))...)
}

// keepFirst applies DISTINCT ON.
func (k *block) keepFirst(on []item, order []plan.Order) {
	top := &algebra.Node{Op: algebra.TopOp, Keys: unique(k.outputs(on).Columns()), Limit: 1}
	top.Order = slices.DeleteFunc(slices.Clone(order), func(o plan.Order) bool {
		return slices.Contains(top.Keys, o.Column)
	})
	top.Inputs, k.node = []*algebra.Node{k.node}, top
}

// expandsSetsLast reports whether DISTINCT ON precedes the set-returning functions of the select list.
// Postgres postpones these until it has sorted the rows, unless a key needs one of their results.
func (k *block) expandsSetsLast(on []item, order []sortKey) bool {
	if on == nil || order == nil || k.sets == nil {
		return false
	}
	var read []string
	for _, key := range on {
		read = append(read, key.expr.Columns()...)
	}
	for _, key := range order {
		read = append(read, key.expr.Columns()...)
	}
	return !slices.ContainsFunc(k.sets, func(s setCall) bool { return slices.Contains(read, s.list.Name) })
}

// nameOf returns the name that Postgres gives a result column, and whether an enclosing cast keeps it.
func (k *block) nameOf(tree parser.Expr) (name string, strong bool) {
	switch n := tree.(type) {
	case *parser.Name:
		_, name = k.resolve(k.scope, n)
		return name, true
	case *parser.Field:
		return parser.Ident{Identifier: n.Name}.Normalized(), true
	case *parser.Call:
		if n.Name == "trim" {
			return "btrim", true
		}
		return n.Name, true
	case *parser.Cast:
		if name, strong = k.nameOf(n.Of); !strong {
			name = typeLabel(n.Type)
		}
		return name, strong
	case *parser.Case:
		if name, strong = k.nameOf(n.Else); !strong {
			name = "case"
		}
		return name, strong
	case *parser.Subquery:
		if name = k.subqueryNames[n]; name != "" {
			return name, true
		}
	case *parser.Operation:
		switch n.Op {
		case "subscript", "slice", "collate":
			return k.nameOf(n.Args[0])
		case "array", "row", "extract", "timezone", "make_interval", "overlaps", "is_normalized":
			return n.Op, true
		}
	}
	return "?column?", false
}

var typeLabels = map[string]string{
	"smallint": "int2", "int": "int4", "integer": "int4", "bigint": "int8", "real": "float4", "float": "float8",
	"double precision": "float8", "decimal": "numeric", "dec": "numeric", "boolean": "bool",
	parser.QuotedChar: "char",
	"char":            "bpchar", "character": "bpchar", "character varying": "varchar",
	"time without time zone":      "time",
	"timestamp without time zone": "timestamp", "timestamp with time zone": "timestamptz",
}

func typeLabel(t *parser.TypeName) string {
	for t.Name == "array" {
		t = t.Children[0]
	}
	if label := typeLabels[t.Name]; label != "" {
		return label
	}
	return t.Name
}
