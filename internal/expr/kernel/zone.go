package kernel

import (
	"cmp"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Zones are the time zones of a SQL session, as calendar.SettingZone takes them.
type Zones struct {
	Session  string // empty for UTC
	Literals string // of literals without an offset; defaults to Session
}

// operatorTraits holds the traits of the operations that are not calls.
var operatorTraits = map[plan.ExprOp]Traits{
	plan.OpAdd: {zone: sumInZone}, plan.OpSub: {zone: sumInZone},
	plan.OpEq: {firstUnified: 1}, plan.OpNe: {firstUnified: 1},
	plan.OpLt: {firstUnified: 1, ordered: allOperands}, plan.OpLe: {firstUnified: 1, ordered: allOperands},
	plan.OpGt: {firstUnified: 1, ordered: allOperands}, plan.OpGe: {firstUnified: 1, ordered: allOperands},
	plan.OpCoalesce: {firstUnified: 1}, plan.OpIf: {firstUnified: 2},
	plan.OpCast: {zone: castInZone}, plan.OpExtract: {zone: extractInZone},
}

// InZone rewrites the outermost operation of e so that it computes in the session time zone.
//
// Programs compute in UTC unless a function is given a zone. The conversions become part of the
// expression, so that join keys and pushed-down predicates need no session. It is an error if the
// operation converts inside a struct or a list of lists or ranges, which is possible only in UTC.
func (c *Checker) InZone(e plan.Expr, zones Zones) (plan.Expr, error) {
	if zones.Session == "" {
		return e, nil
	}
	z := zoning{session: calendar.SettingZone(zones.Session), typeOf: c.typeOrNull}
	z.literals = calendar.SettingZone(cmp.Or(zones.Literals, zones.Session))
	z.apply = func(e plan.Expr) plan.Expr {
		traits := c.traitsOf(e)
		operation := e.Operation()
		e.Args = slices.Clone(e.Args)
		if traits.zone != nil {
			e = traits.zone(z, e)
		}
		// A rule that replaces the operation has converted its operands.
		if first := traits.firstUnified; first > 0 && first < len(e.Args) && e.Operation() == operation {
			z.unify(e.Args[first-1:])
		}
		return e
	}
	if zone, _ := calendar.SQLZone(z.session); zone != calendar.UTC {
		e = rangesInZone(z, e, c.combinesRanges(e))
		if err := cmp.Or(c.checkRangeZones(e), c.checkNestedZones(e)); err != nil {
			return e, err
		}
	}
	return z.apply(e), nil
}

// combinesRanges reports whether the other operands of e adapt to one that is a range.
func (c *Checker) combinesRanges(e plan.Expr) bool {
	_, isRangeFunction := rangeFunctions[e.Func]
	isArithmetic := e.Op == plan.OpAdd || e.Op == plan.OpSub || e.Op == plan.OpMul
	return isRangeFunction || isArithmetic || c.traitsOf(e).firstUnified > 0
}

func (c *Checker) typeOrNull(e plan.Expr) arrow.DataType {
	if t, err := c.TypeOf(e); err == nil {
		return t
	}
	return arrow.Null
}

func (c *Checker) typesOf(exprs []plan.Expr) (all []arrow.DataType) {
	for _, e := range exprs {
		all = append(all, c.typeOrNull(e))
	}
	return all
}

// traitsOf returns the traits of the overload that e resolves to.
func (c *Checker) traitsOf(e plan.Expr) Traits {
	if e.Op != plan.OpCall {
		return operatorTraits[e.Op]
	}
	f, _ := findFunction(e.Func, c.typesOf(e.Args))
	return f.Traits
}

// checkNestedZones refuses an operation that converts between local times and instants inside a
// struct, a map or a list of lists.
func (c *Checker) checkNestedZones(e plan.Expr) error {
	var operands []arrow.DataType
	to, first := types.Named(e.Type), c.traitsOf(e).firstUnified
	switch {
	case e.Op == plan.OpCast && to != nil && types.IsNested(to):
		operands = append(c.typesOf(e.Args), to)
	case first > 0 && first <= len(e.Args):
		operands = c.typesOf(e.Args[first-1:])
	}
	var nested, instant, local bool
	for _, t := range operands {
		nested = nested || (types.IsNested(t) && !isList(t)) || types.IsNested(elementType(t))
		if types.Contains(t, types.HasZone) {
			instant = true
		} else if types.Contains(t, func(leaf arrow.DataType) bool {
			return types.IsText(leaf) || isInstant(leaf) || isTimeOfDay(leaf)
		}) {
			local = true
		}
	}
	if nested && instant && local {
		return sqlstate.Unsupported.Errorf("a struct or nested array converts to or from timestamptz only in the " +
			"time zone UTC: cast each element, as in row('2020-01-01 12:00'::timestamptz)")
	}
	return nil
}

// checkRangeZones refuses the conversions to a tstzrange that rangesInZone has left.
func (c *Checker) checkRangeZones(e plan.Expr) error {
	hasRange := func(e plan.Expr) bool {
		return types.Contains(c.typeOrNull(e), func(t arrow.DataType) bool { return types.Is(t, types.TSTZRange) })
	}
	isLocal := func(a plan.Expr) bool {
		t := c.typeOrNull(a)
		parsed := types.IsText(t) && (e.Op == plan.OpCast || strings.ContainsAny(a.Lit.Str, "[("))
		return parsed || isDate(t) || types.IsLocalTimestamp(t)
	}
	usesRange := hasRange(e) || slices.ContainsFunc(e.Args, hasRange)
	isConstructor := e.Func == "tstzrange" || e.Func == "to_tstzrange"
	if !isConstructor && usesRange && slices.ContainsFunc(e.Args, isLocal) {
		return sqlstate.Unsupported.Errorf("here, text and local times convert to a tstzrange only in the time " +
			"zone UTC: cast each range to tstzrange, and each time to timestamptz")
	}
	return nil
}
