package session

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/control/clientview"
	"github.com/sabot-stream/sabot/internal/expr/strfunc"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/sql/pgcatalog"
	"github.com/sabot-stream/sabot/internal/sql/published"
	"github.com/sabot-stream/sabot/internal/sql/settings"
	"github.com/sabot-stream/sabot/internal/sql/sourcedb"
)

// A session has the default settings and the definitions of the database that its job mirrors. It
// takes them from the job's plan. If the client has named no job, the session must list the bucket.

// adoptFirstDefaults is adoptDefaults for a statement that may read no relation of a job.
func (x *execution) adoptFirstDefaults(ctx context.Context) error {
	show, isShow := x.Tree.(*parser.Show)
	asks := isShow && settings.FollowsDatabase(show.Name)
	if x.jobs.Bucket == nil || (x.hasDefaults && !asks) {
		return nil
	}
	isNeeded := asks || x.needsZoneFirst()
	if _, isQuery := x.Tree.(*parser.Query); !isNeeded && (!isQuery || x.chosen.hasProbed) {
		return nil
	}
	err := x.locked(ctx, func() error {
		job, err := x.knownDatabase(ctx)
		if isNeeded {
			job, err = x.database(ctx)
		}
		if err != nil {
			return err
		}
		c, err := x.catalogOf(ctx, job)
		if _, mustBeFresh := x.Settings.MaxStaleness(); asks && mustBeFresh && c != nil && x.mayHaveOldDefaults(job, c.Plan) {
			// If the job cannot be reached, the last listing is all that is known.
			_, _ = fetch(x, syncOfJob(job), func() (struct{}, error) { return struct{}{}, x.syncDefaults(ctx, job) })
			c, err = x.catalogOf(ctx, job)
		}
		if x.isTemporary(ctx, err) { // A statement that reads the job reports any other error.
			return err
		}
		err = x.adoptDefaults(ctx, c)
		x.hasDefaults = err == nil && (isNeeded || job != "")
		return err
	})
	if !isNeeded {
		return nil
	}
	return err
}

// needsZoneFirst reports whether the statement may use the default time zone without opening a job.
// A health check such as SELECT 1 does not, and neither does a shell's work on its own tables.
func (x *execution) needsZoneFirst() bool {
	if x.Settings.IsChosen("timezone") {
		return false
	}
	var computes, readsOwn, readsJob bool
	_ = parser.Walk(x.Tree, func(node parser.Statement, _ int) error { // The visitor never fails.
		switch n := node.(type) {
		case *parser.Call, *parser.Cast, *parser.Name, *parser.Parameter:
			computes = true
		case *parser.FileRef, *parser.Insert:
			readsOwn = true
		case *parser.TableRef:
			ownSchemas := []string{namespace.Public, "pg_catalog", "pg_temp", "information_schema"}
			if len(n.Name) == 1 || slices.Contains(ownSchemas, n.Name[len(n.Name)-2].Normalized()) {
				readsOwn = true
			} else {
				readsJob = true
			}
		}
		return nil
	})
	if _, isQuery := x.Tree.(*parser.Query); !x.IsRemote && (readsOwn || !isQuery) {
		return false
	}
	return (computes || readsOwn) && !readsJob
}

// adoptDefaults takes the settings and the search path from a job, if that is the session's
// database. If they change, the binding starts over. c may be nil. The caller holds the lock.
func (x *execution) adoptDefaults(ctx context.Context, c *published.Catalog) error {
	if x.outdated { // The binder ignores some errors, and must not continue with the earlier zone.
		return errOutdated
	}
	if c == nil {
		return nil
	}
	defaults, next := c.Plan.Defaults(), x.Settings
	next.SetDatabase(defaults.Settings)
	_ = next.SetDefault("search_path", pathSetting(plan.DefaultPath(defaults)))
	if next.HasDefaultsOf(x.Settings) {
		if _, isQuery := x.Tree.(*parser.Query); isQuery { // A listing could find no other job to be the only one.
			x.hasDefaults = true
		}
		return nil
	}
	if database, err := x.database(ctx); database != c.Job {
		return err
	}
	x.Settings, x.outdated = next, true
	return errOutdated
}

// pathSetting returns the search_path for a result of plan.DefaultPath, or "" for the usual one.
func pathSetting(schemas []string) string {
	if len(schemas) == 1 {
		return ""
	}
	var quoted []string
	for _, schema := range schemas {
		quoted = append(quoted, strfunc.QuoteIdentifier(schema))
	}
	return strings.Join(quoted, ", ")
}

// hasDefaultPathOf reports whether the session takes its search path from a job. The caller holds the lock.
func (x *execution) hasDefaultPathOf(ctx context.Context, c *published.Catalog) (bool, error) {
	// IsChosen misses an empty path, and a session that has no database keeps the built-in one.
	if x.Settings.IsChosen("search_path") || !slices.Equal(x.Settings.SearchPath(), plan.DefaultPath(c.Plan.Defaults())) {
		return false, nil
	}
	job, err := x.knownDatabase(ctx)
	return job == "" || job == c.Job, err
}

// mayHaveOldDefaults reports whether the defaults in the plan of a job may have changed before the session began.
// One check settles that, because a session of PostgreSQL would not notice a later change either.
func (s *Session) mayHaveOldDefaults(job string, p *plan.Plan) bool {
	return len(p.Mirrors) > 0 && !slices.Contains(s.checkedJobs, job)
}

// databasesOf returns the definitions of a job, as the statement's own text sees them.
func (s *snapshot) databasesOf(c *published.Catalog) sourcedb.Databases {
	read := func(t plan.Target) (binder.Entry, error) {
		found, err := s.openToRead(func(open opener) (jobRelation, error) {
			return open(s.ctx, c.Job, func(c *published.Catalog) (*namespace.Relation, error) { return c.Find(t), nil })
		})
		s.check(0)
		if err != nil {
			return binder.Entry{}, err
		}
		if found.table == nil {
			return binder.Entry{}, problem(sqlstate.InsufficientPrivilege, "it reads a table that this session cannot query")
		}
		s.inlinesView = true
		return s.entryOf(found)
	}
	return sourcedb.Databases{Mirrors: c.Plan.Mirrors, Path: c.SearchPath(s.searchPath()), Edition: plan.CurrentNames,
		Read: read}
}

// definingJob returns the job whose database defines the functions, operators and collation of the statement, or
// nil. That is the job of its first relation, or else the session's database.
func (s *snapshot) definingJob() *published.Catalog {
	if s.firstJob != nil || s.hasSought {
		return s.firstJob
	}
	s.hasSought = true
	// Health checks such as SELECT now() should not depend on the bucket without a reason.
	if s.jobs.Bucket == nil || s.chosen.lacksMirror || !s.mayUseDefinitions() {
		return nil
	}
	c, err := s.databaseCatalog(s.ctx) // If this fails, the built-in names still work.
	s.restartIfOutdated()
	s.chosen.lacksMirror = err == nil && c != nil && len(c.Plan.Mirrors) == 0
	if c != nil && !s.chosen.lacksMirror {
		s.firstJob = c
	}
	return s.firstJob
}

// mayUseDefinitions reports whether a statement that reads no job computes anything. It omits the queries of
// drivers about the catalog, and a shell's work on its own tables and files.
func (x *execution) mayUseDefinitions() bool {
	_, isQuery := x.Tree.(*parser.Query)
	var computes, readsCatalog, readsOwn bool
	ctes := map[string]bool{}
	_ = parser.Walk(x.Tree, func(node parser.Statement, _ int) error { // The visitor never fails.
		switch n := node.(type) {
		case *parser.Call, *parser.Cast, *parser.Operation:
			computes = true
		case *parser.Query:
			for _, cte := range n.With {
				ctes[cte.Name.Normalized()] = true
			}
		case *parser.FileRef:
			readsOwn = true
		case *parser.TableRef:
			first := n.Name[0].Normalized()
			readsOwn = readsOwn || !ctes[first]
			readsCatalog = readsCatalog || strings.HasPrefix(first, "pg_") || first == "information_schema"
		}
		return nil
	})
	return computes && !readsCatalog && (x.IsRemote || (isQuery && !readsOwn))
}

// databases returns the functions and types that the statement can name. Their text may reveal any
// table, so they need a grant for the whole job.
func (s *snapshot) databases(mayOpen bool) sourcedb.Databases {
	c := s.definingJob()
	if c == nil && mayOpen {
		c, _ = s.databaseCatalog(s.ctx) // The binder reports an unknown name.
	}
	isUsable := c != nil && len(c.Plan.Mirrors) > 0 && s.grants.Covers(c.Job) && s.adoptDefaults(s.ctx, c) == nil
	s.restartIfOutdated()
	if !isUsable {
		return sourcedb.Databases{}
	}
	return s.databasesOf(c)
}

// restartIfOutdated fails the binding, so that it starts over. Otherwise it could succeed with a built-in
// function in place of the database's.
func (s *snapshot) restartIfOutdated() {
	if s.outdated {
		panic(&parser.Error{Message: errOutdated.Error()})
	}
}

// DatabaseFunctions implements binder.DatabaseCatalog.
func (s *snapshot) DatabaseFunctions(name parser.FunctionName) []*binder.Function {
	if s.jobs.Bucket == nil || name.Schema == "pg_catalog" || name.Schema == "information_schema" {
		return nil
	}
	isUnknown := s.firstJob == nil && !pgcatalog.InPostgres(name.Name) && !binder.IsBuiltIn(name.Name)
	return s.databases(isUnknown || name.Schema != "").DatabaseFunctions(name)
}

// DatabaseType implements binder.DatabaseCatalog.
func (s *snapshot) DatabaseType(name *parser.TypeName) (*parser.UserType, error) {
	if !s.runsOnce() {
		return nil, nil
	}
	_, unknown := name.Type()
	return s.databases(unknown != nil || name.Schema != "").DatabaseType(name)
}

// DatabaseOperators implements binder.DatabaseCatalog.
func (s *snapshot) DatabaseOperators() []binder.Operator {
	if s.definingJob() == nil {
		return nil
	}
	return s.databasesOf(s.firstJob).DatabaseOperators() // Unlike functions, they have no text that needs a grant.
}

// DatabaseCollation implements binder.DatabaseCatalog.
func (s *snapshot) DatabaseCollation() string {
	if s.definingJob() == nil {
		return ""
	}
	return s.databasesOf(s.firstJob).DatabaseCollation()
}

// insideView is the binder.Catalog of a client's plain view, which sees its own edition of the names.
type insideView struct {
	*snapshot
	own    sourcedb.Databases
	inputs map[plan.NameList][]string // as in plan.Client.Inputs
}

// inside returns a plain view with that catalog.
func (s *snapshot) inside(found jobRelation, view binder.View) *binder.View {
	client, own := found.named.Statement.Client, s.databasesOf(found.catalog)
	own.Path = found.catalog.SearchPath(clientview.PathOf(found.job, client))
	own.Edition = client.Edition
	view.Catalog = insideView{s, own, client.Inputs.ByInput()}
	return &view
}

// Relation implements binder.Catalog.
func (v insideView) Relation(name []parser.Ident) (binder.Entry, error) {
	entry, err := v.snapshot.Relation(name)
	if original, ok := v.inputs[parser.Spelling(name)]; ok {
		entry.Choose = func([]string) []string { return original }
	}
	target := v.bound[&name[0]].target
	if err != nil || target.Mirror == "" {
		return entry, err
	}
	if entry.Table == nil {
		return binder.Entry{View: cmp.Or(v.own.View(target), entry.View)}, nil
	}
	t, _ := (&plan.Plan{Mirrors: v.own.Mirrors}).MirrorOf(target.Mirror).Table(target.Schema, target.Name)
	current := sourcedb.CurrentColumns(t, entry.Table.Schema, connectors.Identity{})
	entry.Names = clientview.OriginalColumns(t, v.own.Edition, current)
	entry.FieldNames = current
	entry.ExcludedNames = t.ExcludedNamesIn(v.own.Edition, entry.Excluded)
	return entry, nil
}

// DatabaseFunctions implements binder.DatabaseCatalog.
func (v insideView) DatabaseFunctions(name parser.FunctionName) []*binder.Function {
	return v.own.DatabaseFunctions(name)
}

// DatabaseType implements binder.DatabaseCatalog.
func (v insideView) DatabaseType(name *parser.TypeName) (*parser.UserType, error) {
	return v.own.DatabaseType(name)
}

// DatabaseOperators implements binder.DatabaseCatalog.
func (v insideView) DatabaseOperators() []binder.Operator { return v.own.DatabaseOperators() }

// DatabaseCollation implements binder.DatabaseCatalog.
func (v insideView) DatabaseCollation() string { return v.own.DatabaseCollation() }

// describeDatabaseViews fills the cache of published.Catalog.DescribeView, oldest first, while other
// statements can run. The caller holds the lock.
func (x *execution) describeDatabaseViews(ctx context.Context, c *published.Catalog) error {
	type viewsOfDatabase struct{}
	_, err := fetch(x, viewsOfDatabase{}, func() (struct{}, error) {
		for _, m := range c.Plan.Mirrors {
			for _, d := range m.Definitions {
				if d.Kind == connectors.ViewDefinition && ctx.Err() == nil {
					c.DescribeView(plan.Target{Mirror: m.Name, Schema: d.Schema, Name: d.Name})
				}
			}
		}
		return struct{}{}, context.Cause(ctx)
	})
	if x.jobs.OmitsViews {
		x.warn("the catalog omits some views of the mirrored database until it has had time to compile them")
	}
	return err
}

// describeDatabaseView returns the entry of pg_catalog for a view of a mirrored database.
func (l jobListing) describeDatabaseView(r *namespace.Relation) pgcatalog.Relation {
	d := pgcatalog.Relation{Schema: r.Schema, Name: r.Name, Kind: "view", Columns: arrow.NewSchema(nil, nil)}
	if described := l.DescribeView(r.Target); described != nil {
		d.Columns = described.Columns
	}
	if l.x.grants.Covers(l.Job) {
		view, _ := l.Plan.MirrorOf(r.Target.Mirror).View(r.Schema, r.Name)
		d.Query = view.SQL
	}
	return d
}
