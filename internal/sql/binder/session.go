package binder

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/internal/sql/settings"
)

// SystemCatalog is a Catalog that has the functions and types of pg_catalog.
type SystemCatalog interface {
	// SystemFunction returns nil if there is no such function. A cast to a type such as regclass is
	// the function with the name of the type.
	SystemFunction(name string) SystemFunction
	// ReturnsSet reports whether a system function yields rows.
	ReturnsSet(name string) bool
	// FindType returns a matching type from the columns of any relation, or nil.
	FindType(matches func(arrow.DataType) bool) (arrow.DataType, error)
}

// SystemFunction expands a call to an expression. For a function that yields rows, the arguments of
// that expression are lists of the same length, each of which is named after its column.
type SystemFunction = func(args []plan.Expr, argTypes []arrow.DataType) (plan.Expr, error)

// callSystem expands a call. A parameter takes the type to which the expansion casts it.
func (b *Binder) callSystem(at node, f SystemFunction, args ...plan.Expr) plan.Expr {
	argTypes := make([]arrow.DataType, len(args))
	for i, arg := range args {
		argTypes[i] = b.typeOf(at, arg)
	}
	e, err := f(args, argTypes)
	b.check(at, sqlstate.UndefinedFunction, err)
	algebra.CheckSize(e)
	return algebra.Rewrite(e, func(e plan.Expr) (plan.Expr, bool) {
		if e.Op == plan.OpCast && isPlaceholder(e.Args[0]) {
			b.infer(e.Args[0], types.Named(e.Type))
		}
		b.SpendBytes(int64(len(e.Lit.Str))) // a literal may list all relations
		return e, false
	})
}

func (b *Binder) isSystemSet(name string) bool {
	c, ok := b.env.Catalog.(SystemCatalog)
	return ok && c.ReturnsSet(name)
}

func (b *Binder) systemFunction(name string) SystemFunction {
	if c, ok := b.env.Catalog.(SystemCatalog); ok {
		return c.SystemFunction(name)
	}
	return nil
}

var sessionSynonyms = map[string]string{
	"current_role": "current_user", "user": "current_user", "current_catalog": "current_database",
}

// sessionValue binds current_user and the like.
func (b *Binder) sessionValue(n *parser.Name) (e plan.Expr, ok bool) {
	name := strings.ToLower(n.Parts[0].Name)
	f := b.systemFunction(cmp.Or(sessionSynonyms[name], name))
	switch name {
	case "current_user", "session_user", "current_role", "user", "current_schema", "current_catalog":
		if f != nil && len(n.Parts) == 1 && !n.Parts[0].Quoted {
			e, err := f(nil, nil)
			return e, err == nil
		}
	}
	return e, false
}

func (b *Binder) now() plan.Expr {
	b.ReadsClock = true
	if b.env.Now.IsZero() {
		return b.steppedClock()
	}
	return plan.Cast(plan.Lit(b.env.Now), types.TimestampTZ)
}

// steppedClock rounds the clock down to a multiple of Env.ClockStep. Whole days begin at local midnight.
func (b *Binder) steppedClock() plan.Expr {
	now, step, zone := plan.Col(algebra.Now), b.env.ClockStep, b.env.Zone
	switch {
	case step == 0:
		return now
	case step%(24*time.Hour) == 0 && zone != "":
		day := plan.Cast(plan.TruncateTime(plan.Call("timezone", zone, now), step), types.Timestamp)
		return plan.Call("timezone", zone, day)
	}
	return plan.TruncateTime(now, step)
}

var clockTypes = map[string]arrow.DataType{
	"current_timestamp": types.TimestampTZ,
	"current_date":      types.Date,
	"localtimestamp":    types.Timestamp,
	"localtime":         types.Time,
}

// niladic binds the functions that SQL writes without parentheses.
func (b *Binder) niladic(n *parser.Name) (e plan.Expr, ok bool) {
	name := strings.ToLower(n.Parts[0].Name)
	if name == "current_time" && len(n.Parts) == 1 {
		b.fail(n, sqlstate.Unsupported, "current_time is not supported: use localtime or now()")
	}
	t := clockTypes[name]
	if t == nil || len(n.Parts) > 1 || n.Parts[0].Quoted {
		return b.sessionValue(n)
	}
	return b.cast(n, b.now(), t), true
}

// procTime returns the time at which a row is processed. In a query that runs once, that is now().
func (b *Binder) procTime() plan.Expr {
	if b.env.Now.IsZero() {
		return plan.Col(algebra.ProcTime)
	}
	return b.now()
}

// Style returns the text style of the session.
func (b *Binder) Style() settings.Style { return b.env.Style }

// inStyle refuses the outermost operation of e where the style of the session would change its
// result. The kernel converts from and to text only in the default style.
//
// Passing the style to the kernel would make it part of every stored plan that converts a value.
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

// CheckDayFirst returns the reason if a literal may be a date whose day precedes its month. It serves
// statements that are bound elsewhere, without the style of their session.
func CheckDayFirst(l *parser.Literal) (reason string) {
	if l.Kind == parser.StringLiteral && ambiguousDate.MatchString(l.Text) {
		return ambiguousDateMessage
	}
	return ""
}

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
