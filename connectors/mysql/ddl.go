package mysql

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/column"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/statement"
)

// applyDDL follows the changes that a statement has made to captured tables.
func (f *feed) applyDDL(ctx context.Context, changes []statement.Change, mode server.Mode) error {
	var redefined []*table
	for _, c := range changes {
		if !c.Truncates {
			redefined = append(redefined, f.tablesNamed(c.Table)...)
		}
	}
	// If the plan is outdated, the job must have everything up to the statement, and see it again
	// under the new plan.
	if len(redefined) > 0 {
		if err := f.flush(ctx); err != nil {
			return err
		}
		current, err := f.conn.ParseGTIDs(f.last.GTID.String())
		if err == nil {
			err = f.conn.AwaitVisible(ctx, current)
		}
		if err == nil {
			err = f.verify(redefined...)
		}
		if err != nil {
			return err
		}
		// This catalog may be ahead of the point to which the round reads the log. A copy that
		// began with it would take a later, lossy ALTER for one that changes nothing.
		for _, t := range redefined {
			t.stale = t.stale || !t.follows()
		}
	}
	for _, c := range changes {
		for _, t := range f.tablesNamed(c.Table) {
			if err := f.applyChange(ctx, t, c, mode); err != nil {
				return err
			}
		}
	}
	return nil
}

// tablesNamed returns the tables that a statement may mean.
func (f *feed) tablesNamed(name connectors.TableName) []*table {
	switch {
	case !utf8.ValidString(name.String()): // the session had another character set
		return f.filter(func(t *table) bool { return utf8.RuneCountInString(t.name.String()) < len(t.name.String()) })
	case name.Table == "":
		return f.filter(func(t *table) bool { return f.settings.Fold(t.name.Schema) == f.settings.Fold(name.Schema) })
	}
	return f.byName[f.settings.FoldTable(name)]
}

func (f *feed) applyChange(ctx context.Context, t *table, c statement.Change, mode server.Mode) error {
	altered := func(why string) error {
		return f.abandon(t, connectors.Altered, why+", in transaction "+f.transaction())
	}
	switch {
	case !t.follows():
		return nil
	case !utf8.ValidString(c.Table.String()):
		return altered("a statement that is not in UTF-8 may have changed it")
	case c.Effect == statement.Replaces:
		return f.abandon(t, connectors.Replaced, "it was dropped, created or renamed in transaction "+f.transaction())
	case c.Effect == statement.Rewrites:
		return altered("DDL may have changed its rows or its key")
	case t.insertsOnly: // the other effects remove or update rows
	case c.Effect == statement.RemovesRows:
		return altered("a partition was dropped or truncated")
	case c.Cascades && !t.ignoreCascades:
		return altered("it got a foreign key that cascades")
	case c.Truncates && t.step < t.at.Step: // it has been returned
		f.takes(t)
	case c.Truncates:
		return f.truncate(ctx, t, func() { f.takes(t) })
	}
	if c.Charset != "" { // it applies to all clauses of its statement
		t.setDefaultCharset(c.Charset)
	}
	for _, column := range c.Columns {
		if why := t.alterColumn(column, mode); why != "" {
			return altered(why)
		}
	}
	return nil
}

// setDefaultCharset records the character set that a redefined column gets unless it names one.
func (t *table) setDefaultCharset(charset string) {
	for i := range t.columns {
		t.columns[i].setDefaultCharset(charset)
	}
	t.setColumns(t.columns)
}

// alterColumn records a change that keeps the values which the job has read. It describes any
// other.
func (t *table) alterColumn(c statement.ColumnChange, mode server.Mode) (why string) {
	if c.Action == statement.Rename { // the column that had the new name loses its values too
		return cmp.Or(t.alterColumn(statement.ColumnChange{Name: c.Name, Action: statement.Drop}, mode),
			t.alterColumn(statement.ColumnChange{Name: c.NewName, Action: statement.Drop}, mode))
	}
	at := t.writer(c.Name)
	if at < 0 && t.feedsGenerated(c.Name) {
		return fmt.Sprintf("column %s was changed, and a generated column may depend on it", c.Name)
	} else if at < 0 {
		return ""
	}
	column := t.writers[at].Column
	was, known := t.definition(c.Name)
	// Strict mode refuses to replace nulls, except in a timestamp.
	replacesNulls := c.MayBeNotNull && !was.NotNull && (!mode.Strict || c.Type.Name == "timestamp")
	// A detour through the binary character set changes the text, as in the repair of double
	// encoding.
	recodes := c.HasCharset && c.Charset != statement.CharsetOf(was.Collation)
	takesDefault := !c.HasCharset && c.Type.Name != "json" // MariaDB's json is always in utf8mb4
	recodes = recodes || (takesDefault && was.DefaultCharset != "")
	switch {
	case c.IfNotExists && known: // the server has skipped the clause
		return ""
	case c.Action == statement.Drop, c.Action == statement.Add && known:
		return fmt.Sprintf("column %s was dropped, renamed or replaced", column.Name)
	case c.Action == statement.Add:
		if c.Fills && !t.insertsOnly {
			return fmt.Sprintf("column %s was added with a value for the existing rows", column.Name)
		}
	case !known, c.Computes, replacesNulls, recodes, !statement.ParseType(was.Type).FitsIn(c.Type):
		return fmt.Sprintf("column %s was redefined, which may have changed its values", column.Name)
	}
	now := definition{Name: column.Name, Type: c.Type.String(), Collation: column.Collation, NotNull: c.NotNull}
	if known {
		now.DefaultCharset = was.DefaultCharset
	} else {
		now.setDefaultCharset(column.DefaultCharset)
	}
	t.record(now)
	return ""
}

// feedsGenerated reports whether the job may read values that are computed from a column, perhaps
// indirectly.
func (t *table) feedsGenerated(name string) bool {
	isGenerated := func(w *column.Writer) bool { return w.Expression != "" }
	uses := func(c *column.Column) bool {
		return strings.Contains(strings.ToLower(c.Expression), strings.ToLower(column.Quote(name)))
	}
	return slices.ContainsFunc(t.writers, isGenerated) && slices.ContainsFunc(t.catalog.Columns, uses)
}

// endXA forgets a prepared transaction. We have skipped its rows, because it might have been rolled
// back.
func (f *feed) endXA(xid string, committed bool) error {
	isThis := func(other string) bool { return other == xid }
	why := "XA transactions are not supported, and transaction " + f.transaction() + " commits one"
	if committed && !slices.Contains(f.log.Prepared, xid) { // it was prepared before the low mark
		return f.abandonAll(why)
	}
	f.log.Prepared = slices.DeleteFunc(f.log.Prepared, isThis)
	for _, t := range f.tables {
		if committed && slices.Contains(t.at.Prepared, xid) {
			if err := f.abandon(t, connectors.Incomplete, why); err != nil {
				return err
			}
		}
		t.at.Prepared = slices.DeleteFunc(t.at.Prepared, isThis)
	}
	return nil
}

// prepareXA records which tables the current transaction will change if it commits.
func (f *feed) prepareXA() {
	f.log.Prepared = append(f.log.Prepared, f.xid)
	for _, t := range f.touched {
		t.at.Prepared = append(t.at.Prepared, f.xid)
	}
}
