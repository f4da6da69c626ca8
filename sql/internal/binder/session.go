package binder

import (
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/internal/algebra"
	"github.com/sabot-stream/sabot/sql/parser"
)

// SystemCatalog is a Catalog that has the functions of pg_catalog.
type SystemCatalog interface {
	// SystemFunction returns nil if there is no such function.
	SystemFunction(name string) func(args []plan.Expr) (plan.Expr, error)
}

func (b *Binder) systemFunction(name string) func([]plan.Expr) (plan.Expr, error) {
	if c, ok := b.env.Catalog.(SystemCatalog); ok {
		return c.SystemFunction(name)
	}
	return nil
}

// sessionValue binds current_user and the like.
func (b *Binder) sessionValue(n *parser.Name) (e plan.Expr, ok bool) {
	name := strings.ToLower(n.Parts[0].Name)
	f := b.systemFunction(name)
	switch name {
	case "current_user", "session_user", "current_role", "user", "current_schema", "current_catalog":
		if f != nil && len(n.Parts) == 1 && !n.Parts[0].Quoted {
			e, err := f(nil)
			return e, err == nil
		}
	}
	return e, false
}

func (b *Binder) now() plan.Expr {
	b.ReadsClock = true
	if b.env.Now.IsZero() {
		return plan.Col(algebra.Now)
	}
	return plan.Cast(plan.Lit(b.env.Now), types.TimestampTZ)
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
