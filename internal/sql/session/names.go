package session

import (
	"cmp"
	"context"
	"slices"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
	"github.com/sabot-stream/sabot/internal/sql/published"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/view"
)

// A job is a database, and package namespace resolves the names in it. This file decides which job a
// name concerns: the session's database, or another job whose name takes the place of a schema.
// All of its methods need the lock.

// defaultDatabase is the Database of a session whose client has not named one.
const defaultDatabase = "sabot"

// databaseChoice remembers which job is the database of a session.
type databaseChoice struct {
	job       string // empty: none so far
	hasProbed bool   // for a job that Session.Database names
	hasListed bool   // the bucket, and has found jobs

	lacksMirror bool // when a statement without tables last opened the job
}

// knownDatabase is like database, but returns "" rather than list the bucket.
func (x *execution) knownDatabase(ctx context.Context) (string, error) {
	if x.db.opt.Job != "" {
		return x.db.opt.Job, nil
	}
	if !x.chosen.hasProbed && x.Database != defaultDatabase {
		c, err := x.catalogOf(ctx, x.Database)
		if x.isTemporary(ctx, err) {
			return "", err
		}
		x.chosen.hasProbed = true
		if c != nil || base.KindOf(err) == base.Corrupt { // S3 may deny access to a job that does not exist
			x.chosen.job = x.Database
		}
	}
	return cmp.Or(x.chosen.job, x.db.opt.DefaultJob), nil
}

// isTemporary reports whether another attempt might succeed after an error, which may be nil.
func (x *execution) isTemporary(ctx context.Context, err error) bool {
	return err != nil && (x.outdated || ctx.Err() != nil || objstore.IsTransient(err))
}

// database returns the job that Session.Database names, or else the default job, or else the only
// one that the user may read. It returns "" if there is none.
func (x *execution) database(ctx context.Context) (string, error) {
	job, err := x.knownDatabase(ctx)
	if job != "" || err != nil || x.chosen.hasListed || x.jobs.Bucket == nil {
		return job, err
	}
	jobs, err := x.jobNames(ctx)
	switch {
	case x.isTemporary(ctx, err): // Without the permission to list, the session has no database.
		return "", err
	case slices.Contains(jobs, x.Database):
		x.chosen.job = x.Database
	case len(jobs) == 1:
		x.chosen.job = jobs[0]
	}
	x.chosen.hasListed = len(jobs) > 0
	return x.chosen.job, nil
}

// jobNames returns the jobs that the user may read. It lists all objects of the bucket.
func (x *execution) jobNames(ctx context.Context) ([]string, error) {
	type jobNames struct{}
	return fetch(x, jobNames{}, func() ([]string, error) { return x.jobs.Names(ctx) })
}

// catalogOfJob is the key under which catalogOf keeps its result.
type catalogOfJob string

// catalogOf returns the catalog of a job, or nil if the user sees no such job.
func (x *execution) catalogOf(ctx context.Context, job string) (*published.Catalog, error) {
	if x.jobs.Bucket == nil || job == "" {
		return nil, nil
	}
	return fetch(x, catalogOfJob(job), func() (*published.Catalog, error) {
		defer x.watchJob(job)
		return x.jobs.Catalog(ctx, job)
	})
}

// databaseCatalog returns the catalog of the session's database, or nil.
func (x *execution) databaseCatalog(ctx context.Context) (*published.Catalog, error) {
	job, err := x.database(ctx)
	if err != nil {
		return nil, err
	}
	return x.catalogOf(ctx, job)
}

// searchPath returns the schemas of the setting, and the only job that the DB shows, if any.
func (s *Session) searchPath() []string {
	if s.db.opt.Job != "" {
		return append(s.Settings.SearchPath(), s.db.opt.Job)
	}
	return s.Settings.SearchPath()
}

// jobRelation is the result of looking for a name in a job.
type jobRelation struct {
	job   string              // empty if there is no such job
	named *namespace.Relation // nil if there is no such relation
	view  *view.Materialized  // if it is one
	table *view.MirroredTable // likewise

	catalog *published.Catalog // that has the relation
}

// finder looks for a relation in a commit of a job. It returns nil if there is none.
type finder func(*published.Catalog) (*namespace.Relation, error)

// in applies the finder to a catalog, which may be nil.
func (find finder) in(c *published.Catalog) (jobRelation, error) {
	if c == nil {
		return jobRelation{}, nil
	}
	r, err := find(c)
	if !c.Sees(r) {
		return jobRelation{job: c.Job}, err
	}
	return jobRelation{job: c.Job, named: r, view: c.Views[r.Target], table: c.Tables[r.Target], catalog: c}, nil
}

func (x *execution) finderOf(name []parser.Ident) finder {
	return func(c *published.Catalog) (*namespace.Relation, error) {
		return c.Resolve(c.Scope(x.searchPath()...), parser.Identifiers(name))
	}
}

// opener chooses a commit of a job, and applies a finder to it.
type opener func(ctx context.Context, job string, find finder) (jobRelation, error)

// findIn is the opener that never refreshes a job.
func (x *execution) findIn(ctx context.Context, job string, find finder) (jobRelation, error) {
	c, err := x.catalogOf(ctx, job)
	if err == nil {
		err = x.adoptDefaults(ctx, c)
	}
	if err != nil {
		return jobRelation{}, err
	}
	return find.in(c)
}

// findInJobs is searchJobs for a statement that reads no rows.
func (x *execution) findInJobs(ctx context.Context, name []parser.Ident) (jobRelation, error) {
	return x.searchJobs(ctx, name, x.findIn)
}

// findJobView is like findInJobs, but refuses any relation of a job that is not a materialized view.
func (x *execution) findJobView(ctx context.Context, name []parser.Ident) (string, *view.Materialized, error) {
	found, err := x.findInJobs(ctx, name)
	return found.job, found.view, cmp.Or(err, found.checkMaterialized())
}

// checkMaterialized returns an error if the relation exists, and is not a materialized view.
func (r jobRelation) checkMaterialized() error {
	switch {
	case r.table != nil:
		return errNotAView(r.table)
	case r.named != nil && r.view == nil:
		return problem(sqlstate.WrongObjectType, "%s.%s is a plain view, and this needs a materialized view",
			r.named.Schema, r.named.Name)
	}
	return nil
}

// searchJobs returns the relation of a job that a name denotes. If it returns neither a relation nor
// an error, the caller must look among the relations of the DB.
func (x *execution) searchJobs(ctx context.Context, name []parser.Ident, open opener) (found jobRelation, err error) {
	if bound, ok := x.bound[&name[0]]; ok {
		return bound.open(ctx, open)
	}
	if len(name) == 3 && name[0].Normalized() == x.Database && !x.isJob(ctx, x.Database) {
		name = name[1:] // dropDatabaseNames misses the name in REFRESH, for example
	}
	switch {
	case len(name) == 3:
		found, err = x.searchOtherDatabase(ctx, name, open)
	case x.jobs.Bucket == nil || len(name) > 3:
		return found, nil
	case len(name) == 1:
		found, err = x.searchAlongPath(ctx, name, open)
	case !x.isLocal(name):
		found, err = x.searchSchema(ctx, name[0].Normalized(), x.finderOf(name), open)
	}
	if found.named != nil {
		x.foundIn(name, found.job, found.named.Schema, found.named.Name)
	} else if err == nil && found.job != "" {
		err = x.explainMissing(ctx, found.job, name)
	}
	return found, err
}

func (x *execution) isJob(ctx context.Context, name string) bool {
	c, err := x.catalogOf(ctx, name)
	return c != nil || err != nil // the search reports the error
}

// isLocal reports whether a relation of the DB has a name.
func (x *execution) isLocal(name []parser.Ident) bool {
	if len(name) > 1 && name[0].Normalized() != namespace.Public { // saves building an error
		return false
	}
	_, err := x.lookup(name)
	return err == nil
}

// searchSchema looks in the session's database, and then in the job that is named like a schema. It
// lists the bucket only if there is no such job, because the only job would be that one.
func (x *execution) searchSchema(ctx context.Context, schema string, find finder, open opener) (jobRelation, error) {
	known, err := x.knownDatabase(ctx)
	if err != nil {
		return jobRelation{}, err
	}
	if found, err := open(ctx, known, find); found.named != nil || err != nil {
		return found, err
	}
	if found, err := open(ctx, schema, find); found.job != "" || err != nil {
		return found, err
	}
	job, err := x.database(ctx)
	if err != nil {
		return jobRelation{}, err
	}
	return open(ctx, job, find)
}

// searchAlongPath resolves a name without a schema.
func (x *execution) searchAlongPath(ctx context.Context, name []parser.Ident, open opener) (
	found jobRelation, err error) {
	var jobs []string
	path := x.searchPath()
	for i, schema := range path {
		find := func(c *published.Catalog) (*namespace.Relation, error) {
			r, err := c.OnPath(c.Scope(), schema, parser.Identifiers(name)[0])
			if r == nil {
				return nil, err
			}
			if err := c.CheckUnshadowed(r, path[:i]); err != nil {
				return nil, err
			}
			return r, nil
		}
		var job string
		if schema == namespace.Public && x.isLocal(name) {
			return jobRelation{}, nil
		} else if schema != namespace.Public {
			found, err = x.searchSchema(ctx, schema, find, open)
		} else if job, err = x.database(ctx); err == nil {
			found, err = open(ctx, job, find)
		}
		if found.named != nil || err != nil {
			return found, err
		}
		if found.job != "" {
			jobs = append(jobs, found.job)
		}
	}
	if x.isLocal(name) {
		return jobRelation{}, nil
	}
	for _, job := range jobs { // in the schemas that the path implies
		if found, err = open(ctx, job, x.finderOf(name)); found.named != nil || err != nil {
			break
		}
	}
	return found, err
}

// searchOtherDatabase resolves job.schema.name and mirror.schema.table.
func (x *execution) searchOtherDatabase(ctx context.Context, name []parser.Ident, open opener) (jobRelation, error) {
	first := name[0].Normalized()
	if found, err := open(ctx, first, x.finderOf(name)); found.job != "" || err != nil {
		return found, err
	}
	job, err := x.database(ctx)
	if err != nil {
		return jobRelation{}, err
	}
	found, err := open(ctx, job, x.finderOf(name))
	if err != nil || (found.named != nil && found.named.Target.Mirror == first) {
		return found, err
	}
	return jobRelation{}, x.errOtherDatabase(name)
}

func (x *execution) errOtherDatabase(name []parser.Ident) error {
	return problem(sqlstate.Unsupported, "the database of this session is %q, not %q: omit its name", x.Database,
		name[0].Normalized())
}

// explainMissing returns the error for a name that a job lacks, or nil if it has nothing to add to
// that of the DB.
func (x *execution) explainMissing(ctx context.Context, job string, name []parser.Ident) error {
	c, err := x.catalogOf(ctx, job)
	if c == nil {
		return err
	}
	var views, all []string
	id, schema := parser.Identifiers(name)[len(name)-1], x.db.opt.Job
	if len(name) > 1 {
		schema = name[len(name)-2].Normalized()
	}
	for _, r := range c.Listed() {
		all = append(all, r.Name)
		if !r.IsMirrored() {
			views = append(views, r.Target.Name)
		}
	}
	unseen, _ := c.Resolve(namespace.Scope{Path: x.searchPath()}, parser.Identifiers(name))
	if unseen != nil && unseen.Kind == namespace.CopiedTable && x.grants.Covers(job) {
		return problem(sqlstate.UndefinedTable, "mirror %q copies table %s.%s to its destination, so only a materialized "+
			"view can read it here", unseen.Target.Mirror, unseen.Schema, unseen.Name)
	}
	switch hint := cmp.Or(c.Elsewhere(c.Scope(), id), base.DidYouMean(id.Name, all)); {
	case schema == job:
		return problem(sqlstate.UndefinedTable, "job %s has no view %q among %q%s", job, id.Name, views, hint)
	case len(name) == 1 && hint != "":
		return problem(sqlstate.UndefinedTable, "there is no table or view %q%s", name[0].Name, hint)
	case slices.Contains(c.VisibleSchemas(), schema):
		return problem(sqlstate.UndefinedTable, "there is no table or view %s.%s%s", schema, id.Name, hint)
	}
	return nil
}
