package mirror

import (
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
)

// Admit returns the definitions that the mirror's patterns allow. The option tables selects views
// too. Functions and types are often in a schema without tables, so only exclude applies to them.
// It also returns plan.Mirror.Exclusions, given the earlier ones.
func (m *Mirror) Admit(listed []connectors.Definition, earlier map[string]string) (
	admitted []plan.MirrorDefinition, exclusions map[string]string) {
	exclusions = map[string]string{}
	for _, d := range listed {
		if d.IsRelation() && !m.MatchesDefinition(connectors.TableName{Schema: d.Schema, Table: d.Name}) {
			continue
		}
		if d.Owner == "" { // It has no text, and only keeps statements from using another object.
			admitted = append(admitted, plan.MirrorDefinition{Definition: d})
			continue
		}
		pattern, problem := m.exclusionOf(d, earlier[d.ID])
		if pattern != "" {
			exclusions[d.ID] = pattern
			d.Problem = problem
			d.SQL, d.Version = "", "" // The next listing reads it again, since the patterns may change.
		}
		switch {
		case pattern == "" || d.IsRelation():
			admitted = append(admitted, plan.MirrorDefinition{Definition: d})
		case m.hasBuiltInNamesake(d): // The built-in one must not take its place.
			name := connectors.Definition{Kind: d.Kind, Schema: d.Schema, Name: d.Name, ID: d.ID, Owner: d.Owner}
			name.Problem = "the mirror excludes it"
			admitted = append(admitted, plan.MirrorDefinition{Definition: name})
		}
	}
	return admitted, exclusions
}

func (m *Mirror) hasBuiltInNamesake(d connectors.Definition) bool {
	if d.Kind == connectors.FunctionDefinition {
		return m.IsBuiltIn != nil && m.IsBuiltIn(d.Name)
	}
	return types.Named(d.Name) != nil
}

// exclusionOf returns the pattern that excludes a definition or one of its columns, or "". The
// problem applies only to a view.
func (m *Mirror) exclusionOf(d connectors.Definition, earlier string) (pattern, problem string) {
	for _, p := range m.exclude {
		if p.matches(d.Schema, d.Name) {
			return p.text, ""
		}
	}
	for _, column := range d.Columns {
		if pattern := m.patternFor(connectors.TableName{Schema: d.Schema, Table: d.Name}, column); pattern != "" {
			return pattern, "the mirror excludes its column " + column
		}
	}
	if m.hasPattern(earlier) {
		return earlier, "the mirror excludes one of its columns, under the former name " + earlier
	}
	return "", ""
}
