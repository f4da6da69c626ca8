package session

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/control/clientview"
	"github.com/sabot-stream/sabot/internal/expr/strfunc"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/pgcatalog"
)

// showTables lists the tables and views that the session may read.
func (x *execution) showTables(ctx context.Context, s *parser.ShowTables, out Output) error {
	var all pgcatalog.Listing
	err := x.locked(ctx, func() (err error) {
		if s.Schema != nil {
			if err := x.checkSchema(ctx, s.Schema); err != nil {
				return err
			}
		}
		all, err = x.list(ctx)
		return err
	})
	if err != nil {
		return err
	}
	var rows [][]string
	for _, r := range all.Relations {
		if s.Schema == nil || s.Schema.Normalized() == r.Schema {
			rows = append(rows, []string{r.Schema, r.Name, r.Kind})
		}
	}
	slices.SortFunc(rows, slices.Compare)
	return writeStrings(out, []string{"schema", "name", "type"}, rows)
}

// checkSchema returns an error unless the user sees a schema. The caller holds the lock.
func (x *execution) checkSchema(ctx context.Context, schema *parser.Ident) error {
	switch schema.Normalized() {
	case "public":
		return nil
	case "pg_catalog", "information_schema":
		return x.errorAt(schema, sqlstate.Unsupported, "SHOW TABLES omits the system tables: query pg_class")
	}
	exists, err := x.hasSchema(ctx, schema.Normalized())
	if err == nil && !exists {
		return x.errorAt(schema, clientview.InvalidSchema, "there is no schema %q", schema.Name)
	}
	return err
}

// showCreate sends the definition of a table or view, as one value.
func (x *execution) showCreate(ctx context.Context, s *parser.ShowCreate, out Output) error {
	var text string
	err := x.locked(ctx, func() error {
		d, local, err := x.findListed(ctx, s.Name)
		if err != nil {
			return x.at(&s.Name[0], err)
		}
		if s.Kind != "" && s.Kind != d.Kind {
			return x.errorAt(&s.Name[0], sqlstate.WrongObjectType, "%q is a %s: use SHOW CREATE %s", d.Name, d.Kind,
				strings.ToUpper(d.Kind))
		}
		text, err = x.createStatement(d, local)
		return err
	})
	if err != nil {
		return err
	}
	return writeStrings(out, []string{"statement"}, [][]string{{text}})
}

// findListed resolves a name as a query does, and returns its entry of list, which applies the grants.
// For the view of a job, local is nil. The caller holds the lock.
func (x *execution) findListed(ctx context.Context, name []parser.Ident) (
	d pgcatalog.Relation, local *relation, err error) {
	found, err := x.findInJobs(ctx, name)
	if err != nil {
		return d, nil, err
	}
	if found.named != nil {
		c, err := x.catalogOf(ctx, found.job)
		if err != nil {
			return d, nil, err
		}
		return jobListing{x, c, found.job}.describe(ctx, found.named), nil, nil
	}
	if local, err = x.lookup(name); err != nil {
		return d, nil, err
	}
	d.Schema, d.Name = "public", local.name
	all, err := x.list(ctx)
	if err != nil {
		return d, nil, err
	}
	for _, r := range all.Relations {
		if r.Schema == d.Schema && r.Name == d.Name {
			return r, local, nil
		}
	}
	return d, nil, problem(sqlstate.UndefinedTable, "%s.%s has just been deleted", d.Schema, d.Name)
}

// createStatement returns as much of a definition as the session may see.
func (x *execution) createStatement(d pgcatalog.Relation, local *relation) (string, error) {
	var names, columns []string
	for _, f := range d.Columns.Fields() {
		name := strfunc.QuoteIdentifier(f.Name)
		names = append(names, name)
		columns = append(columns, "\n    "+name+" "+TypeName(f.Type))
	}
	// The name has no schema, so that the statement also fits into the script of a job.
	head := "CREATE " + strings.ToUpper(d.Kind) + " " + strfunc.QuoteIdentifier(d.Name)
	withColumns := fmt.Sprintf("%s (%s\n)", head, strings.Join(columns, ","))
	withQuery := fmt.Sprintf("%s (%s) AS\n%s", head, strings.Join(names, ", "), d.Query)

	switch {
	case d.Kind != "table" && d.Query == "":
		return withColumns + " /* its query is not SQL, or needs more grants */", nil
	case local == nil && d.Kind == "table":
		return withColumns + " /* a table of a mirror */", nil
	case local == nil: // the job has stored the query without its credentials
		return withQuery, nil
	case d.Kind != "table":
		return withoutCredentials(withQuery)
	case local.external != nil && !x.access.isOwner():
		return withColumns + " /* clients cannot see its connector */", nil
	case local.written == "": // the query of CREATE TABLE AS may name what the table is meant to hide
		return withColumns, nil
	}
	return withoutCredentials(local.written)
}
