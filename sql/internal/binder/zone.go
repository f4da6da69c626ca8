package binder

import (
	"cmp"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

// The kernel computes in UTC unless a function is given a zone. This file passes the session time
// zone wherever Postgres uses it. Operators may also forget whether a timestamp is an instant, so
// every function that depends on that gets its argument through a cast to the type that the binder
// knows.

// Zone returns the session time zone.
func (b *Binder) Zone() *calendar.Zone {
	if b.env.Zone == "" {
		return calendar.UTC
	}
	zone, _ := calendar.SQLZone(b.env.Zone) // the session has checked it
	return zone
}

// typeOrNull returns the null type for an invalid expression, which its caller reports later.
func (b *Binder) typeOrNull(e plan.Expr) arrow.DataType {
	if t, err := b.TypeOf(e); err == nil {
		return t
	}
	return arrow.Null
}

// local converts an instant to the local time of the session, and returns other values unchanged.
func (b *Binder) local(e plan.Expr) plan.Expr {
	if !types.HasZone(b.typeOrNull(e)) {
		return e
	}
	return plan.Call("timezone", b.env.Zone, e)
}

// instant converts a date, a local time or a string literal to an instant, and returns other values
// unchanged.
func (b *Binder) instant(e plan.Expr) plan.Expr {
	switch t := b.typeOrNull(e); {
	case e.Lit.Kind == "string":
		return plan.Call("to_timestamptz", e, cmp.Or(b.literalZone, b.env.Zone))
	case e.Op == plan.OpIf && t.ID() == arrow.STRING: // the later branches of a CASE
		return plan.If(e.Args[0], b.instant(e.Args[1]), b.instant(e.Args[2]))
	case t.ID() == arrow.DATE32, t.ID() == arrow.TIMESTAMP && !types.HasZone(t):
		return plan.Call("timezone", b.env.Zone, plan.Cast(e, types.Timestamp))
	}
	return e
}

// spelled converts a value with instants by to_text or to_jsonb, and returns other values
// unchanged.
func (b *Binder) spelled(function string, e plan.Expr) plan.Expr {
	if b.env.Zone != "" && types.Contains(b.typeOrNull(e), showsZone) {
		return plan.Call(function, e, b.env.Zone)
	}
	return e
}

// showsZone reports whether the text of a value depends on the session time zone.
func showsZone(t arrow.DataType) bool { return types.HasZone(t) || types.Is(t, types.TSTZRange) }

func mapped(exprs []plan.Expr, f func(plan.Expr) plan.Expr) (out []plan.Expr) {
	for _, e := range exprs {
		out = append(out, f(e))
	}
	return out
}

// zoned adjusts the outermost operation of e.
func (b *Binder) zoned(e plan.Expr) plan.Expr {
	switch e.Op {
	case plan.OpCast:
		return b.zonedCast(e)
	case plan.OpAdd, plan.OpSub:
		return b.zonedSum(e)
	}
	switch name := strings.Replace(e.Func, "jsonb", "json", 1); name {
	case "concat", "concat_ws", "||", "format", "quote_literal", "quote_nullable":
		nested := func(a plan.Expr) bool { return types.IsNested(b.typeOrNull(a)) }
		if name != "||" || !slices.ContainsFunc(e.Args, nested) {
			e.Args = mapped(e.Args, func(a plan.Expr) plan.Expr { return b.spelled("to_text", a) })
		}
	case "to_json", "row_to_json", "array_to_json", "json_build_object", "json_build_array":
		e.Args = mapped(e.Args, func(a plan.Expr) plan.Expr { return b.spelled("to_jsonb", a) })
	}
	if b.env.Zone == "" {
		return e
	}
	return b.zonedCall(b.zonedOperands(e))
}

// checkNestedZones refuses an operation that converts between local times and instants inside an
// array or struct, because the kernel does that only in UTC.
func (b *Binder) checkNestedZones(at node, e plan.Expr) {
	if b.env.Zone == "" || b.Zone() == calendar.UTC {
		return
	}
	b.checkRangeZones(at, e)
	var operands []arrow.DataType
	args, nested := e.Args, false
	switch e.Operation() {
	case plan.OpCast:
		to := types.Named(e.Type)
		if to == nil || !types.IsNested(to) {
			return
		}
		operands = append(operands, to)
	case "any", "all":
		args, nested = args[1:], true
	case plan.OpEq, plan.OpNe, plan.OpLt, plan.OpLe, plan.OpGt, plan.OpGe, plan.OpCoalesce, plan.OpIf, "in", "between",
		"nullif", "greatest", "least", "is distinct from", "array", "||", "@>", "<@", "&&", "array_position",
		"array_contains", "contains", "array_append", "array_prepend", "array_cat", "array_remove", "array_replace",
		"array_positions":
	default:
		return
	}
	for _, a := range args {
		operands = append(operands, b.typeOrNull(a))
	}
	var instant, local bool
	for _, t := range operands {
		nested = nested || types.IsNested(t)
		if types.Contains(t, types.HasZone) {
			instant = true
		} else if types.Contains(t, func(leaf arrow.DataType) bool {
			return types.IsText(leaf) || slices.Contains([]arrow.Type{arrow.DATE32, arrow.TIME64, arrow.TIMESTAMP}, leaf.ID())
		}) {
			local = true
		}
	}
	if nested && instant && local {
		b.fail(at, sqlstate.Unsupported, "an array or struct converts to or from timestamptz only in the time zone UTC: "+
			"cast each element, as in array['2020-01-01 12:00'::timestamptz]")
	}
}

// checkRangeZones refuses an operation that parses a tstzrange, or compares one with a local time, because
// the kernel does that only in UTC.
func (b *Binder) checkRangeZones(at node, e plan.Expr) {
	hasRange := func(e plan.Expr) bool {
		return types.Contains(b.typeOrNull(e), func(t arrow.DataType) bool { return types.Is(t, types.TSTZRange) })
	}
	isLocal := func(a plan.Expr) bool {
		t := b.typeOrNull(a)
		parsed := types.IsText(t) && (e.Op == plan.OpCast || strings.ContainsAny(a.Lit.Str, "[("))
		return parsed || t.ID() == arrow.DATE32 || (t.ID() == arrow.TIMESTAMP && !types.HasZone(t))
	}
	if e.Func != "tstzrange" && slices.ContainsFunc(e.Args, isLocal) && (hasRange(e) || slices.ContainsFunc(e.Args, hasRange)) {
		b.fail(at, sqlstate.Unsupported, "text and local times convert to a tstzrange only in the time zone UTC: "+
			"write tstzrange('2020-01-01', '2020-02-01'), or cast the time to timestamptz")
	}
}

func (b *Binder) zonedCast(e plan.Expr) plan.Expr {
	to, x := types.Named(e.Type), e.Args[0]
	if to != nil && types.IsText(to) {
		e.Args = []plan.Expr{b.spelled("to_text", x)}
	}
	if to == nil || b.env.Zone == "" {
		return e
	}
	switch isInstant := to == arrow.DataType(types.TimestampTZ); {
	case isInstant && types.IsText(b.typeOrNull(x)) && e.Try:
		return plan.If(e.IsNull(), nil, plan.Call("to_timestamptz", x, b.env.Zone))
	case isInstant && x.Lit.Kind == "string":
		return b.instant(x)
	case isInstant && types.IsText(b.typeOrNull(x)):
		return plan.Call("to_timestamptz", x, b.env.Zone)
	case isInstant:
		e.Args = []plan.Expr{b.instant(x)}
	case to.ID() == arrow.TIMESTAMP, to.ID() == arrow.DATE32, to.ID() == arrow.TIME64:
		e.Args = []plan.Expr{b.local(x)}
	}
	return e
}

// zonedSum adds days and months on the clock of the session.
func (b *Binder) zonedSum(e plan.Expr) plan.Expr {
	x, y := e.Args[0], e.Args[1]
	u := b.typeOrNull(y) // a long sum is deep on the left, so most calls must return before they type x
	if types.IsNumeric(u) {
		return e
	}
	t := b.typeOrNull(x)
	if types.IsInterval(t) && e.Op == plan.OpAdd {
		x, y, t, u = y, x, u, t
	}
	switch {
	case t.ID() == arrow.DATE32 || t.ID() == arrow.TIME64:
	case b.env.Zone == "", !types.HasZone(t), y.Lit.Kind == "duration" && y.Lit.Int/calendar.Day == 0:
	case types.IsInterval(u) || (y.Lit.Kind == "string" && e.Op == plan.OpAdd):
		function := map[plan.ExprOp]string{plan.OpAdd: "date_add", plan.OpSub: "date_subtract"}[e.Op]
		return plan.Call(function, x, y, b.env.Zone)
	}
	if b.env.Zone != "" && types.IsInterval(b.typeOrNull(e)) {
		e.Args = b.comparable(e.Args)
	}
	return e
}

// comparable converts all values to instants if one of them is an instant.
func (b *Binder) comparable(values []plan.Expr) []plan.Expr {
	if !slices.ContainsFunc(values, func(e plan.Expr) bool { return types.HasZone(b.typeOrNull(e)) }) {
		return values
	}
	return mapped(values, b.instant)
}

// zonedOperands converts the operands that must have a common type.
func (b *Binder) zonedOperands(e plan.Expr) plan.Expr {
	// An instant among these operands must not change how the others compare with the first.
	if (e.Func == "between" || e.Func == "in") && !types.HasZone(b.typeOrNull(e.Args[0])) &&
		slices.ContainsFunc(e.Args, func(a plan.Expr) bool {
			return types.HasZone(b.typeOrNull(a)) && (e.Func == "between" || len(a.Columns()) > 0)
		}) {
		x := e.Args[0]
		if e.Func == "between" {
			return b.zonedOperands(x.Ge(e.Args[1])).And(b.zonedOperands(x.Le(e.Args[2])))
		}
		found := plan.Lit(false)
		for _, item := range e.Args[1:] {
			found = found.Or(b.zonedOperands(x.Eq(item)))
		}
		return found
	}
	switch e.Operation() {
	case plan.OpEq, plan.OpNe, plan.OpLt, plan.OpLe, plan.OpGt, plan.OpGe, plan.OpCoalesce, "in", "between", "nullif",
		"greatest", "least", "is distinct from", "array", "age":
		e.Args = b.comparable(e.Args)
	case "overlaps":
		e.Args = slices.Clone(e.Args)
		for i := 1; i < len(e.Args); i += 2 {
			if types.IsInterval(b.typeOrNull(e.Args[i])) {
				e.Args[i] = b.zonedSum(e.Args[i-1].Add(e.Args[i]))
			}
		}
		e.Args = b.comparable(e.Args)
	case plan.OpIf, "date_bin":
		if len(e.Args) == 3 {
			e.Args = slices.Concat(e.Args[:1], b.comparable(e.Args[1:]))
		}
	}
	return e
}

func (b *Binder) zonedCall(e plan.Expr) plan.Expr {
	a, zone := slices.Clone(e.Args), plan.Lit(b.env.Zone)
	// As in Postgres, a date is an instant unless the function takes dates.
	instantAt := func(i int) bool {
		if t := b.typeOrNull(a[i]); t.ID() == arrow.DATE32 || a[i].Lit.Kind == "string" {
			a[i] = b.instant(a[i])
		}
		return types.HasZone(b.typeOrNull(a[i]))
	}
	switch name, n := string(e.Operation()), len(a); {
	case name == "date_trunc" && n == 2 && instantAt(1), name == "to_char" && n == 2 && instantAt(0),
		name == "to_timestamp" && n == 2 && types.IsText(b.typeOrNull(a[0])),
		(name == "date_add" || name == "date_subtract") && n == 2:
		a = append(a, zone)
	case name == "date_trunc" && n == 3, name == "timezone" && n == 2 && b.typeOrNull(a[1]).ID() != arrow.TIMESTAMP:
		a[1] = b.instant(a[1])
	case name == "date_bin" && n == 3 && types.HasZone(b.typeOrNull(e)):
		a[1], a[2] = b.instant(a[1]), b.instant(a[2])
	case name == "tstzrange" && n >= 2:
		a[0], a[1] = b.instant(a[0]), b.instant(a[1])
	case name == "age" && n == 2:
		a = mapped(a, b.local)
	case name == "make_timestamptz" && n == 6:
		e.Func = "make_timestamp"
		return b.instant(e)
	case name == "generate_series" && n == 3 && types.Contains(b.typeOrNull(e), types.HasZone):
		a = []plan.Expr{b.instant(a[0]), b.instant(a[1]), a[2], zone}
	case name == "array_to_string" && n > 0 && types.Contains(b.typeOrNull(a[0]), showsZone):
		a[0] = plan.Cast(b.spelled("to_text", a[0]), types.ListOf(types.String))
	case (name == "extract" || name == "date_part") && n > 0 && types.HasZone(b.typeOrNull(a[n-1])):
		part := strings.ToLower(cmp.Or(e.Part, a[0].Lit.Str))
		if strings.HasPrefix(part, "timezone") {
			return b.offsetPart(name, part, a[n-1])
		}
		if part != "epoch" {
			a[n-1] = b.local(a[n-1])
		}
	}
	e.Args = a
	return e
}

// offsetPart extracts timezone, timezone_hour or timezone_minute from an instant.
func (b *Binder) offsetPart(function, part string, t plan.Expr) plan.Expr {
	value := plan.Extract("epoch", b.local(t)).Sub(plan.Extract("epoch", t))
	switch part {
	case "timezone_hour":
		value = value.Div(3600)
	case "timezone_minute":
		value = value.Div(60).Mod(60)
	}
	if function == "date_part" {
		return plan.Cast(value, types.Float64)
	}
	return numeric(value)
}

// numeric converts a number to a decimal.
func numeric(e plan.Expr) plan.Expr {
	return plan.Expr{Op: plan.OpCast, Args: []plan.Expr{e}, Type: plan.AnyDecimal}
}
