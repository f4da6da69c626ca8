package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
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
		for _, to := range f.targetsNamed(c.Table) {
			if err := f.endWave(ctx, to.table, errors.New("the table has been altered")); err != nil {
				return err
			}
			if !c.Truncates && !slices.Contains(redefined, to.table) {
				redefined = append(redefined, to.table)
			}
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
		for _, to := range f.targetsNamed(c.Table) {
			var err error
			if to.isOwn() {
				err = f.applyChange(ctx, to.table, c, mode)
			} else if why := to.alteredAncestor(c); why != "" {
				err = f.abandon(to.table, connectors.Altered, why+", in transaction "+f.transaction())
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// targetsNamed returns the targets of the tables that a statement may mean.
func (f *feed) targetsNamed(name connectors.TableName) (all []target) {
	var mayMean func(connectors.TableName) bool
	switch {
	case !utf8.ValidString(name.String()): // the session had another character set
		mayMean = func(n connectors.TableName) bool { return utf8.RuneCountInString(n.String()) < len(n.String()) }
	case name.Table == "":
		mayMean = func(n connectors.TableName) bool { return n.Schema == f.settings.Fold(name.Schema) }
	default:
		return f.targets[f.settings.FoldTable(name)]
	}
	for n, targets := range f.targets {
		if mayMean(n) {
			all = append(all, targets...)
		}
	}
	return all
}

// alteredAncestor describes a change of an ancestor after which the ledger may derive wrong cascades, or
// returns "".
func (to target) alteredAncestor(c statement.Change) string {
	r := to.relation
	isRead := func(c statement.ColumnChange) bool { return r.writer(c.Name) >= 0 }
	if r != nil { // otherwise it has been created
		losesRows := to.ledger.Tracks(r.index) && (c.Truncates || c.Effect != statement.KeepsRows)
		changesKeys := c.Cascades || slices.ContainsFunc(c.Constraints, to.ancestry.hasKey) ||
			(c.Reformats && to.dependsOnPadding)
		hidesChanges := c.Versions || c.Effect == statement.Replaces
		if !losesRows && !changesKeys && !hidesChanges && !slices.ContainsFunc(c.Columns, isRead) {
			return ""
		}
	}
	return fmt.Sprintf("DDL has changed table %s, from which changes cascade to it", c.Table)
}

// followTruncation removes all rows of a table. It never cascades.
func (f *feed) followTruncation(ctx context.Context, t *table) error {
	if len(t.copyOrder) > 1 { // the ledger must keep the rows of ancestors
		if err := t.ledger.Forget(ctx); err != nil {
			return err
		}
		return f.truncate(ctx, t, func() {})
	}
	bounds, err := t.loadBounds(ctx)
	if err != nil {
		return err
	}
	return f.truncate(ctx, t, func() {
		t.State.Clear()
		if bounds != nil {
			f.storeBounds(t, bounds)
		}
	})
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
	case c.Cascades:
		return altered("it got a foreign key that cascades")
	case slices.ContainsFunc(c.Constraints, t.ancestry.hasKey):
		return altered("it lost a foreign key that cascades")
	case c.Reformats && t.dependsOnPadding:
		return altered("it got a row format, which determines the padding of a foreign key")
	case c.Partitions != nil:
		return f.step(t, func() error {
			why, err := f.alterPartitions(ctx, t, c)
			if why != "" {
				return altered(why)
			}
			return err
		})
	case c.Truncates:
		return f.step(t, func() error { return f.followTruncation(ctx, t) })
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
	uses := func(c *column.Column) bool { return readsName(c.Expression, name) }
	return slices.ContainsFunc(t.writers, isGenerated) && slices.ContainsFunc(t.catalog.Columns, uses)
}
