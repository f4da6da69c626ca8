package mirror

import (
	"slices"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Admit returns the definitions that the mirror's patterns allow. The option tables selects views
// too. Functions and types are often in a schema without tables, so only exclude applies to them.
func (m *Mirror) Admit(listed []connectors.Definition) (admitted []plan.MirrorDefinition) {
	for _, d := range listed {
		isExcluded := slices.ContainsFunc(m.exclude, func(p pattern) bool { return p.matches(d.Schema, d.Name) })
		if isExcluded || (d.IsRelation() && !m.Matches(connectors.TableName{Schema: d.Schema, Table: d.Name})) {
			continue
		}
		for _, column := range d.Columns {
			if m.patternFor(connectors.TableName{Schema: d.Schema, Table: d.Name}, column) != "" {
				d.Problem = "the mirror excludes its column " + column
				d.SQL, d.Version = "", "" // The next listing reads it again, since the patterns may change.
			}
		}
		admitted = append(admitted, plan.MirrorDefinition{Definition: d})
	}
	return admitted
}
