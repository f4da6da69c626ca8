package session

import (
	"cmp"
	"context"
	"slices"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
	"github.com/sabot-stream/sabot/internal/sql/published"
)

// findEditedJob returns the job that the statement changes, or nil. name is as from targetOf. The
// caller holds the lock.
func (x *execution) findEditedJob(ctx context.Context, name []parser.Ident) (*published.Catalog, error) {
	if concernsSchema(x.Tree) {
		return x.jobOfSchemaStatement(ctx)
	}
	names := [][]parser.Ident{name}
	if d, ok := x.Tree.(*parser.Drop); ok && d.IfExists { // The first one may be missing.
		names = d.Names
	}
	for _, name := range names {
		if c, err := x.jobOfRelation(ctx, name); c != nil || err != nil || x.isLocal(name) {
			return c, cmp.Or(err, x.checkDatabaseNames(c))
		}
	}
	return nil, nil
}

// checkDatabaseNames refuses to drop or rename a relation of another database than the edited job,
// which may be nil. The job ignores that part of a name, and would change its own relation.
func (x *execution) checkDatabaseNames(edited *published.Catalog) error {
	var names [][]parser.Ident
	switch n := x.Tree.(type) {
	case *parser.Drop:
		names = n.Names
	case *parser.Rename:
		names = append(names, n.Name)
	}
	for _, name := range names {
		if edited == nil || len(name) != 3 || name[0].Normalized() == edited.Job || name[1].Normalized() == edited.Job {
			continue
		}
		isAlias := name[0].Normalized() == x.Database && x.chosen.job != x.Database // of the default job
		if !isAlias {
			return x.errorAt(&name[0], sqlstate.Unsupported, "a statement or a transaction can change only one job, "+
				"and this one changes %s", edited.Job)
		}
	}
	return nil
}

// jobOfRelation is findEditedJob for one name of a view or an index.
func (x *execution) jobOfRelation(ctx context.Context, name []parser.Ident) (*published.Catalog, error) {
	if len(name) == 3 && name[0].Normalized() != x.Database {
		if c, err := x.catalogOf(ctx, name[0].Normalized()); c != nil || err != nil {
			return c, err
		}
	}
	created, creates := x.Tree.(*parser.CreateView)
	// Only the owner can create a durable object in the DB. Any session may have a temporary one.
	isOfDB := (creates && x.access.isOwner()) || (!creates && x.isLocal(name))
	if len(name) > 1 {
		schema := name[len(name)-2].Normalized()
		_, isTable := x.Tree.(*parser.CreateTable)
		if schema == namespace.Public && (isOfDB || isTable) {
			return nil, nil
		}
		c, err := x.jobOfSchema(ctx, schema)
		if c != nil && c.Job != schema && !c.Plan.TakesRequests() {
			return nil, nil
		}
		return c, err
	}
	if isOfDB && creates && !created.Materialized { // it may read files, which no job allows
		return nil, nil
	}
	var first *published.Catalog
	for _, schema := range x.searchPath() {
		if schema == namespace.Public && isOfDB {
			return nil, nil
		}
		c, err := x.jobOfSchema(ctx, schema)
		if err != nil {
			return nil, err
		}
		if c == nil || !c.Plan.TakesRequests() {
			continue
		}
		names, script := x.draftOf(c)
		if (creates && names.HasSchema(schema)) || (!creates && hasObject(names, script, schema, name[0])) {
			return c, nil
		}
		first = cmp.Or(first, c)
	}
	// The DB would merely say that it cannot run the statement.
	if _, renames := x.Tree.(*parser.Rename); x.grants != nil || (renames && !isOfDB) {
		return first, nil
	}
	return nil, nil
}

func concernsSchema(tree parser.Statement) bool {
	switch n := tree.(type) {
	case *parser.CreateSchema:
		return true
	case *parser.Drop:
		return n.Kind == "schema"
	case *parser.Rename:
		return n.Kind == "schema"
	}
	return false
}

// jobOfSchemaStatement returns the session's database, unless the statement creates a schema that
// exists. That needs no grant, because dbt begins with it.
func (x *execution) jobOfSchemaStatement(ctx context.Context) (*published.Catalog, error) {
	if c, ok := x.Tree.(*parser.CreateSchema); ok {
		exists, err := x.hasSchema(ctx, c.Name.Normalized())
		if err != nil || exists {
			return nil, err
		}
	}
	return x.databaseCatalog(ctx)
}

// hasSchema reports whether the user sees a schema or a job with a name. The caller holds the lock.
func (x *execution) hasSchema(ctx context.Context, name string) (bool, error) {
	if name == namespace.Public {
		return true, nil
	}
	c, err := x.jobOfSchema(ctx, name)
	if c == nil || c.Job == name {
		return c != nil, err
	}
	names, _ := x.draftOf(c)
	return names.HasSchema(name) && slices.Contains(c.VisibleSchemas(), name), nil
}

// jobOfSchema returns the session's database, unless that lacks a schema and a job has its name.
// The result may be nil.
func (x *execution) jobOfSchema(ctx context.Context, schema string) (*published.Catalog, error) {
	known, err := x.knownDatabase(ctx)
	if err != nil {
		return nil, err
	}
	if c, err := x.catalogOf(ctx, known); err != nil || (c != nil && c.HasSchema(schema)) {
		return c, err
	}
	if c, err := x.catalogOf(ctx, schema); err != nil || c != nil {
		return c, err
	}
	return x.databaseCatalog(ctx)
}

// draftOf returns the names and the statements of a job, as the transaction has left them.
func (x *execution) draftOf(c *published.Catalog) (*namespace.Catalog, plan.Script) {
	if e := x.DeferredEdits().pending; e != nil && e.job == c.Job && e.draft.Script != nil {
		draft := &plan.Plan{Job: c.Job, Script: e.draft.Script, Mirrors: c.Plan.Mirrors}
		return namespace.Of(draft, nil), draft.Script
	}
	return c.Catalog.Catalog, c.Plan.Script
}

// hasObject reports whether a schema of the search path leads to a view or a client's index.
func hasObject(names *namespace.Catalog, script plan.Script, schema string, id parser.Ident) bool {
	isView := func(r *namespace.Relation) bool {
		return r.Kind == namespace.Materialized || r.Kind == namespace.DatabaseView || r.Statement != nil
	}
	r, _ := names.Resolve(namespace.Scope{Path: []string{schema}, Sees: isView}, parser.Identifiers([]parser.Ident{id}))
	return r != nil || slices.ContainsFunc(script, func(s plan.Statement) bool { return s.Client.Index == id.Normalized() })
}

// createSchema runs CREATE SCHEMA if that changes no job.
func (x *execution) createSchema(ctx context.Context, c *parser.CreateSchema) error {
	name := c.Name.Normalized()
	return x.locked(ctx, func() error {
		switch exists, err := x.hasSchema(ctx, name); {
		case err != nil:
			return err
		case !exists:
			return x.at(&c.Name, x.errNoDatabase())
		case !c.IfNotExists:
			return x.errorAt(&c.Name, sqlstate.DuplicateSchema, "the schema %q already exists", name)
		}
		return nil
	})
}

func (x *execution) errNoDatabase() error {
	return problem(sqlstate.Unsupported, "a schema belongs to a job, and there is no job %q: connect with the name of "+
		"a job as the database", x.Database)
}
