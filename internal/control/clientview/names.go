package clientview

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/expr/strfunc"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
)

// place is the schema and the name of a view or an index. The schema is as in plan.Client.In.
type place struct{ schema, name string }

func (p place) key() string { return namespace.Key(p.schema, p.name) }

func placeOf(s plan.Statement) place { return place{s.Client.In, namespace.NameOf(s.Client)} }

// Names returns the catalog of the job, with the statements of its Script.
func (j Job) Names() *namespace.Catalog {
	return namespace.Of(&plan.Plan{Job: j.Manifest.Job, Script: slices.Clone(j.Script), Mirrors: j.Stored.Mirrors}, nil)
}

// names returns the catalog as it was before the current statement. It must first be called before
// that statement changes the script.
func (e *editor) names() *namespace.Catalog {
	if e.catalog == nil {
		e.catalog = Job{Stored: e.Stored, Manifest: e.Manifest, Script: e.Script}.Names()
	}
	return e.catalog
}

// PathOf returns the search path for the names in a client's statement.
func PathOf(job string, c plan.Client) []string { return append(c.Path.Names(), job) }

// spell returns the name of a place in SQL.
func (e *editor) spell(p place) string {
	return strfunc.QuoteIdentifier(cmp.Or(p.schema, e.Manifest.Job)) + "." + strfunc.QuoteIdentifier(p.name)
}

func checkLength(id parser.Ident) *plan.Refusal {
	if id.Name == "" || len(id.Name) > maxNameBytes {
		return refusal(sqlstate.LimitExceeded, id.Start, "a name cannot be empty, and can have at most %d bytes",
			maxNameBytes)
	}
	return nil
}

// stored returns a schema as plan.Client.In has it.
func (e *editor) stored(schema string) string {
	if schema == e.Manifest.Job {
		return ""
	}
	return schema
}

// schemasFor returns the schemas in which the object with a name may be, in order.
func (e *editor) schemasFor(name []parser.Ident) []string {
	if len(name) > 1 {
		return []string{name[len(name)-2].Normalized()}
	}
	return e.names().SearchPath(PathOf(e.Manifest.Job, e.origin))
}

// newPlace returns the place of a view to create. It ignores the name of a database.
func (e *editor) newPlace(name []parser.Ident) (place, *plan.Refusal) {
	id, schemas := name[len(name)-1], e.schemasFor(name)
	i := slices.IndexFunc(schemas, e.names().HasSchema)
	if i < 0 || len(name) > 3 {
		return place{}, refusal(InvalidSchema, name[0].Start, "job %s has no schema %q: create it with CREATE SCHEMA",
			e.Manifest.Job, schemas[0])
	}
	p := place{e.stored(schemas[i]), id.Normalized()}
	if old := e.find(p.key()); old >= 0 && len(name) == 1 && placeOf(e.Script[old]).name == p.name {
		p.schema = e.Script[old].Client.In // public and the job's own schema cannot both have the name
	}
	return p, checkLength(id)
}

// checkFree refuses a place that is taken. If mayHide is set, a mirrored table does not count.
func (e *editor) checkFree(p place, at int, mayHide bool) *plan.Refusal {
	if other := e.names().Find(plan.Target{Name: p.key()}); other != nil && other.Statement == nil {
		return refusal(sqlstate.DuplicateTable, at, "the job's script has a table, view or index %q: choose another name",
			p.name)
	}
	if i := e.find(p.key()); i >= 0 {
		return refusal(sqlstate.DuplicateTable, at, "the name %s is taken by %s: choose another name", e.spell(p),
			e.spell(placeOf(e.Script[i])))
	}
	if e.findIndex(p) >= 0 {
		return refusal(sqlstate.DuplicateTable, at, "there is already a view or an index %q", p.name)
	}
	return e.checkHidesNoTable(p, at, mayHide)
}

func (e *editor) checkHidesNoTable(p place, at int, mayHide bool) *plan.Refusal {
	isTable := namespace.Scope{Sees: func(r *namespace.Relation) bool { return r.Kind == namespace.Table }}
	schema := plan.Identifier{Name: cmp.Or(p.schema, e.Manifest.Job), Quoted: true}
	switch table, _ := e.names().In(isTable, schema, plan.Identifier{Name: p.name, Quoted: true}); {
	case table == nil:
	case mayHide: // dbt may also have built its models in the database
		e.notice("the view %s hides the database's table of that name from later statements", e.spell(p))
	default:
		return refusal(sqlstate.DuplicateTable, at, "there is already a table %s in the database: choose another name, "+
			"or hide the table with CREATE OR REPLACE", e.spell(p))
	}
	return nil
}

// find returns the position of the statement that creates a view or a schema, or -1.
func (e *editor) find(key string) int {
	return slices.IndexFunc(e.Script, func(s plan.Statement) bool {
		return s.View == key || (s.Client.View == key && (s.IsPlainView() || s.IsSchema()))
	})
}

// findIndex is like find for an index, which is in the schema of its view.
func (e *editor) findIndex(p place) int {
	return slices.IndexFunc(e.Script, func(s plan.Statement) bool {
		return s.Client.Index == p.name && namespace.Key(s.Client.In, p.name) == p.key()
	})
}

// ownIndex returns the position of the statement that creates the index with a name.
func (e *editor) ownIndex(name []parser.Ident) (int, *plan.Refusal) {
	id := name[len(name)-1]
	if err := checkLength(id); err != nil {
		return 0, err
	}
	for _, schema := range e.schemasFor(name) {
		if i := e.findIndex(place{e.stored(schema), id.Normalized()}); i >= 0 {
			return i, nil
		}
	}
	return 0, refusal(sqlstate.UndefinedObject, name[0].Start, "no client has created an index %q in job %s",
		id.Normalized(), e.Manifest.Job)
}

// ownView returns the key of a view that exists, and that clients may change.
func (e *editor) ownView(name []parser.Ident) (string, *plan.Refusal) {
	parts := parser.Identifiers(name)
	for i := range parts {
		parts[i].Quoted = true // DROP VIEW totals must not find "Totals"
	}
	schemas := e.schemasFor(name)
	scope := namespace.Scope{Path: schemas, Sees: func(r *namespace.Relation) bool {
		return !r.IsMirrored() || (r.Kind == namespace.Table && slices.Contains(schemas, r.Schema))
	}}
	r, _ := e.names().Resolve(scope, parts) // only the names of mirrored tables can be ambiguous
	at := name[0].Start
	switch other, _ := e.names().Resolve(namespace.Scope{Path: schemas}, parts); {
	case r == nil && other != nil && other.Kind == namespace.DatabaseView: // IF EXISTS skips it, as dbt expects.
		return "", refusal(sqlstate.UndefinedTable, at, "%s.%s is a view of the mirrored database: change it there",
			other.Schema, other.Name)
	case r == nil:
		return "", refusal(sqlstate.UndefinedTable, at, "job %s has no view %q", e.Manifest.Job, parts[len(parts)-1].Name)
	case r.IsMirrored():
		return "", refusal(sqlstate.WrongObjectType, at, "%s.%s is a mirrored table, which only its database can change",
			r.Schema, r.Name)
	case r.Statement == nil:
		return "", e.errOfScript(at, r.Name)
	}
	return r.Target.Name, nil
}

func (e *editor) errOfScript(at int, name string) *plan.Refusal {
	return refusal(sqlstate.InsufficientPrivilege, at, "permission denied: the relation %q belongs to the script of "+
		"job %s: edit the script, and start the job again", name, e.Manifest.Job)
}

// kindOf returns the kind of a client's view in SQL.
func (e *editor) kindOf(view string) string {
	if e.Script[e.find(view)].IsPlainView() {
		return "view"
	}
	return "materialized view"
}

// checkKind refuses a command, such as DROP, that takes a view for another kind of relation.
func (e *editor) checkKind(view, command, kind string, at int) *plan.Refusal {
	if is := e.kindOf(view); is != kind {
		return refusal(sqlstate.WrongObjectType, at, "%s is a %s: use %s %s", e.spell(placeOf(e.Script[e.find(view)])), is,
			command, strings.ToUpper(is))
	}
	return nil
}

// resolve returns the relations that the query of a view names now. The result is nil for a name
// that the catalog lacks. The view's own name means a table that it hides, if there is one.
func (e *editor) resolve(view string, q *parser.Query) map[plan.NameList]*namespace.Relation {
	all := namespace.Scope{Path: PathOf(e.Manifest.Job, e.origin)}
	others := all
	others.Sees = func(r *namespace.Relation) bool { return r.Target != plan.Target{Name: view} }
	found := map[plan.NameList]*namespace.Relation{}
	for _, table := range parser.TablesOf(q) {
		r, err := e.names().Resolve(others, parser.Identifiers(table.Name))
		if r == nil && err == nil { // the job reports an error when it binds the name
			r, _ = e.names().Resolve(all, parser.Identifiers(table.Name))
		}
		found[parser.Spelling(table.Name)] = r
	}
	return found
}

// bindClientViews binds the names that denote client views, because a later statement of the request
// may rename these. The job binds the other names, after it has listed the tables again.
func bindClientViews(inputs map[plan.NameList]*namespace.Relation) plan.Bindings {
	targets := map[plan.NameList]plan.Target{}
	for name, r := range inputs {
		if r != nil && r.Statement != nil {
			targets[name] = r.Target
		}
	}
	return plan.BindingsOf(targets)
}

// FollowedThrough returns the views of other jobs that a query reads through the plain views among
// its inputs. An input may be nil.
func FollowedThrough(names *namespace.Catalog, inputs ...*namespace.Relation) (followed []plan.Target) {
	seen := map[*namespace.Relation]bool{}
	for queue := slices.Clone(inputs); len(queue) > 0; queue = queue[1:] {
		view := queue[0]
		if view == nil || view.Kind != namespace.PlainView || seen[view] {
			continue
		}
		seen[view] = true
		targets := view.Statement.Client.Bound.Targets()
		for _, name := range slices.Sorted(maps.Keys(targets)) {
			if t := targets[name]; t.Job != "" {
				followed = append(followed, t)
			} else {
				queue = append(queue, names.Find(t))
			}
		}
	}
	return followed
}

// checkFollowed keeps a statement from borrowing the grants of the author of a plain view.
func (e *editor) checkFollowed(inputs map[plan.NameList]*namespace.Relation, at int) *plan.Refusal {
	for _, t := range FollowedThrough(e.names(), slices.Collect(maps.Values(inputs))...) {
		if !e.origin.MayFollow(t.Job, t.Name) {
			return refusal(sqlstate.InsufficientPrivilege, at, "permission denied: the query reads a plain view over "+
				"the view of another job, and needs a grant for that too")
		}
	}
	return nil
}

// readsSame reports whether a stored statement is bound to the relations that its names denote now.
func readsSame(old plan.Statement, inputs map[plan.NameList]*namespace.Relation) bool {
	bound := old.Client.Bound.Targets()
	for name, r := range inputs {
		if (r == nil && bound[name].Job == "") || (r != nil && r.Target != bound[name]) {
			return false
		}
	}
	return true
}

// readersOf returns the other client views that read some views, directly or not.
func (e *editor) readersOf(views []string) []string {
	direct := map[plan.Target][]string{}
	for _, s := range e.Script {
		if s.IsClientView() {
			for _, input := range s.Client.Bound.Targets() {
				direct[input] = append(direct[input], s.Client.View)
			}
		}
	}
	reached := slices.Clone(views)
	for i := 0; i < len(reached); i++ {
		for _, reader := range direct[plan.Target{Name: reached[i]}] {
			addTo(&reached, reader)
		}
	}
	return reached[len(views):]
}
