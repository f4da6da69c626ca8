package binder

import (
	"math"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/parser"
)

// finish adjusts a lowered node in which SQL differs from job files.
func (b *Binder) finish(tree parser.Expr, e plan.Expr) plan.Expr {
	e = b.scalar(tree, e)
	b.checkNestedZones(tree, e)
	return b.zoned(e)
}

// scalar adjusts the scalar operations that depend on the clock, or on types that the kernel does
// not distinguish. It refuses those that only job files have.
func (b *Binder) scalar(at node, e plan.Expr) plan.Expr {
	e.Args = b.relativeTimes(at, e)
	switch op, a := e.Operation(), e.Args; {
	case op == "age" && len(a) == 1:
		e.Args = []plan.Expr{b.cast(at, b.now(), types.Date), a[0]}
	case op == "to_hex" && len(a) == 1 && types.IsInteger(b.typeOrNull(a[0])) && b.isNarrow(a[0]):
		e.Args = []plan.Expr{plan.Call("&", a[0], int64(math.MaxUint32))}
	case op == "nullif" && len(a) == 2 && !isUntyped(a[0]) && types.HasZone(b.typeOrNull(a[1])) &&
		!types.HasZone(b.typeOrNull(a[0])): // the result stays a local time
		return plan.If(b.zoned(a[0].Eq(a[1])), nil, a[0])
	case op == "array" && slices.ContainsFunc(a, func(x plan.Expr) bool { return b.typeOrNull(x).ID() == arrow.LIST }):
		b.unsupported(at, "a multidimensional array")
	case op != plan.OpAdd && op != plan.OpSub, a[0].Op == op: // typing each prefix of a long sum is quadratic
	case types.IsInteger(b.typeOrNull(a[1])) && b.typeOrNull(a[0]).ID() == arrow.TIMESTAMP:
		b.fail(at, sqlstate.UndefinedFunction, "a timestamp takes an interval, not an integer: write n * interval '1 day'")
	}
	return e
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
