package session

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/dustin/go-humanize/english"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/sql/declared"
	"github.com/sabot-stream/sabot/view"
)

// createIndex accepts an index of a table or a materialized view in memory, where it has no effect. Only
// a job can give its views an index.
func (x *execution) createIndex(ctx context.Context, c *parser.CreateIndex) error {
	job, v, err := x.findJobView(ctx, c.Table)
	if err != nil {
		return x.at(&c.Table[0], err)
	}
	if v != nil {
		return x.errorAt(&c.Table[0], sqlstate.Unsupported, "%s.%s is in the bucket, which queries only read: add this "+
			"statement to the SQL of the job, and start the job again", job, v.Name)
	}
	r, err := x.relation(c.Table)
	if err == nil {
		err = x.checkOwner(r)
	}
	if err == nil && r.table == nil && r.materialized == nil {
		err = problem(sqlstate.WrongObjectType, "%q cannot have an index, because its rows are not stored", r.name)
	}
	if err == nil && c.Unique {
		err = problem(sqlstate.Unsupported, "CREATE UNIQUE INDEX is not supported outside of a job: remove UNIQUE, or "+
			"declare a PRIMARY KEY in the table")
	} else if err == nil && c.Method != "" {
		return declared.CheckIndex(x.Source, c)
	}
	return x.at(&c.Table[0], err)
}

// dropIndexes refuses to drop the index of a job's view. Any other name has no index to drop.
func (x *execution) dropIndexes(ctx context.Context, d *parser.Drop) error {
	for _, name := range d.Names {
		id, jobs := name[len(name)-1], x.searchPath()
		if len(name) > 1 {
			jobs = []string{name[len(name)-2].Normalized()}
		}
		hasIndex := func(v *view.Materialized) bool {
			return slices.ContainsFunc(v.Indexes(), func(index *view.Index) bool { return index.Name == id.Normalized() })
		}
		for _, job := range jobs {
			c, err := x.catalogOf(ctx, job)
			if err != nil {
				return err
			}
			if c != nil && slices.ContainsFunc(slices.Collect(maps.Values(c.Views)), hasIndex) {
				return x.errorAt(&name[0], sqlstate.Unsupported, "%s.%s is in the bucket, which queries only read: "+
					"remove its CREATE INDEX from the SQL of the job, and start the job again", job, id.Normalized())
			}
		}
	}
	return nil
}

// describeViolations returns a warning for each unique index of a view that has duplicates.
func describeViolations(name string, indexes []*view.Index) (warnings []string) {
	for _, index := range indexes {
		if index.Duplicates > 0 {
			warnings = append(warnings, fmt.Sprintf("view %s violates its unique index %q: it has %s", name, index.Name,
				english.Plural(int(index.Duplicates), "duplicate", "")))
		}
	}
	return warnings
}
