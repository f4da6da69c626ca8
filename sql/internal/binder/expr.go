package binder

import (
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/internal/algebra"
	"github.com/sabot-stream/sabot/sql/parser"
)

// bound is a part of a syntax tree that has been bound already.
type bound struct {
	parser.Span
	expr plan.Expr
}

// expr binds and type-checks an expression of the current clause.
func (k *block) expr(tree parser.Expr) plan.Expr {
	var parts []bound // operands come before their operators
	l := parser.Lowering{
		Source: k.source,
		Intercept: func(tree parser.Expr) (plan.Expr, bool, error) {
			e, ok := k.replaced[tree] // the lowering repeats some operands
			if !ok {
				k.noteBranches(tree)
				if e, ok = k.replace(tree); ok {
					k.replaced[tree] = e
				}
			}
			return e, ok, nil
		},
		Finish: func(tree parser.Expr, e plan.Expr) plan.Expr {
			e = k.guarded(k.finish(tree, k.inferOperands(tree, e)))
			parts = append(parts, bound{*tree.Pos(), e})
			return e
		},
	}
	e, err := l.Lower(tree)
	k.check(tree, parser.SyntaxError, err)
	if _, err := k.TypeOf(e); err != nil {
		for _, part := range parts { // blame the innermost part
			k.typeOf(&part, part.expr)
		}
		k.typeOf(tree, e)
	}
	k.checkConstants(tree, e, false)
	return e
}

func (k *block) exprs(trees []parser.Expr) (all []plan.Expr) {
	for _, tree := range trees {
		all = append(all, k.expr(tree))
	}
	return all
}

// in binds an expression of a clause.
func (k *block) in(c clause, tree parser.Expr) plan.Expr {
	defer k.enter(c)()
	return k.expr(tree)
}

// condition binds an expression that must be a bool.
func (k *block) condition(c clause, tree parser.Expr) plan.Expr {
	e := k.in(c, tree)
	if t := k.MustTypeOf(e); t.ID() != arrow.BOOL && !isUntyped(e) && t.ID() != arrow.NULL {
		k.fail(tree, parser.DatatypeMismatch, "the condition of %s must be a bool, not %s", c.name, types.Name(t))
	}
	return k.cast(tree, e, types.Boolean)
}

// replace binds the nodes that have no meaning outside a query.
func (k *block) replace(tree parser.Expr) (e plan.Expr, ok bool) {
	if e, ok := k.system(tree); ok {
		return e, true
	}
	switch n := tree.(type) {
	case *bound:
		return n.expr, true
	case *parser.Name:
		e, _ = k.resolve(k.scope, n)
		for _, c := range e.Columns() {
			k.mention(c, n)
		}
		return e, true
	case *parser.Parameter:
		if n.Number < 1 || n.Number > len(k.env.Parameters) {
			k.fail(n, parser.UndefinedParameter, "there is no parameter $%d", n.Number)
		}
		return k.zoned(k.env.Parameters[n.Number-1]), true
	case *parser.Star:
		if name, ok := n.Of.(*parser.Name); ok {
			return k.expr(name), true
		}
		k.fail(n, parser.SyntaxError, "* can only be an item of the select list")
	case *parser.Subquery:
		return k.subquery(n), true
	case *parser.Operation:
		return k.rowComparison(n)
	case *parser.Call:
		return k.call(n)
	}
	return e, false
}

// call binds a function call unless it is a scalar function of package kernel.
func (k *block) call(c *parser.Call) (e plan.Expr, ok bool) {
	_, isAggregate := aggregates[c.Name]
	switch {
	case c.Over != nil:
		return k.windowCall(c), true
	case isAggregate:
		return k.aggregateCall(c), true
	case windowFunctions[c.Name] != "":
		k.fail(c, parser.WindowingError, "the window function %s needs an OVER clause", c.Name)
	case c.Star || c.Distinct || c.OrderBy != nil || c.WithinGroup != nil || c.Filter != nil:
		k.unknownAggregate(c)
	case c.Name == "grouping":
		return k.groupingCall(c), true
	case setFunctions[c.Name] != "":
		return k.setCall(c), true
	case len(c.Args) == 0 && (c.Name == "now" || c.Name == "transaction_timestamp" || c.Name == "statement_timestamp"):
		return k.now(), true
	}
	return k.flinkCall(c)
}

// finish adjusts a lowered node in which SQL differs from job files.
func (k *block) finish(tree parser.Expr, e plan.Expr) plan.Expr {
	if c, ok := tree.(*parser.Cast); ok && e.Op == plan.OpCast && e.Type != plan.AnyDecimal {
		if t, err := TypeOf(c.Type); err == nil {
			e.Type = types.CastName(t)
		}
	}
	return k.zoned(e)
}

// TypeOf returns the column type for a type of SQL, in which a plain timestamp has no time zone.
func TypeOf(name *parser.TypeName) (arrow.DataType, error) {
	t, err := name.Type()
	if err != nil {
		return nil, err
	}
	return types.MapLeaves(t, func(leaf arrow.DataType) arrow.DataType {
		if leaf == arrow.DataType(types.Timestamp) {
			return types.LocalTimestamp
		}
		return leaf
	}), nil
}

func (b *Binder) now() plan.Expr {
	if b.env.Now.IsZero() {
		return plan.Col(algebra.Now)
	}
	return plan.Cast(plan.Lit(b.env.Now), types.TimestampTZ)
}

// niladic binds the functions that SQL writes without parentheses.
func (b *Binder) niladic(n *parser.Name) (e plan.Expr, ok bool) {
	t := map[string]arrow.DataType{
		"current_timestamp": types.TimestampTZ,
		"current_date":      types.Date,
		"localtimestamp":    types.LocalTimestamp,
		"localtime":         types.Time,
	}[strings.ToLower(n.Parts[0].Name)]
	if t == nil || len(n.Parts) > 1 || n.Parts[0].Quoted {
		return b.sessionValue(n)
	}
	return b.cast(n, b.now(), t), true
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
		case "subscript", "slice":
			return k.nameOf(n.Args[0])
		case "array", "row", "extract", "timezone", "make_interval":
			return n.Op, true
		}
	}
	return "?column?", false
}

var typeLabels = map[string]string{
	"smallint": "int2", "int": "int4", "integer": "int4", "bigint": "int8", "real": "float4", "float": "float8",
	"double precision": "float8", "decimal": "numeric", "dec": "numeric", "boolean": "bool",
	"character varying": "varchar", "time without time zone": "time",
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
