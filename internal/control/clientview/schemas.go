package clientview

import (
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/expr/strfunc"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
)

// InvalidSchema is the SQLSTATE for a schema that does not exist.
const InvalidSchema sqlstate.Code = "3F000"

const reservedName sqlstate.Code = "42939"

func (e *editor) createSchema(id parser.Ident, ifNotExists bool) *plan.Refusal {
	name := id.Normalized()
	key := place{schema: name}.key()
	switch {
	case strings.HasPrefix(name, "pg_") || name == "information_schema":
		return refusal(reservedName, id.Start, "the name %q is reserved for system schemas", name)
	case e.names().HasSchema(name) && ifNotExists:
		return nil
	case e.names().HasSchema(name) || e.find(key) >= 0:
		return refusal(sqlstate.DuplicateSchema, id.Start, "the schema %q already exists", name)
	}
	s := e.statement("CREATE SCHEMA "+strfunc.QuoteIdentifier(name), key)
	s.Client.In = name
	e.Script = append(e.Script, s)
	addTo(&e.Touched, key)
	return checkLength(id)
}

// removeSchema removes a schema that clients may change, and returns the keys of the views in it.
// The caller must drop or move these.
func (e *editor) removeSchema(name []parser.Ident) (views []string, _ *plan.Refusal) {
	schema, at := name[0].Normalized(), name[0].Start
	if len(name) > 1 || !e.names().HasSchema(schema) {
		return nil, refusal(InvalidSchema, at, "job %s has no schema %q", e.Manifest.Job, schema)
	}
	isFixed := schema == namespace.Public || schema == e.Manifest.Job
	for _, r := range e.names().Relations {
		if r.Schema == schema {
			isFixed = isFixed || r.Statement == nil
			views = append(views, r.Target.Name)
		}
	}
	if isFixed {
		return nil, refusal(sqlstate.InsufficientPrivilege, at, "permission denied: the schema %q belongs to the job or "+
			"to its database, so clients can change only the views in it", schema)
	}
	e.Script = slices.DeleteFunc(e.Script, func(s plan.Statement) bool { return s.IsSchema() && s.Client.In == schema })
	addTo(&e.Touched, place{schema: schema}.key())
	return views, nil
}

func (e *editor) dropSchemas(d *parser.Drop) *plan.Refusal {
	var dropped []string
	for _, name := range d.Names {
		views, err := e.removeSchema(name)
		switch {
		case d.IfExists && isMissing(err):
			e.notice("schema %q does not exist, skipping", name[0].Normalized())
		case err != nil:
			return err
		case len(views) > 0 && !d.Cascade:
			return refusal(sqlstate.DependentObjects, name[0].Start, "cannot drop the schema %q, because it contains "+
				"views: %s. Use CASCADE to drop them too", name[0].Normalized(), strings.Join(views, ", "))
		}
		dropped = append(dropped, views...)
	}
	e.removeViews(nil, append(dropped, e.readersOf(dropped)...))
	return nil
}

// isMissing reports whether IF EXISTS applies to a refusal, which may be nil.
func isMissing(err *plan.Refusal) bool {
	missing := []sqlstate.Code{InvalidSchema, sqlstate.UndefinedTable, sqlstate.UndefinedObject}
	return err != nil && slices.Contains(missing, sqlstate.Code(err.State))
}
