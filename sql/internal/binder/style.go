package binder

import (
	"regexp"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/internal/settings"
)

// Style returns the text style of the session.
func (b *Binder) Style() settings.Style { return b.env.Style }

// inStyle refuses the outermost operation of e where the style of the session would change its
// result. The kernel converts from and to text only in the default style; see ADR 316.
func (b *Binder) inStyle(at node, e plan.Expr) plan.Expr {
	if b.env.Style == (settings.Style{}) {
		return e
	}
	if b.printsOperands(e) {
		for _, a := range e.Args {
			if setting := b.env.Style.SettingFor(b.typeOrNull(a)); setting != "" {
				b.fail(at, sqlstate.Unsupported, "%s converts to text or JSON only with the default %s: "+
					"use to_char or encode, or RESET %[2]s", types.SQLName(b.typeOrNull(a)), setting)
			}
		}
	}
	if b.env.Style.DayFirst && b.parsesDates(e) {
		e.Args = mapped(e.Args, func(a plan.Expr) plan.Expr { return b.unambiguous(at, e, a) })
	}
	return e
}

// printing lists the operations that take the text form of any value, apart from those on JSON.
var printing = []plan.ExprOp{"||", "concat", "concat_ws", "format", "quote_literal", "quote_nullable",
	"array_to_string", "string_from_elements", "to_text", "variadic"}

func isTextOrJSON(t arrow.DataType) bool { return types.IsText(t) || types.IsJSON(t) }

func (b *Binder) printsOperands(e plan.Expr) bool {
	if e.Op == plan.OpCast {
		to := b.typeOrNull(e)
		return types.Contains(to, isTextOrJSON) && !arrow.TypeEqual(to, b.typeOrNull(e.Args[0]))
	}
	mayPrint := slices.Contains(printing, e.Operation()) || strings.Contains(e.Func, "json")
	return mayPrint && isTextOrJSON(b.typeOrNull(e))
}

func hasDate(t arrow.DataType) bool {
	if types.IsRange(t) {
		t = types.RangeElement(t)
	}
	return t.ID() == arrow.DATE32 || t.ID() == arrow.TIMESTAMP
}

// parsesDates reports whether an operation may read a string as a date, without a template.
func (b *Binder) parsesDates(e plan.Expr) bool {
	switch e.Func {
	case "to_date", "to_timestamp", "row":
		return false
	case "age", "overlaps": // all their arguments may be literals
		return true
	}
	holdsDates := func(e plan.Expr) bool { return types.Contains(b.typeOrNull(e), hasDate) }
	return holdsDates(e) || (slices.ContainsFunc(e.Args, holdsDates) && !b.printsOperands(e))
}

// ambiguousDate matches two short numbers that start a date, as in 1/2/2024, also inside an array,
// a range or JSON. It means the same in Go and in SQL.
var ambiguousDate = regexp.MustCompile(`(^|[^-+0-9:./])[0-9][0-9]?[-/.,\s]+[0-9][0-9]?[-/.,\s]+[0-9]`)

const ambiguousDateMessage = "with DateStyle DMY, a date must start with its year: write it as 2024-12-31, " +
	"or use to_date(text, 'DD/MM/YYYY')"

// unambiguous returns an operand of e that fails if it has a date whose day may precede its month.
func (b *Binder) unambiguous(at node, e, operand plan.Expr) plan.Expr {
	convertsValues := e.Op == plan.OpCast || strings.Contains(e.Func, "json")
	switch {
	case operand.Op == plan.OpLit:
		if ambiguousDate.MatchString(operand.Lit.Str) {
			b.fail(at, sqlstate.Unsupported, ambiguousDateMessage)
		}
	case !types.Contains(b.typeOrNull(operand), isTextOrJSON): // there is nothing to parse
	case operand.Op == plan.OpIf, operand.Func == "array", operand.Func == "row":
		// The literals inside these adapt to their context too.
		operand.Args = mapped(operand.Args, func(a plan.Expr) plan.Expr { return b.unambiguous(at, e, a) })
	case convertsValues:
		matches := plan.Coalesce(plan.Call("~", plan.Cast(operand, types.String), ambiguousDate.String()), false)
		valid := plan.Call("assert", matches.Eq(false), ambiguousDateMessage, string(sqlstate.Unsupported))
		return plan.If(valid, operand, nil).As(operand.Name)
	}
	return operand
}
