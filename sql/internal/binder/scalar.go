package binder

import (
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/parser"
)

// finish applies to a lowered node what only a query has: the clock, the session time zone and the
// default collation. It refuses the extensions of job files whose mistaken use would go unnoticed in SQL.
func (b *Binder) finish(tree parser.Expr, e plan.Expr) plan.Expr {
	e.Args = b.relativeTimes(tree, e)
	isList := func(x plan.Expr) bool { return b.typeOrNull(x).ID() == arrow.LIST }
	isSum := e.Op == plan.OpAdd || e.Op == plan.OpSub
	switch a := e.Args; {
	case e.Op == plan.OpIf && b.isDefaultCollation(a[2]) && a[2].Args[0].Op == plan.OpIf:
		// The later branches of a CASE have no type of their own, because their literals adapt to this one.
		e.Args = []plan.Expr{a[0], a[1], a[2].Args[0]}
	case e.Op == plan.OpCast && b.IsRow(a[0]) && types.IsText(b.typeOrNull(e)):
		e.Args = []plan.Expr{b.withoutFieldNames(a[0])}
	case e.Func == "age" && len(a) == 1:
		e.Args = []plan.Expr{b.cast(tree, b.now(), types.Date), a[0]}
	case e.Func == "array" && slices.ContainsFunc(a, isList):
		b.unsupported(tree, "a multidimensional array")
	case isSum && types.IsInteger(b.typeOrNull(a[1])) && b.typeOrNull(a[0]).ID() == arrow.TIMESTAMP:
		b.fail(tree, sqlstate.UndefinedFunction, "a timestamp takes an interval, not an integer: write n * interval '1 day'")
	}
	return b.withDefaultCollation(b.inZone(tree, b.inDefaultOrder(tree, e)))
}

var relativeDays = map[string]int{"now": 0, "yesterday": -1, "today": 0, "tomorrow": 1}

// relativeTimes returns the operands of a cast or comparison, with values in place of literals such
// as 'today'.
func (b *Binder) relativeTimes(at node, e plan.Expr) []plan.Expr {
	if !slices.Contains([]plan.ExprOp{plan.OpCast, plan.OpEq, plan.OpNe, plan.OpLt, plan.OpLe, plan.OpGt, plan.OpGe,
		"between"}, e.Operation()) {
		return e.Args
	}
	return mapped(e.Args, func(a plan.Expr) plan.Expr {
		word := strings.ToLower(a.Lit.Str)
		days, ok := relativeDays[word]
		if !ok {
			return a
		}
		t := types.Named(e.Type)
		if e.Op != plan.OpCast {
			t = b.typeOrNull(e.Args[0])
		}
		switch {
		case t == nil, t.ID() != arrow.DATE32 && t.ID() != arrow.TIMESTAMP && (t.ID() != arrow.TIME64 || word != "now"):
			return a
		case b.env.Now.IsZero(): // Postgres would keep the time at which the view was created
			b.fail(at, sqlstate.Unsupported, "a materialized view cannot have the literal '%s': use now() or a date", word)
		case word == "now":
			return b.cast(at, b.now(), t)
		}
		return b.cast(at, b.cast(at, b.now(), types.Date).Add(days), t)
	})
}
