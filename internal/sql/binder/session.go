package binder

import (
	"cmp"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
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
	now, step, zone := plan.Col(algebra.Now), b.env.ClockStep, calendar.SettingZone(b.env.Zone)
	b.Zones.Matters = b.Zones.Matters || step >= 24*time.Hour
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
