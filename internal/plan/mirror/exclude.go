package mirror

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// An excluded column often holds secrets, so it stays excluded when it or its table is renamed, for as long
// as the mirror has the pattern that first matched it. If the server has no ids to prove a rename, the
// table is set aside whenever there may have been one, unless the log rules that out. So is a new table that looks
// like a copy of such a table. A column that is generated from an excluded one is excluded by the same pattern.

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
		fmt.Fprintf(h, "%q", o.ID) // the names change when the table is renamed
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

// excludedColumns returns the columns of a table that must not be read.
func (m *Mirror) excludedColumns(listed connectors.ListedTable, predecessors []plan.MirrorTable) (
	excluded []plan.ExcludedColumn) {
	if len(m.exclude) == 0 {
		return nil
	}
	names := append(columnNames(listed.Schema), slices.Sorted(maps.Keys(listed.Unreadable))...)
	identity, object := connectors.IdentityOf(listed.Schema), objectOf(listed.Schema)
	patterns := map[string]string{}
	for _, name := range names {
		id, _ := identity.IDOf(name)
		patterns[name] = m.excludedBy(listed.Name, name, id, object, predecessors)
	}
	excludeGenerated(listed.GeneratedFrom, patterns)
	fields := batch.NormalizeSchema(listed.Schema).Fields()
	included := 0
	for i, name := range names {
		id, _ := identity.IDOf(name)
		if pattern := patterns[name]; pattern != "" {
			c := plan.ExcludedColumn{Name: name, ID: id, Pattern: pattern, After: included}
			if i < len(fields) {
				c.Type = types.ArrowName(fields[i].Type)
			}
			excluded = append(excluded, c)
		} else if i < len(fields) {
			included++
		}
	}
	return excluded
}

// excludeGenerated gives each generated column that has no pattern the pattern of an excluded input, whose values
// it might reveal. In MySQL, an input may be generated too.
func excludeGenerated(generatedFrom map[string][]string, patterns map[string]string) {
	generated := slices.Sorted(maps.Keys(generatedFrom))
	for spreads := true; spreads; {
		spreads = false
		for _, name := range generated {
			for _, input := range generatedFrom[name] {
				if patterns[name] == "" && patterns[input] != "" {
					patterns[name], spreads = patterns[input], true
				}
			}
		}
	}
}

// doubt returns a column that is not excluded, but may have the values of one that is, and the reason to think so.
// The column is nil if there is none. was is the table's earlier entry.
func (m *Mirror) doubt(f Facts, was plan.MirrorTable, listed connectors.ListedTable,
	excluded []plan.ExcludedColumn, predecessors []plan.MirrorTable) (why string, suspect *plan.ExcludedColumn) {
	if len(m.exclude) == 0 {
		return "", nil
	}
	included := slices.DeleteFunc(columnNames(listed.Schema), func(name string) bool { return hasColumn(excluded, name) })
	object := objectOf(listed.Schema)
	isExplained := sync.OnceValue(func() bool {
		canTrace := f.Traced != nil && len(predecessors) == 1 && was.Active()
		return canTrace && explains(f.Traced(was), was, included, excluded)
	})
	for _, t := range predecessors {
		for _, c := range t.Excluded {
			isTraceable := c.ID != "" && t.Object == object
			if isTraceable || !m.hasPattern(c.Pattern) {
				continue
			}
			if name := successorOf(c, t, included, excluded); name != "" && !isExplained() {
				// It needs no pattern: each plan finds this suspect again, until the rename is undone.
				return fmt.Sprintf("its excluded column %q may have been renamed to %q", c.Name, name),
					&plan.ExcludedColumn{Name: name}
			}
		}
	}
	// A new or replaced table may be a detached partition, a backup, or the shadow table of an online migration.
	isNew := func(name string) bool { return was.Dropped || !slices.Contains(was.Columns, name) }
	isSameTable := object != "" && object == was.Object && !was.Dropped
	if !isSameTable && slices.ContainsFunc(included, isNew) {
		for _, t := range f.Earlier.Tables {
			if len(t.Excluded) == 0 || !resembles(listed, t) {
				continue
			}
			for _, c := range t.Excluded {
				if slices.Contains(included, c.Name) && isNew(c.Name) && m.hasPattern(c.Pattern) {
					return fmt.Sprintf("it resembles %s, whose column %q is excluded", t.Name(), c.Name),
						&plan.ExcludedColumn{Name: c.Name, Pattern: c.Pattern}
				}
			}
		}
	}
	// The table that this one resembled may have lost the column since.
	if c := was.Suspect; c != nil && slices.Contains(included, c.Name) && m.hasPattern(c.Pattern) {
		return fmt.Sprintf("its column %q may have the values of %q", c.Name, c.Pattern), c
	}
	return "", nil
}

// explains reports whether the changes in a log account for the difference between the earlier entry of a table and
// its columns now, and show that no included column stems from an excluded one. It ignores their order, because
// the entry may already reflect some of them.
func explains(changes []connectors.ColumnChange, was plan.MirrorTable, included []string,
	excluded []plan.ExcludedColumn) bool {
	secret, sources, targets := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, c := range was.Excluded {
		secret[strings.ToLower(c.Name)] = true
	}
	for spreads := true; spreads; {
		spreads = false
		for _, c := range changes {
			from, to := strings.ToLower(c.From), strings.ToLower(c.To)
			sources[from], targets[to] = true, true
			if secret[from] && to != "" && !secret[to] {
				secret[to], spreads = true, true
			}
		}
	}
	for _, name := range included {
		isKnown := slices.Contains(was.Columns, name) || targets[strings.ToLower(name)]
		if !isKnown || secret[strings.ToLower(name)] {
			return false
		}
	}
	for _, c := range was.Excluded {
		if !hasColumn(excluded, c.Name) && !sources[strings.ToLower(c.Name)] {
			return false // It has vanished through DDL that bypassed the log.
		}
	}
	return len(changes) > 0
}

// successorOf returns the column that may be c under another name, or "". was is the earlier entry of its table,
// which now has the given columns. A rename keeps the place of a column, so that is the evidence.
func successorOf(c plan.ExcludedColumn, was plan.MirrorTable, included []string, excluded []plan.ExcludedColumn) string {
	if len(included) == 0 {
		return ""
	}
	isAdded := func(name string) bool { return !slices.Contains(was.Columns, name) }
	// A suspect is a new column if there is any. Otherwise c may have taken the name of its neighbor.
	suspect := included[min(max(c.After-1, 0), len(included)-1)]
	if i := slices.IndexFunc(included, isAdded); i >= 0 {
		suspect = included[i]
	}
	i := slices.IndexFunc(excluded, func(now plan.ExcludedColumn) bool { return now.Name == c.Name })
	if i < 0 {
		if len(excluded) >= len(was.Excluded) { // the user has excluded its new name
			return ""
		}
		return suspect
	}
	// Its name may belong to another column now.
	preceding, following, at := was.Columns[:c.After], was.Columns[c.After:], excluded[i].After
	for k, name := range included {
		hasCrossed := (k < at && slices.Contains(following, name)) || (k >= at && slices.Contains(preceding, name))
		if hasCrossed || (k == at-1 && isAdded(name)) {
			return suspect
		}
	}
	return ""
}

// excludedBy returns the pattern that excludes a column, or "".
func (m *Mirror) excludedBy(table connectors.TableName, column, id, object string,
	predecessors []plan.MirrorTable) string {
	if pattern := m.patternFor(table, column); pattern != "" {
		return pattern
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

// patternFor returns the pattern that matches the name of a column, or "".
func (m *Mirror) patternFor(table connectors.TableName, column string) string {
	for _, p := range m.exclude {
		if p.matches(table.Schema, table.Table, column) {
			return p.text
		}
	}
	return ""
}

func (m *Mirror) hasPattern(text string) bool {
	return slices.ContainsFunc(m.exclude, func(p pattern) bool { return p.text == text })
}

// CheckExcluded looks for patterns that probably miss their intended target. It returns an error
// if one lacks the schema before a table and a column, and warns of columns that do not exist, and of
// generated columns that are excluded only because of their inputs.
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
	return append(warnings, m.warnOfGenerated(listed, tables)...), nil
}

func (m *Mirror) warnOfGenerated(listed []connectors.ListedTable, tables []Table) (warnings []string) {
	excluded := map[connectors.TableName][]plan.ExcludedColumn{}
	for _, t := range tables {
		excluded[nameOf(t.MirrorTable)] = t.Excluded
	}
	for _, t := range listed {
		isExcluded := func(column string) bool { return hasColumn(excluded[t.Name], column) }
		for _, c := range excluded[t.Name] {
			if m.patternFor(t.Name, c.Name) == "" && slices.ContainsFunc(t.GeneratedFrom[c.Name], isExcluded) {
				warnings = append(warnings, fmt.Sprintf("column %q of table %s is generated from an excluded column, so it "+
					"is excluded too: add '%[2]s.%[1]s' to exclude to confirm that", c.Name, t.Name))
			}
		}
	}
	return warnings
}
