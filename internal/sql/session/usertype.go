package session

import (
	"slices"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/binder"
)

func (x *execution) createType(c *parser.CreateType) error {
	if err := x.scope.types.Define(x.Source, c); err != nil {
		return err
	}
	if x.db.origins == nil {
		x.db.origins = map[*parser.UserType]typeOrigin{}
	}
	x.db.origins[x.scope.types.Lookup(c.Name)] = typeOrigin{scope: x.scope, uses: parser.UserTypesIn(c)}
	return nil
}

// dropTypes executes DROP TYPE or DROP DOMAIN.
func (x *execution) dropTypes(d *parser.Drop) error {
	var dropped []*parser.UserType
	for _, name := range d.Names {
		switch t := x.scope.types.Lookup(name); {
		case t == nil && d.IfExists: // nothing to drop
		case t == nil:
			return x.errorAt(&name[0], sqlstate.UndefinedObject, "there is no type %q", name[len(name)-1].Normalized())
		case d.Kind == "domain" && !t.IsDomain():
			return x.errorAt(&name[0], sqlstate.WrongObjectType, "%q is an enum: use DROP TYPE", t.Name())
		case x.db.origins[t].scope != x.scope:
			return problem(sqlstate.InsufficientPrivilege, "permission denied: the server has declared the type %q",
				t.Name())
		default:
			dropped = append(dropped, t)
		}
	}
	for _, t := range dropped {
		kind, user := x.db.userOf(t, dropped)
		switch {
		case user != "" && d.Cascade: // Postgres would drop columns
			return problem(sqlstate.Unsupported, "CASCADE is not supported for types: drop the %s %q first", kind, user)
		case user != "":
			return problem(sqlstate.DependentObjects, "the %s %q uses the type %q: drop it first", kind, user, t.Name())
		}
	}
	for _, t := range dropped {
		x.scope.types.Drop(t)
		delete(x.db.origins, t)
	}
	return nil
}

// userOf returns a relation, a domain or a function that names t and is not being dropped, or
// empty strings.
func (db *DB) userOf(t *parser.UserType, dropped []*parser.UserType) (kind, name string) {
	for _, r := range db.relations {
		if slices.Contains(r.types, t) {
			return r.kind(), r.name
		}
	}
	for other, origin := range db.origins {
		if slices.Contains(origin.uses, t) && !slices.Contains(dropped, other) {
			return "domain", other.Name()
		}
	}
	for key := range db.functionOrigins.Range {
		if f := key.(*binder.Function); slices.Contains(parser.UserTypesIn(f.CreateFunction), t) {
			return f.Kind(), f.Name.Name
		}
	}
	return "", ""
}
