package mysql

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/plancheck"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/statement"
)

// verify compares the current catalog with the plan, and with the definitions in the tables'
// positions.
func (f *feed) verify(tables ...*table) error {
	var names []connectors.TableName
	for _, t := range tables {
		names = append(names, t.name)
	}
	catalog, err := f.conn.Describe(f.settings, names...)
	if err != nil {
		return err
	}
	for _, t := range tables {
		if c := catalog.Table(t.name); t.onDemand && (c == nil || t.problem(c) != "") {
			return plancheck.Outdated(t.name.String(), "is gone, or cannot be read")
		}
		if err := t.checkExcluded(catalog.Table(t.name)); err != nil {
			return err
		}
		if err := t.checkPlan(catalog.Table(t.name)); err != nil {
			return err
		}
	}
	for _, t := range tables {
		t.adopt(catalog.Table(t.name))
		f.track(t)
		recorded := len(t.columns)
		t.setColumns(slices.DeleteFunc(t.columns, func(d definition) bool { return t.writer(d.Name) < 0 }))
		if why := cmp.Or(t.reshaped(len(t.columns) < recorded), t.redefinedColumn()); why != "" {
			if err := f.abandon(t, connectors.Altered, why); err != nil {
				return err
			}
			t.stale = false
		}
	}
	f.indexTargets()
	return nil
}

// reshaped describes why the table's ledger no longer fits the catalog, or returns "".
func (t *table) reshaped(lostColumn bool) string {
	switch {
	case t.at.Shape != t.shape:
		return "its key, its partitioning, or the foreign keys that cascade to it have changed"
	case lostColumn && t.isMultiset():
		return "it has no key, and has lost one of the columns by which its rows are identified"
	}
	return ""
}

// checkExcluded returns connectors.ErrReplan if an excluded column may have taken the name of
// another one. Only the engine can decide that.
func (t *table) checkExcluded(c *server.Table) error {
	if c == nil || t.listed == nil {
		return nil
	}
	whole := t.config
	whole.excluded = nil
	schema, unreadable, err := whole.schema(c)
	if err != nil {
		return err
	}
	// A listing does not give the places of unreadable columns.
	was := slices.DeleteFunc(slices.Clone(t.listed), func(name string) bool { return unreadable[name] != "" })
	if t.role == queried && len(c.Key) == 0 { // only the destination has that column
		was = slices.DeleteFunc(was, func(name string) bool { return name == connectors.RowID })
	}
	if !slices.EqualFunc(was, schema.Fields(), func(name string, f arrow.Field) bool { return name == f.Name }) {
		return plancheck.Outdated(t.name.String(), "has other columns")
	}
	return nil
}

// checkPlan compares the table's entry in the catalog, which may be nil, with the plan.
func (t *table) checkPlan(c *server.Table) error {
	switch {
	case c == nil && t.role == mirrored:
		return plancheck.Outdated(t.name.String(), "no longer exists")
	case c == nil:
		return t.changed(connectors.Replaced, "table "+t.name.String(),
			"it has been dropped or renamed, or the user may no longer read it")
	}
	now := plancheck.Table{Name: t.name.String(), Key: c.Key, AnyKey: t.Key == nil}
	if why := t.problem(c); why != "" {
		now.Problem = server.Invalid("table %s cannot be captured, because %s", t.name, why)
	}
	if t.role != mirrored {
		now.AnyKey = now.AnyKey || t.insertsOnly
		now.Read = func(f arrow.Field) (bool, string) { return t.readsColumn(c, f) }
		return plancheck.Compare(t.CapturedTable, now, plancheck.Stop)
	}
	if now.Problem == nil {
		listed, _, err := t.schema(c)
		if err != nil {
			return err
		}
		now.Key, now.Listed = t.declaredKey(c), listed.Fields()
	}
	return plancheck.Compare(t.CapturedTable, now, plancheck.Replan)
}

// readsColumn implements plancheck.Table.Read.
func (t *table) readsColumn(c *server.Table, f arrow.Field) (exists bool, why string) {
	column := c.Column(f.Name)
	if column == nil {
		return f.Name == connectors.RowID && t.numbersRows(c), "" // the reader supplies that one
	}
	if !column.ReadableAs(f.Type, slices.Contains(c.Key, f.Name)) {
		why = fmt.Sprintf("it is %s now, which cannot be read as %s",
			strings.TrimSpace(column.Type.String()+" "+column.Collation), types.Name(f.Type))
	}
	return true, why
}

// redefinedColumn describes a column whose values may have changed since the job read them, or
// returns "".
func (t *table) redefinedColumn() string {
	for _, w := range t.writers {
		switch was, ok := t.definition(w.Name); {
		case !ok: // the log must still add it
		case was.Collation != w.Collation:
			return fmt.Sprintf("the collation of column %s has changed", w.Name)
		case !statement.ParseType(was.Type).FitsIn(w.Type):
			return fmt.Sprintf("column %s has changed from %s to %s", w.Name, was.Type, w.Type)
		}
	}
	return ""
}

// maySkipChanges reports whether a new copy may replace the table's unread changes. During a copy,
// no result has seen the table yet.
func (t *table) maySkipChanges() bool {
	return t.keepsTable() && (!t.NeedsEveryChange || t.at.Phase != complete)
}

// abandon handles a table whose rows the log no longer explains. It schedules a new copy, or
// returns the error that stops the job.
func (f *feed) abandon(t *table, kind connectors.ChangeKind, why string) error {
	switch {
	case !t.follows(), t.acceptsLosses():
		return nil
	case t.role != mirrored && t.at.Restarts+1 >= maxRestarts:
		// The engine recognizes by its text an error that a snapshot has not remedied.
		why = strings.ReplaceAll(why, "transaction "+f.transaction(), "a transaction")
		return t.changed(connectors.Incomplete, "the copy of table "+t.name.String(),
			fmt.Sprintf("it has started over %d times, and cannot finish while this recurs: %s", maxRestarts, why))
	case t.maySkipChanges():
		f.copyAgain(t, why)
		return nil
	case kind == connectors.Incomplete:
		return t.changed(kind, "the log of table "+t.name.String(), why)
	}
	return t.changed(kind, "table "+t.name.String(), why)
}

// abandonAll is abandon for a change in the log that may concern any table.
func (f *feed) abandonAll(why string) error {
	for _, t := range f.tables {
		if err := f.abandon(t, connectors.Incomplete, why); err != nil {
			if t.keepsTable() { // the error concerns only this table
				return err
			}
			return connectors.Changed(connectors.Incomplete, "the binlog", why)
		}
	}
	return nil
}

// accountForColumns handles the columns that the job reads, but that the log has not added before
// it had to. An edit of the job may have selected them, or DDL may have bypassed the log.
func (f *feed) accountForColumns(t *table, isDue func(writer int) bool) {
	for i, w := range t.writers {
		switch _, ok := t.definition(w.Name); {
		case ok, !t.follows(), !isDue(i): // nothing is missing yet
		case t.role == mirrored:
			f.copyAgain(t, fmt.Sprintf("the log does not show how column %s was added", w.Name))
		default:
			t.record(definitionOf(w.Column))
			f.moved = true
		}
	}
}
