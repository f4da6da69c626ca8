package sourcedb

import (
	"maps"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// StaleLabel is the former name of a label, which a string in a client's view contains.
type StaleLabel struct {
	// IsReused means that another label has the name now. The view then still compiles, but may have
	// another meaning.
	IsReused bool

	view, enum string
	was, now   string
	isCast     bool // the view names the enum
}

// StaleLabels returns the labels that have been renamed since a client has created a view.
func StaleLabels(mirrors []plan.Mirror, c plan.Client, query *parser.Query) (all []StaleLabel) {
	for _, m := range mirrors {
		for _, d := range m.Definitions {
			if d.Kind == connectors.EnumDefinition && len(d.ColumnsFormerly) > 0 {
				all = append(all, staleLabelsOf(d, c, query)...)
			}
		}
	}
	return all
}

func staleLabelsOf(d plan.MirrorDefinition, c plan.Client, query *parser.Query) (all []StaleLabel) {
	schema, name := d.Formerly.In(c.Edition, d.Schema, d.Name)
	for _, now := range slices.Sorted(maps.Keys(d.ColumnsFormerly)) {
		_, was := d.ColumnsFormerly[now].In(c.Edition, "", now)
		if was == "" || was == now || !hasString(query, was) {
			continue
		}
		l := StaleLabel{view: c.View, enum: types.ForeignName(d.Enum()), was: was, now: now}
		l.IsReused = slices.Contains(d.AsTable().Columns, was)
		for _, t := range parser.NodesOf[*parser.TypeName](query) {
			isInPath := t.Schema == "" && slices.Contains(append(c.Path.Names(), "public"), schema)
			if strings.EqualFold(t.Name, name) && (isInPath || strings.EqualFold(t.Schema, schema)) {
				l.isCast = true
			}
		}
		all = append(all, l)
	}
	return all
}

// hasString reports whether a literal of a query is a label, or may be an array or a row with it.
func hasString(query *parser.Query, label string) bool {
	unescaped := strings.NewReplacer(`\`, "", `"`, "").Replace
	for _, l := range parser.NodesOf[*parser.Literal](query) {
		mayBeNested := strings.ContainsAny(l.Text, "{(")
		if l.Text == label || (mayBeNested && strings.Contains(unescaped(l.Text), unescaped(label))) {
			return true
		}
	}
	return false
}

// Concerns reports whether the view may use the label's enum, given the enums of all its columns.
func (l StaleLabel) Concerns(enums []arrow.DataType) bool {
	return l.isCast || slices.ContainsFunc(enums, func(t arrow.DataType) bool { return types.ForeignName(t) == l.enum })
}

// Err returns the error of the view.
func (l StaleLabel) Err() error {
	return problem(sqlstate.WrongState, "the label %q of the enum %s has been renamed to %q since the view %q was "+
		"created: replace that view, and use the current labels", l.was, l.enum, l.now, l.view)
}
