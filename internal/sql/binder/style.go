package binder

import (
	"regexp"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/settings"
)

// The kernel converts from and to text only in the default style, so the binder refuses what another style
// would change. Passing the style to the kernel would make it part of every stored plan that converts a value.

// Style returns the text style of the session.
func (b *Binder) Style() settings.Style { return b.env.Style }

// inStyle refuses the outermost operation of e if the style would change its result. If that depends on the
// text in a column, it returns an expression that fails for such a row.
func (b *Binder) inStyle(at node, e plan.Expr) plan.Expr {
	if b.env.Style == (settings.Style{}) {
		return e
	}
	b.checkOutput(at, e)
	b.checkTemplate(at, e)
	for _, h := range b.env.Style.Hazards() {
		if b.reads(e, h.Reading) {
			e.Args = mapped(e.Args, func(a plan.Expr) plan.Expr { return b.avoiding(h, at, e, a) })
		}
	}
	return e
}

// checkSpelling refuses a node that PostgreSQL would parse differently.
func (b *Binder) checkSpelling(tree parser.Expr) {
	style := b.env.Style
	switch n := tree.(type) {
	case *parser.Literal:
		// The span may include parentheses. It is not in the text if the binder has made up the literal.
		if style.BackslashEscapes && strings.Contains(n.Text, `\`) && n.End <= len(b.source) &&
			strings.HasPrefix(strings.TrimLeft(n.In(b.source), "( "), "'") {
			b.fail(n, sqlstate.Unsupported, "with standard_conforming_strings off, a backslash is an escape: write "+
				"the string as E'...', or %s", style.Remedy("standard_conforming_strings"))
		}
	case *parser.Cast: // The lowering parses the literal of an interval, so no operation reads it.
		if l, ok := n.Of.(*parser.Literal); ok && n.Type.Name == "interval" {
			for _, h := range style.Hazards() {
				if h.Reading == settings.AsInterval && h.Pattern.MatchString(l.Text) {
					b.fail(n, sqlstate.Unsupported, "%s", h.Message)
				}
			}
		}
	case *parser.Operation:
		if style.NullEquals && n.Op == "=" && slices.ContainsFunc(n.Args, isNullLiteral) {
			b.fail(n, sqlstate.Unsupported, "with transform_null_equals on, = NULL means IS NULL: write that instead")
		}
	case *parser.Case:
		if style.NullEquals && n.Operand != nil && slices.ContainsFunc(n.When, isNullLiteral) {
			b.fail(n, sqlstate.Unsupported, "with transform_null_equals on, WHEN NULL means IS NULL: write that instead")
		}
	}
}

func isNullLiteral(e parser.Expr) bool {
	l, ok := e.(*parser.Literal)
	return ok && l.Kind == parser.NullLiteral
}

// checkOutput refuses a conversion to text or JSON.
func (b *Binder) checkOutput(at node, e plan.Expr) {
	if !b.printsOperands(e) {
		return
	}
	for _, a := range e.Args {
		if setting := b.env.Style.SettingFor(b.typeOrNull(a), types.IsJSON(b.typeOrNull(e))); setting != "" {
			b.fail(at, sqlstate.Unsupported, "%s converts to text or JSON only with the default %s: use to_char or "+
				"encode, or %s", types.SQLName(b.typeOrNull(a)), setting, b.env.Style.Remedy(setting))
		}
	}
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

var (
	// plainParts matches the quoted text in a template, and the two patterns that merely contain L or G.
	plainParts = regexp.MustCompile(`"[^"]*"|PL|SG`)
	// identifierFormat matches %I in the template of format.
	identifierFormat = regexp.MustCompile(`%[-0-9$*]*I`)
)

// checkTemplate refuses a call whose template has a pattern that follows a setting, or is not a constant.
func (b *Binder) checkTemplate(at node, e plan.Expr) {
	style := b.env.Style
	refuseIf := func(depends bool, setting, instead string) {
		if depends {
			b.fail(at, sqlstate.Unsupported, "this call of %s depends on the database's %s: %s, or %s", e.Func, setting,
				instead, style.Remedy(setting))
		}
	}
	switch {
	case e.Func == "quote_ident":
		refuseIf(style.QuotesAll, "quote_all_identifiers", "add the quotes with ||")
	case e.Func == "format" && len(e.Args) > 0:
		template, isConstant := constantText(e.Args[0])
		refuseIf(style.QuotesAll && (!isConstant || identifierFormat.MatchString(template)), "quote_all_identifiers",
			"use a constant template without %I")
	case slices.Contains([]string{"to_char", "to_number", "to_date", "to_timestamp"}, e.Func) && len(e.Args) > 1:
		template, isConstant := constantText(e.Args[1])
		patterns := plainParts.ReplaceAllString(strings.ToUpper(template), " ")
		has := func(pattern string) bool { return !isConstant || strings.Contains(patterns, pattern) }
		if e.Func == "to_number" || (e.Func == "to_char" && types.IsNumeric(b.typeOrNull(e.Args[0]))) {
			refuseIf(style.Monetary && has("L"), "lc_monetary", "use a constant template with the symbol instead of L")
			refuseIf(style.Numeric && (has("D") || has("G")), "lc_numeric", "use a constant template without D and G")
		} else {
			refuseIf(style.Time && has("TM"), "lc_time", "use a constant template without TM")
		}
	}
}

// constantText returns the text of a literal. The database writes each literal with a cast.
func constantText(e plan.Expr) (text string, ok bool) {
	for e.Op == plan.OpCast || e.Func == "collate" {
		e = e.Args[0]
	}
	return e.Lit.Str, e.Op == plan.OpLit
}

// These functions read the text of their arguments in one way, even if it is not a literal.
var (
	zoneFunctions      = strings.Fields("timezone date_trunc make_timestamptz")
	byteFunctions      = strings.Fields("ascii bit_length md5 octet_length to_ascii")
	characterFunctions = strings.Fields(`char_length character_length left length like ilike lpad overlay position
		regexp_count regexp_instr reverse right rpad strpos substr substring translate`)
)

// reads reports whether an operation may read a string in some way, without a template.
func (b *Binder) reads(e plan.Expr, as settings.Reading) bool {
	switch as {
	case settings.AsDate:
		return b.parses(e, settings.IsDated)
	case settings.AsZone:
		return b.parses(e, settings.IsDated) || slices.Contains(zoneFunctions, e.Func)
	case settings.AsInterval:
		return b.parses(e, types.IsInterval)
	case settings.AsArray:
		return b.parses(e, func(t arrow.DataType) bool { return t.ID() == arrow.LIST })
	case settings.AsBytes:
		return slices.Contains(byteFunctions, e.Func) || (e.Op == plan.OpCast && b.typeOrNull(e).ID() == arrow.BINARY)
	}
	return slices.Contains(characterFunctions, string(e.Operation()))
}

// parses reports whether an operation may convert a string to a type that matches.
func (b *Binder) parses(e plan.Expr, matches func(arrow.DataType) bool) bool {
	switch e.Func {
	case "to_date", "to_timestamp", "row":
		return false
	case "age", "overlaps": // all their arguments may be literals
		return true
	}
	holds := func(e plan.Expr) bool { return types.Contains(b.typeOrNull(e), matches) }
	return holds(e) || (slices.ContainsFunc(e.Args, holds) && !b.printsOperands(e))
}

// avoiding returns an operand of e that fails if its text has a hazard.
func (b *Binder) avoiding(h settings.Hazard, at node, e, operand plan.Expr) plan.Expr {
	readsColumns := e.Op == plan.OpCast || strings.Contains(e.Func, "json")
	switch h.Reading {
	case settings.AsZone:
		readsColumns = readsColumns || slices.Contains(zoneFunctions, e.Func)
	case settings.AsArray: // The text of a list that is merely converted would match too.
		readsColumns = readsColumns && types.IsText(b.typeOrNull(operand))
	case settings.AsBytes, settings.AsCharacters:
		readsColumns = true
	}
	literal, isLiteral := constantText(operand)
	switch {
	case operand.Op == plan.OpLit, isLiteral && readsColumns && types.IsText(b.typeOrNull(operand)):
		if h.Pattern.MatchString(literal) {
			b.fail(at, sqlstate.Unsupported, "%s", h.Message)
		}
	case !types.Contains(b.typeOrNull(operand), isTextOrJSON): // there is nothing to parse
	case operand.Op == plan.OpIf, operand.Func == "array", operand.Func == "row":
		// The literals inside these adapt to their context too.
		operand.Args = mapped(operand.Args, func(a plan.Expr) plan.Expr { return b.avoiding(h, at, e, a) })
	case readsColumns:
		matches := plan.Coalesce(plan.Call("~", plan.Cast(operand, types.String), h.Pattern.String()), false)
		valid := plan.Call("assert", matches.Eq(false), h.Message, string(sqlstate.Unsupported))
		return plan.If(valid, operand, nil).As(operand.Name)
	}
	return operand
}
