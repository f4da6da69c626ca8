package postgres

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/internal/plancheck"
)

// A reader follows migrations by three comparisons:
//
//	the catalog with the plan      if they differ, the job needs a new plan     checkListing, checkQueried
//	the catalog with the position  if DDL may have changed rows, it copies      unloggedChange
//	the log with the position      if a column is in doubt, it copies           differs
//
// The table is copied unless the catalog proves that its rows are unchanged. Some harmless
// sequences therefore cause a copy, such as ADD COLUMN and VACUUM FULL while the job is down. A
// source with ChangesOnly or InsertsOnly cannot copy its table again, and fails instead. So does
// a table whose results need every change.

// lineage lists the columns that a table has had since it was copied. The log names its columns,
// but does not number them, and may be older than the catalog.
type lineage struct {
	Copied     int           `json:"copied"`           // the highest column number at the time of the copy
	Attributes int           `json:"attributes"`       // the highest one now
	Others     []otherColumn `json:"others,omitempty"` // columns not in definition.Columns
}

// otherColumn is a column that is excluded, unused or dropped.
type otherColumn struct {
	Name     string `json:"name"`
	Former   string `json:"former,omitempty"` // its name before the last rename
	Number   int    `json:"n"`
	Dropped  bool   `json:"dropped,omitempty"`
	Optional bool   `json:"optional,omitempty"` // the log may lack it
}

// allColumns returns the columns of a definition with a lineage, in the order of the log.
func (d *definition) allColumns() []otherColumn {
	all := slices.Clone(d.Lineage.Others)
	for _, c := range d.Columns {
		all = append(all, otherColumn{Name: c.Name, Number: c.Number, Optional: c.Generated != 0})
	}
	slices.SortFunc(all, func(a, b otherColumn) int { return a.Number - b.Number })
	return all
}

// restrictedTo returns the definition that a reader of fewer columns would have recorded.
func (d *definition) restrictedTo(columns []string) *definition {
	used := d.withInputs(columns, d.Key)
	isUnused := func(c sourceColumn) bool { return !slices.Contains(used, c.Name) }
	next := *d
	next.Columns = slices.DeleteFunc(slices.Clone(d.Columns), isUnused)
	if d.Lineage != nil {
		isUsed := func(c otherColumn) bool { return next.columnNumbered(c.Number) != nil }
		next.Lineage = new(*d.Lineage)
		next.Lineage.Others = slices.DeleteFunc(d.allColumns(), isUsed)
	}
	return &next
}

// lineageAfter returns the lineage that follows a definition, which is nil at the start of a copy.
func (c *catalog) lineageAfter(was *definition, used []string) *lineage {
	l := &lineage{Copied: c.Attributes, Attributes: c.Attributes}
	for _, column := range c.Columns {
		if !slices.Contains(used, column.Name) {
			l.Others = append(l.Others, otherColumn{Name: column.Name, Number: column.Number,
				Optional: column.Generated != 0 || c.Published.omits(column.Name)})
		}
	}
	if was == nil {
		return l
	}
	l.Copied = was.Lineage.Copied
	for _, old := range was.allColumns() {
		if c.columnNumbered(old.Number) == nil {
			l.Others = append(l.Others, otherColumn{Name: old.Name, Number: old.Number, Dropped: true, Optional: true})
		}
		i := slices.IndexFunc(l.Others, func(now otherColumn) bool { return now.Number == old.Number })
		if i >= 0 && l.Others[i].Name != old.Name {
			l.Others[i].Former = old.Name
		} else if i >= 0 {
			l.Others[i].Former = old.Former
		}
	}
	return l
}

func (d *definition) columnNumbered(number int) *sourceColumn {
	i, ok := slices.BinarySearchFunc(d.Columns, number, func(c sourceColumn, n int) int { return c.Number - n })
	if !ok {
		return nil
	}
	return &d.Columns[i]
}

// explains reports whether the table has had exactly the logged columns at some time since its
// copy. Otherwise one was renamed for a while, and a name may stand for another column, even an
// excluded one.
func (l *lineage) explains(all []otherColumn, logged []string) bool {
	isTaken := func(name string) bool {
		return slices.ContainsFunc(all, func(c otherColumn) bool { return c.Name == name })
	}
	for _, c := range all {
		switch {
		case len(logged) > 0 && logged[0] == c.Name:
			logged = logged[1:]
		case len(logged) > 0 && logged[0] == c.Former && !isTaken(c.Former): // The job reads neither name.
			logged = logged[1:]
		case c.Optional, len(logged) == 0 && c.Number > l.Copied:
			// It had been dropped, is not logged, or had yet to be added.
		default:
			return false
		}
	}
	return len(logged) == 0
}

// replan returns the error that asks the engine for a new plan.
func (t *capture) replan(format string, args ...any) error {
	return plancheck.Outdated(t.source.Table, format, args...)
}

// checkUsers returns an error if a mirror has another user than the feed. The feed could then disagree with
// the mirror's listing for good, and ask for a new plan again and again.
func (f *feed) checkUsers() error {
	for _, t := range f.tables {
		if t.source.mirror == nil || t.source.URL == f.db.url {
			continue
		}
		own, ownErr := pgx.ParseConfig(t.source.URL)
		first, firstErr := pgx.ParseConfig(f.db.url)
		if ownErr == nil && firstErr == nil && own.User != first.User { // connecting reports a wrong URL
			return invalid("mirror %q has the user %s, but shares the slot %s with a source that has the user %s: "+
				"give them the same user, or different slots with the option slot", t.source.mirror.Mirror, own.User, f.slot,
				first.User)
		}
	}
	return nil
}

// checkListing returns connectors.ErrReplan if Database.Tables would not describe the table as it
// was planned. If the table does not exist, c is nil.
func (t *capture) checkListing(c *catalog, incarnation, user string) error {
	if c == nil {
		return t.replan("no longer exists")
	}
	fields := t.source.mirroredFields(c)
	listed := plancheck.Table{Name: t.source.Table, Key: c.Key, AnyKey: t.anyKey, Listed: fields}
	if problem := t.source.problem(c, user); problem != "" {
		listed.Problem = errors.New(problem)
	}
	if err := plancheck.Compare(t.CapturedTable, listed, plancheck.Replan); err != nil || t.Described == nil {
		return err
	}
	now := c.objectIDs(incarnation, t.source.Table).identity(connectors.Identity{})
	if !containsAll(t.identity.Objects, now.Objects) {
		return t.replan("has been replaced")
	}
	for _, f := range fields {
		was, _ := t.identity.IDOf(f.Name)
		if is, _ := now.IDOf(f.Name); is != was {
			return t.replan("has another column by the name %q", f.Name)
		}
	}
	return nil
}

// checkQueried returns an error if a table or column that a query reads is gone or has changed.
func (t *capture) checkQueried(c *catalog, incarnation, user string) error {
	// A table that has replaced another is copied, and its columns are matched by name.
	now := c.objectIDs(incarnation, t.source.Table).identity(connectors.Identity{})
	if containsAll(t.identity.Objects, now.Objects) {
		if err := compareIdentities(t.identity, now, t.Schema); err != nil {
			return plancheck.Blame(t.Name, err)
		}
	}
	if was := t.at.Table; was != nil {
		if c.isNamesakeOf(was) {
			return t.replaced(was, c)
		}
		if err := t.compareColumns(was, c); err != nil {
			return err
		}
	}
	if t.source.mirror == nil { // no listing has to agree with the reader
		return t.checkPlan(c, user)
	}
	if problem := t.source.problem(c, user); problem != "" {
		return plancheck.Blame(t.Name, invalid("%s", problem))
	}
	return t.checkPlan(c, user)
}

// isNamesakeOf reports whether the search path now leads to a table in another schema, which is no
// successor of the earlier one.
func (c *catalog) isNamesakeOf(was *definition) bool {
	return c.OID != was.OID && c.Schema != was.Schema
}

// unloggedChange describes how DDL may have changed the rows of a table without the log,
// or returns "".
func (t *capture) unloggedChange(was *definition, c *catalog) string {
	switch {
	case was.Lineage == nil && t.source.mirror != nil:
		return "it was not part of a mirror before"
	case c.OID != was.OID:
		return "it has been replaced"
	case c.leftPublication(was):
		return "it was outside publication " + t.source.publication() + " for a while"
	case c.keyChanged(was), was.Lineage != nil && was.Constraints == nil && c.Constraints != nil:
		// The replica identity full, which the guard may have set, hides a time without a key.
		return "its key or replica identity has changed"
	}
	used := c.withInputs(t.columns, c.Key)
	for _, old := range was.Columns {
		now := c.columnNumbered(old.Number)
		if now == nil && t.numbered != nil {
			return fmt.Sprintf("it has no key, and has lost column %s, by which its rows were identified", old.Name)
		}
		if now != nil && !slices.Contains(used, now.Name) && t.source.takesUpserts() {
			return fmt.Sprintf("column %s has been excluded", now.Name)
		}
	}
	for _, name := range used {
		now := c.column(name)
		if now == nil { // checkPlan reports it
			continue
		}
		var why string
		if old := was.columnNumbered(now.Number); old != nil {
			why = cmp.Or(redefinition(old, now), c.changedValues(was, old, now))
		} else if was.Lineage != nil && !t.at.awaitsColumns() {
			why = c.whyNotNull(was, now)
		}
		if why != "" {
			return why
		}
	}
	return ""
}

// redefinition describes a new name or type of a column, unless the type has only been widened.
func redefinition(old, now *sourceColumn) string {
	sameValues := now.Base == old.Base || (isText(now.Base) && isText(old.Base))
	switch {
	case now.Name != old.Name:
		return fmt.Sprintf("column %s has been renamed to %s", old.Name, now.Name)
	case !sameValues, now.Collation != old.Collation:
		return fmt.Sprintf("column %s has changed its type", now.Name)
	}
	return ""
}

// whyNotNull describes why a column that a definition lacks may have values in the rows that were
// read with it, or at their destination. It returns "" if the column is null in all of them.
func (c *catalog) whyNotNull(was *definition, column *sourceColumn) string {
	// The log may have the values of a column that came and went, under the same name.
	for n := was.Lineage.Attributes + 1; n < column.Number; n++ {
		if c.columnNumbered(n) == nil {
			return "a column was added and dropped again"
		}
	}
	hasName := func(old otherColumn) bool { return old.Name == column.Name }
	switch {
	case column.Number <= was.Lineage.Attributes:
		return fmt.Sprintf("column %s was not read before", column.Name)
	case slices.ContainsFunc(was.allColumns(), hasName):
		return fmt.Sprintf("column %s has been replaced", column.Name)
	case column.Generated != 0, slices.Contains(c.Filled, column.Name):
		return fmt.Sprintf("column %s has been added with values", column.Name)
	case c.File != was.File: // a rewrite also erases the evidence of a default
		return fmt.Sprintf("column %s has been added, and the table rewritten", column.Name)
	}
	return ""
}
