package postgres

import "slices"

// The replica identity (pg_class.relreplident) selects the columns of an old row that are logged.
const (
	defaultIdentity = "d" // the primary key
	fullIdentity    = "f" // all columns
	indexIdentity   = "i" // the columns of a unique index
)

// rowKey returns the columns that identify a row in the log. If it returns nil, the log contains
// either the whole old row or nothing.
func (t *table) rowKey() []string {
	switch t.replica {
	case defaultIdentity:
		return t.primary
	case indexIdentity:
		return t.identityKey
	case fullIdentity:
		if len(t.primary) > 0 {
			return t.primary
		}
		_, columns := t.uniqueRows()
		return columns
	}
	return nil
}

// uniqueRows returns the name and columns of a unique index on non-nullable columns that the log
// has, if there is one.
func (t *table) uniqueRows() (index string, columns []string) {
	unusable := func(name string) bool { return !t.column(name).notNull || t.column(name).generated }
	for i, columns := range t.unique {
		if !slices.ContainsFunc(columns, unusable) {
			return t.indexes[i], columns
		}
	}
	return "", nil
}

// checkIdentity adds a finding if the source cannot identify changed rows or resume a snapshot.
func (s Source) checkIdentity(f *findings, c *catalog) {
	t := c.table
	name := t.display()
	index, _ := t.uniqueRows()
	switch {
	case len(t.rowKey()) > 0:
	case t.replica == fullIdentity && s.InsertsOnly && !s.ChangesOnly:
		f.add("", "table %s has neither a primary key nor a unique index on columns without nulls, so it cannot be "+
			"copied in parts: add one, or read only its changes with changes_only = true", s.Table)
	case t.replica == fullIdentity:
	case len(t.primary) > 0:
		f.add("alter table "+name+" replica identity default",
			"the log does not identify the changed rows of table %s", s.Table)
	case index != "":
		f.add("alter table "+name+" replica identity using index "+quoteIfNeeded(index),
			"table %s has no primary key, so the log does not identify changed rows", s.Table)
	default:
		s.suggestFullIdentity(f, c, name, "table "+s.Table+" has no primary key, so the log does not identify changed rows")
	}
}

// suggestFullIdentity adds a problem that the replica identity full would solve, for the table or one of
// its partitions. It has that SQL only if the application could still write afterwards.
func (s Source) suggestFullIdentity(f *findings, c *catalog, relation, problem string) {
	obstacle := s.unpublishable(c, c.table.generatedColumns())
	if c.Listed != "" {
		obstacle = "publication " + c.Listed + " has a column list"
	}
	if obstacle == "" {
		f.add("alter table "+relation+" replica identity full", "%s", problem)
		return
	}
	f.add("", "%s: use a primary key as its replica identity. With the whole row as the identity, updates and "+
		"deletes would fail, because %s", problem, obstacle)
}
