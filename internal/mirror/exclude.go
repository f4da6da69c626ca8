package mirror

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/plan"
)

// An excluded column often holds secrets, so it stays excluded when it or its table is renamed, for as long
// as the mirror has the pattern that first matched it. If the server has no ids to prove a rename, the
// table is set aside whenever there may have been one.

func hasColumn(excluded []plan.ExcludedColumn, name string) bool {
	return slices.ContainsFunc(excluded, func(c plan.ExcludedColumn) bool { return c.Name == name })
}

// objectOf returns plan.MirrorTable.Object for a listed schema, which may be nil.
func objectOf(s *arrow.Schema) string {
	objects := connectors.IdentityOf(s).Objects
	if len(objects) == 0 {
		return ""
	}
	h := xxh3.New()
	for _, o := range objects {
		fmt.Fprintf(h, "%q", o.ID) // the names change with that of the table
	}
	return fmt.Sprintf("%016x", h.Sum64())
}

// predecessors returns the earlier tables whose excluded columns a listed table inherits: the one that had its
// name, and any that may have been renamed to it.
func predecessors(earlier plan.Mirror, was plan.MirrorTable, listed connectors.ListedTable,
	vanished map[connectors.TableName]plan.MirrorTable) []plan.MirrorTable {
	all, object := []plan.MirrorTable{was}, objectOf(listed.Schema)
	if was.Columns != nil && !was.Dropped && was.Object == object {
		return all
	}
	for _, t := range earlier.Tables {
		if len(t.Excluded) == 0 || nameOf(t) == listed.Name {
			continue
		}
		_, hasVanished := vanished[nameOf(t)]
		mayBeRenamed := object == "" && hasVanished && !t.Dropped && resembles(listed, t)
		if mayBeRenamed || (object != "" && object == t.Object) {
			all = append(all, t)
		}
	}
	return all
}

// resembles reports whether a listed table has most columns of an earlier one.
func resembles(listed connectors.ListedTable, t plan.MirrorTable) bool {
	common := 0
	for _, name := range t.Columns {
		if listed.Schema != nil && listed.Schema.HasField(name) {
			common++
		}
	}
	return 2*common > len(t.Columns)
}

// excludedColumns returns the columns of a table that must not be read. doubt is a problem for the user to
// resolve if one of the others may be an excluded column under a new name.
func (m *Mirror) excludedColumns(listed connectors.ListedTable, predecessors []plan.MirrorTable) (
	excluded []plan.ExcludedColumn, doubt string) {
	if len(m.exclude) == 0 {
		return nil, ""
	}
	names := append(columnNames(listed.Schema), slices.Sorted(maps.Keys(listed.Unreadable))...)
	identity, object := connectors.IdentityOf(listed.Schema), objectOf(listed.Schema)
	for _, name := range names {
		id, _ := identity.IDOf(name)
		if pattern := m.excludedBy(listed.Name, name, id, object, predecessors); pattern != "" {
			excluded = append(excluded, plan.ExcludedColumn{Name: name, ID: id, Pattern: pattern})
		}
	}
	for _, t := range predecessors {
		added := slices.IndexFunc(names, func(name string) bool {
			return !slices.Contains(t.Columns, name) && !hasColumn(excluded, name)
		})
		for _, c := range t.Excluded {
			isTraceable := c.ID != "" && t.Object == object
			if added >= 0 && !isTraceable && m.hasPattern(c.Pattern) && !slices.Contains(names, c.Name) {
				return excluded, fmt.Sprintf("its excluded column %q is gone, and its new column %q may have the same values: "+
					"add '%s.%[2]s' to exclude, or start the job with --resnapshot %[4]s to copy it", c.Name, names[added],
					listed.Name, sourceName(m.Name, listed.Name))
			}
		}
	}
	return excluded, ""
}

// excludedBy returns the pattern that excludes a column, or "".
func (m *Mirror) excludedBy(table connectors.TableName, column, id, object string,
	predecessors []plan.MirrorTable) string {
	for _, p := range m.exclude {
		if p.matches(table.Schema, table.Table, column) {
			return p.text
		}
	}
	for _, t := range predecessors {
		for _, c := range t.Excluded {
			isSame := c.Name == column
			if c.ID != "" && t.Object == object {
				isSame = c.ID == id
			}
			if isSame && m.hasPattern(c.Pattern) {
				return c.Pattern
			}
		}
	}
	return ""
}

func (m *Mirror) hasPattern(text string) bool {
	return slices.ContainsFunc(m.exclude, func(p pattern) bool { return p.text == text })
}

// CheckExcluded looks for patterns that do not exclude what the user has probably meant. It returns an error
// if one lacks the schema before a table and a column, and warns of columns that do not exist.
func (m *Mirror) CheckExcluded(listed []connectors.ListedTable, tables []Table) (warnings []string, err error) {
	for _, p := range m.exclude {
		isUsed := slices.ContainsFunc(tables, func(t Table) bool {
			return slices.ContainsFunc(t.Excluded, func(c plan.ExcludedColumn) bool {
				return c.Pattern == p.text || p.matches(t.Schema, t.Table, c.Name)
			})
		})
		for _, t := range listed {
			if t.Schema == nil || len(p.parts) != 2 || p.parts[0].MatchString(t.Name.Schema) {
				continue
			}
			for _, f := range t.Schema.Fields() {
				// A pattern such as audit.* may well mean a schema, although a table has that name too.
				if p.matches(t.Name.Table, f.Name) && !strings.Contains(p.text, "*") {
					return nil, fmt.Errorf("%q in exclude means a schema and a table: to exclude the column, write '%s.%[1]s'",
						p.text, t.Name.Schema)
				}
			}
		}
		if len(p.parts) == 3 && !isUsed && len(listed) > 0 {
			warnings = append(warnings, fmt.Sprintf("%q in exclude matches no column", p.text))
		}
	}
	return warnings, nil
}
