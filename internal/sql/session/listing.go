package session

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/control/clientview"
	"github.com/sabot-stream/sabot/internal/expr/strfunc"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/namespace"
	"github.com/sabot-stream/sabot/internal/sql/pgcatalog"
	"github.com/sabot-stream/sabot/internal/sql/published"
)

// listJobs describes all relations of the session's database, and the views of the other jobs. It
// lists all objects of the bucket. The caller holds the lock.
func (x *execution) listJobs(ctx context.Context) (l pgcatalog.Listing, err error) {
	l.Path = x.Settings.SearchPath()
	if x.jobs.Bucket == nil {
		return l, nil
	}
	x.watch(always)
	if l.Databases, err = x.jobNames(ctx); err != nil {
		return l, err
	}
	type allJobs struct{}
	_, err = fetch(x, allJobs{}, func() (struct{}, error) {
		x.jobs.OpenAll(ctx, l.Databases)
		return struct{}{}, nil
	})
	if err != nil {
		return l, err
	}
	database, err := x.database(ctx)
	if err != nil {
		return l, err
	}
	for _, job := range l.Databases {
		c, err := x.catalogOf(ctx, job)
		if kind := base.KindOf(err); err != nil && kind != base.Invalid && kind != base.Corrupt {
			return l, err // a single unreadable job fails only the queries that name it
		}
		if c == nil {
			continue
		}
		if job == database {
			if err := x.describeDatabaseViews(ctx, c); err != nil {
				return l, err
			}
		}
		relations := jobListing{x, c, database}.relations(ctx)
		if job != database {
			l.Relations = append(l.Relations, relations...)
			continue
		}
		l.Relations = append(relations, l.Relations...)
		l.Schemas, l.Path = c.VisibleSchemas(), c.SearchPath(l.Path)
	}
	return l, nil
}

// jobListing describes the relations of one job.
type jobListing struct {
	x *execution
	*published.Catalog
	database string // of the session
}

// listedName returns the schema and the name of a relation in pg_catalog. Any job other than the
// session's database is a single schema.
func listedName(database, job string, r *namespace.Relation) [2]string {
	if job == database {
		return [2]string{r.Schema, r.Name}
	}
	return [2]string{job, r.Target.Name}
}

func (l jobListing) relations(ctx context.Context) (all []pgcatalog.Relation) {
	var shares map[string]float64
	if len(l.Views) > 0 && l.x.grants.Covers(l.Job) { // a share also reveals the load of the other views
		shares = checkpoint.WorkShares(l.x.jobs.View(l.Job).Manifest())
	}
	for _, r := range l.Listed() {
		if r.IsMirrored() && l.Job != l.database {
			continue
		}
		if r.Kind == namespace.DatabaseView && l.DescribeView(r.Target) == nil {
			continue // No query could read it.
		}
		d := l.describe(ctx, r)
		if share, ok := shares[d.JobView]; ok {
			d.CPUShare = &share
		}
		all = append(all, d)
	}
	return all
}

// describe returns the entry of pg_catalog for a relation that the user sees.
func (l jobListing) describe(ctx context.Context, r *namespace.Relation) (d pgcatalog.Relation) {
	switch r.Kind {
	case namespace.Table:
		t, excluded := l.Tables[r.Target], excludedFrom(l.Plan, r.Target)
		d = pgcatalog.Relation{Kind: "table", Columns: listedColumns(t, excluded), Key: t.Key, Uncapturable: t.Problem != ""}
		for _, c := range excluded {
			d.Excluded = append(d.Excluded, c.Name)
		}
		for _, column := range t.Key {
			d.NotNull = append(d.NotNull, d.Columns.FieldIndices(column)...)
		}
	case namespace.DatabaseView:
		return l.describeDatabaseView(r)
	case namespace.PlainView:
		d = pgcatalog.Relation{Kind: "view", Columns: columnsOfPlainView(l.Plan, r.Target.Name), Query: r.Statement.Query,
			Comments: l.Plan.Script.CommentsOn(r.Target.Name)}
	default:
		d = l.x.describeJobView(ctx, l.Job, l.Views[r.Target])
	}
	name := listedName(l.database, l.Job, r)
	d.Schema, d.Name = name[0], name[1]
	if query := d.Query; query != "" {
		d.Query = l.definition(r, query)
		d.Inputs = func() (inputs [][2]string) {
			for _, t := range l.targetsOf(r, query) {
				inputs = append(inputs, l.nameOf(t))
			}
			return inputs
		}
	}
	return d
}

// nameOf is listedName for the target of a name.
func (l jobListing) nameOf(t plan.Target) [2]string {
	if r := l.Find(t); r != nil {
		return listedName(l.database, l.Job, r)
	}
	return [2]string{t.Job, t.Name}
}

// targetsOf returns the relations that the query of a view names, by their spellings.
func (l jobListing) targetsOf(r *namespace.Relation, query string) map[plan.NameList]plan.Target {
	if r.Statement != nil && r.Statement.Client.Bound != "" {
		return l.Plan.TargetsOf(r.Statement.Client)
	}
	tables, ok := tablesIn(query)
	if !ok { // It has been redacted, and may name anything.
		return map[plan.NameList]plan.Target{"": {Job: "?"}}
	}
	bound, targets := l.Plan.Bound.Targets(), map[plan.NameList]plan.Target{}
	for _, table := range tables {
		spelling, last := parser.Spelling(table.Name), len(table.Name)-1
		written := plan.Target{Name: table.Name[last].Normalized()}
		if schema := table.Name[0].Normalized(); last > 0 && schema != l.Job && schema != namespace.Public {
			written.Job = schema
		}
		targets[spelling] = cmp.Or(bound[spelling], written)
	}
	return targets
}

// tablesIn is parser.TablesOf for a string. It reports whether the string is a query.
func tablesIn(query string) ([]*parser.TableRef, bool) {
	if trees, err := parser.ParseScript(query); err == nil && len(trees) == 1 {
		if q, ok := trees[0].(*parser.Query); ok {
			return parser.TablesOf(q), true
		}
	}
	return nil, false
}

// definition returns the query of a view with the current names of its inputs, or "" if it names a
// relation that the user may not know of.
func (l jobListing) definition(r *namespace.Relation, query string) string {
	if r.Statement == nil && l.x.grants == nil { // saves parsing it
		return query
	}
	moved := map[plan.NameList]*namespace.Relation{}
	for spelling, t := range l.targetsOf(r, query) {
		if !l.IsGranted(t) {
			return ""
		}
		var name []plan.Identifier
		for _, part := range spelling.Names() {
			name = append(name, plan.Identifier{Name: part})
		}
		if input := l.Find(t); input != nil && r.Statement != nil && name != nil {
			scope := namespace.Scope{Path: clientview.PathOf(l.Job, r.Statement.Client)}
			if now, _ := l.Resolve(scope, name); now != input {
				moved[spelling] = input
			}
		}
	}
	if len(moved) == 0 {
		return query
	}
	return respell(query, moved)
}

// respell replaces some names of tables in a query.
func respell(query string, moved map[plan.NameList]*namespace.Relation) string {
	tables, _ := tablesIn(query)
	slices.SortFunc(tables, func(a, b *parser.TableRef) int { return a.Start - b.Start })
	var out strings.Builder
	done := 0
	for _, table := range tables {
		r, old := moved[parser.Spelling(table.Name)], table.Name[len(table.Name)-1]
		if r == nil || table.Start < done { // the parser repeats some subqueries
			continue
		}
		out.WriteString(query[done:table.Name[0].Start])
		out.WriteString(strfunc.QuoteIdentifier(r.Schema) + "." + strfunc.QuoteIdentifier(r.Name))
		out.WriteString(query[old.End:table.End])
		if table.MayHaveAlias && table.Alias.Name.Name == "" && r.Name != old.Normalized() { // columns may use the old name
			out.WriteString(" AS " + strfunc.QuoteIdentifier(old.Normalized()))
		}
		done = table.End
	}
	return out.String() + query[done:]
}
