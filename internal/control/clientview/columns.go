package clientview

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/plan"
)

// Each reader binds a plain view again, so a column that its input has gained would change the meaning
// of DISTINCT *, UNION and NATURAL JOIN. As in Postgres, the view ignores the column until it is replaced.

// OriginalColumns is like plan.MirrorTable.ColumnsIn, but hides all columns that are newer than the edition.
func OriginalColumns(t plan.MirrorTable, e plan.Edition, current []string) []string {
	names := make([]string, len(current))
	for i, column := range current {
		_, names[i] = t.ColumnsFormerly[column].In(e, "", column)
	}
	if !slices.ContainsFunc(names, func(name string) bool { return name != "" }) {
		return slices.Clone(current) // Some listing could not read the columns.
	}
	return names
}

// fixedInputs returns the mirrored relations of which a view sees only the OriginalColumns.
func (e *editor) fixedInputs(s plan.Statement) (inputs []plan.MirrorTable) {
	for _, target := range e.Stored.TargetsOf(s.Client) {
		m := e.Stored.MirrorOf(target.Mirror)
		if d, ok := m.View(target.Schema, target.Name); ok {
			inputs = append(inputs, d.AsTable())
		} else if t, ok := m.Table(target.Schema, target.Name); ok && s.IsPlainView() {
			inputs = append(inputs, t)
		}
	}
	return inputs
}
