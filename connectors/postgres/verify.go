package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
)

// changed returns the error that stops a job whose rows may no longer match the table.
func (t *capture) changed(kind connectors.ChangeKind, subject, format string, args ...any) error {
	return t.blame(connectors.Changed(kind, subject, fmt.Sprintf(format, args...)))
}

// blame names the source that an error from connectors.Changed concerns.
func (t *capture) blame(err error) error {
	if change, ok := errors.AsType[*connectors.ChangeError](err); ok {
		change.Source = t.Name
	}
	return fmt.Errorf("source %q: %w", t.Name, err)
}

// incomplete returns the error for a log that may lack changes of the table.
func (t *capture) incomplete(format string, args ...any) error {
	return t.changed(connectors.Incomplete, "the log of table "+t.source.Table, format, args...)
}

// altered returns the error for DDL that has changed the table's rows or their key.
func (t *capture) altered(format string, args ...any) error {
	return t.changed(connectors.Altered, "table "+t.source.Table, format, args...)
}

// verify compares the catalog with the definition in the table's position, and adopts harmless
// changes. If the position has no definition yet, it records one.
func (f *feed) verify(ctx context.Context, db *pgx.Conn, t *capture) error {
	c, err := t.source.readCatalog(ctx, db, f.publications(false))
	if err != nil {
		return fmt.Errorf("source %q: %w", t.Name, err)
	}
	was := t.at.Table
	if was != nil {
		if err := t.compare(was, c); err != nil {
			return err
		}
	}
	if err := t.checkPlan(c, db.Config().User); err != nil {
		return err
	}
	// A source that cannot take a new snapshot continues with the log, which needs the table
	// published.
	switch {
	case c.Published != nil:
	case !t.at.follows():
		return fmt.Errorf("publication %s no longer includes table %s", t.source.publication(), t.source.Table)
	case c.Publication.Version == "":
		return invalid("source %q: publication %s was dropped, so the server cannot decode the log. To continue "+
			"without the unread changes, run this SQL and start the job again:\n\n%s;\n", t.Name,
			t.source.publication(), dropSlot(f.slot))
	default:
		return invalid("source %q: publication %s does not include table %s. "+
			"Run this SQL and start the job again:\n\n%s;\n",
			t.Name, t.source.publication(), t.source.Table, t.source.publishTable(c))
	}
	if was != nil {
		why, err := t.repartitioned(ctx, db, was, c)
		if err != nil {
			return err
		}
		if why = cmp.Or(why, c.unpublishedSince(was)); why != "" {
			return f.resnapshot(ctx, t, why)
		}
	}
	// Record only the columns in use, so that DDL on other columns does not stop the job.
	now := c.definition
	used := now.withInputs(t.columns, now.Key)
	now.Columns = slices.DeleteFunc(now.Columns, func(c sourceColumn) bool { return !slices.Contains(used, c.Name) })
	t.define(&now, c)
	return nil
}

// compare returns an error if DDL has changed rows without the log, or has kept changes out of it.
func (t *capture) compare(was *definition, c *catalog) error {
	// The position has a record of its own, which also covers the time since the job started.
	var used []arrow.Field
	names := was.withInputs(t.columns, was.Key)
	for _, name := range names {
		used = append(used, arrow.Field{Name: name, Type: arrow.Null})
	}
	recorded := was.objectIDs("", t.source.Table).identity(connectors.Identity{})
	found := c.objectIDs("", t.source.Table).identity(recorded)
	if err := compareIdentities(recorded, found, arrow.NewSchema(used, nil)); err != nil {
		return t.blame(err)
	}
	if c.Published == nil || c.Publication.Version != was.Publication.Version ||
		noneLeft(was.Publication.Members, c.Publication.Members) {
		return t.incomplete("publication %s was altered or dropped", t.source.publication())
	}
	rewritten := c.File != was.File
	for _, old := range was.Columns {
		now := c.column(old.Name)
		switch {
		case !slices.Contains(names, old.Name):
		case now.Collation != old.Collation && now.Base == old.Base:
			return t.changed(connectors.Retyped, t.columnName(old.Name), "its collation is %q now",
				cmp.Or(now.Collation, "default"))
		case now.Base == old.Base && !containsAll(now.Labels, old.Labels): // also if an enum was renumbered
			return t.altered("the enum or composite type of column %s has changed", old.Name)
		case !now.readableAs(old.defaultType()), !now.decodes(old.Base):
			return t.changed(connectors.Retyped, t.columnName(old.Name), "it is %s now", c.table.column(old.Name).sqlType)
		case rewritten && now.Version != old.Version: // as in ALTER COLUMN ... TYPE ... USING
			return t.altered("column %s was altered and the table rewritten, which may have changed its values", old.Name)
		case now.Generated != old.Generated:
			return t.altered("the expression of the generated column %s has changed", old.Name)
		}
	}
	// Under the replica identity full, the log does not show that a table had no key for a while.
	if !slices.Equal(c.Key, was.Key) || (c.Constraints != nil && noneLeft(was.Constraints, c.Constraints)) {
		return t.altered("its key or replica identity has changed")
	}
	return nil
}

func (t *capture) columnName(name string) string {
	return fmt.Sprintf("column %q of table %s", name, t.source.Table)
}

// unpublishedSince describes how the table may have left its publication temporarily, or returns
// "". That is impossible while the publication names the table: the entry follows the table to
// another schema, and the server refuses SET UNLOGGED.
func (c *catalog) unpublishedSince(was *definition) string {
	const remedy = " (a publication that names the table avoids this)"
	switch {
	case slices.Contains(was.Publication.Members, c.Entry):
	case c.maybeUnloggedSince(was.storage):
		return "it was truncated or rewritten, and may have been unlogged" + remedy
	case !c.AllTables && was.Publication.Path != "" && was.Publication.Path != c.Publication.Path:
		return "it was moved to another schema or detached from its parent" + remedy
	}
	return ""
}

// noneLeft reports whether was is not empty and has no element in common with now.
func noneLeft(was, now []uint32) bool {
	return len(was) > 0 && !slices.ContainsFunc(was, func(id uint32) bool { return slices.Contains(now, id) })
}

// checkPlan returns an error if the table cannot provide the columns and the key that the job was
// planned with.
func (t *capture) checkPlan(c *catalog, user string) error {
	var f findings
	t.source.checkTable(&f, c, user)
	for i, name := range t.columns {
		want := t.Schema.Field(i).Type
		if column := c.column(name); column == nil {
			return t.changed(connectors.Dropped, t.columnName(name), "or renamed")
		} else if !column.readableAs(want) {
			return t.changed(connectors.Retyped, t.columnName(name), "it can no longer be read as %s", types.Name(want))
		}
	}
	for _, name := range c.withInputs(t.columns, c.Key) {
		switch column, p := c.column(name), c.Published; {
		case column == nil: // a system column, which checkGenerated reports
		case column.Generated != 0:
			t.source.checkGenerated(&f, c, column)
		case p != nil && p.Attnames != nil && !slices.Contains(p.Attnames, name):
			f.add("", "publication %s omits column %s of table %s: publish the column, or select only published "+
				"columns in the job", t.source.publication(), name, t.source.Table)
		}
	}
	if err := f.err(""); err != nil {
		return fmt.Errorf("source %q: %w", t.Name, err)
	}
	if !t.anyKey && !slices.Equal(c.Key, t.Key) {
		return t.altered("its key is no longer (%s)", strings.Join(t.Key, ", "))
	}
	return nil
}

// repartitioned describes a change to the table's partitions that added or removed rows without the
// log, or returns "" if there is none.
func (t *capture) repartitioned(ctx context.Context, db *pgx.Conn, was *definition, c *catalog) (string, error) {
	for _, old := range was.Partitions {
		switch now := c.partition(old.OID); {
		case t.source.InsertsOnly: // removed rows do not matter, but unlogged inserts do
			if now != nil && now.maybeUnloggedSince(old.storage) {
				return "a partition was truncated or rewritten, and may have been unlogged", nil
			}
		case now == nil || now.File != old.File || now.Version != old.Version:
			return "a partition was detached, dropped, truncated or rewritten", nil
		}
	}
	// Attaching a partitioned table brings its partitions along, however they were created.
	var added []int64
	attached := ""
	for _, child := range c.Children {
		if old := was.partition(child.OID); old == nil || old.Version != c.partition(child.OID).Version {
			// A table's first relfilenode equals its OID.
			if child.Leaf && !child.Attached && c.partition(child.OID).File != child.OID {
				return fmt.Sprintf("the new partition %s was truncated or rewritten", child.Name), nil
			}
			added = append(added, int64(child.OID))
			if child.Attached {
				attached = child.Name
			}
		}
	}
	if attached == "" {
		return "", nil
	}
	var filled bool
	err := db.QueryRow(ctx, `select coalesce(bool_or(pg_relation_size(p::oid) > 0), false)
		from unnest($1::bigint[]) p`, added).Scan(&filled)
	if err != nil || !filled {
		return "", err
	}
	return fmt.Sprintf("partition %s was attached with rows", attached), nil
}

// resnapshot schedules a new snapshot after maintenance that is too routine to stop a job for. It
// always returns an error, which is errRestart on success.
func (f *feed) resnapshot(ctx context.Context, t *capture, why string) error {
	if !t.source.mirrors() {
		return t.incomplete("%s", why)
	}
	f.log.Warn("taking a new snapshot", "table", t.source.Table, "reason", why)
	t.at = position{Copying: true, Truncate: true, Resync: true}
	return f.restart(ctx)
}
