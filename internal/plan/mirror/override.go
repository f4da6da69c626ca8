package mirror

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// settings are the options that may differ between the tables of a mirror.
type settings struct {
	tables  []pattern // nil for the defaults
	to      connectors.MirrorSink
	changes plan.MirrorChanges
}

// parseSettings returns the settings of each override, followed by the defaults.
func parseSettings(to connectors.MirrorSink, o Options) (all []settings, _ error) {
	if to == nil && (o.Overrides != nil || o.Changes != connectors.MirrorChanges{}) {
		return nil, errors.New("options for the changes of its tables, or for single tables, need a destination")
	}
	var errs []error
	add := func(s settings, c connectors.MirrorChanges) {
		errs = append(errs, checkMarks(c))
		if c.InsertsOnly { // no row is ever deleted
			c.SoftDeleteColumn = ""
		}
		s.changes = plan.MirrorChanges(c)
		all = append(all, s)
	}
	for _, override := range o.Overrides {
		tables, err := parsePatterns("the options for single tables", override.Tables, 2, tablePattern)
		if len(override.Tables) == 0 {
			err = errors.New("the options for single tables need at least one pattern")
		}
		errs = append(errs, err)
		s, changes := settings{tables: tables, to: override.To}, o.Changes
		if s.to == nil {
			s.to = to
		}
		if override.Changes != nil {
			changes = *override.Changes
		}
		add(s, changes)
	}
	add(settings{to: to}, o.Changes)
	return all, errors.Join(errs...)
}

func checkMarks(c connectors.MirrorChanges) error {
	for _, name := range []string{c.SoftDeleteColumn, c.ChangeTimeColumn} {
		if name == connectors.OpColumn || name == connectors.RowID || strings.HasPrefix(name, "_change_") {
			return fmt.Errorf("the column name %s is reserved", name)
		}
	}
	if c.SoftDeleteColumn != "" && strings.EqualFold(c.SoftDeleteColumn, c.ChangeTimeColumn) {
		return errors.New("soft_delete_column and change_time_column must differ")
	}
	return nil
}

// settingsOf returns the settings of the first override that matches a table, or else the defaults.
func (m *Mirror) settingsOf(t plan.MirrorTable) settings {
	matches := func(p pattern) bool { return p.matches(t.Schema, t.Table) }
	for _, s := range m.settings {
		if slices.ContainsFunc(s.tables, matches) {
			return s
		}
	}
	return m.settings[len(m.settings)-1]
}

// markProblem returns why a table cannot get the columns of its plan.MirrorChanges, or "". Some destinations ignore
// the case of names.
func markProblem(t plan.MirrorTable) string {
	for _, name := range t.Columns {
		if strings.EqualFold(name, t.Changes.SoftDeleteColumn) || strings.EqualFold(name, t.Changes.ChangeTimeColumn) {
			return fmt.Sprintf("the mirror would add a column %q, which it already has: give that column another name "+
				"in FOR TABLES ('%s') WITH (...)", name, t.Name())
		}
	}
	return ""
}
