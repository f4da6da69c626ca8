package verify

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/control/clientview"
	"github.com/sabot-stream/sabot/internal/plan"
)

// checkWholeRows refuses a view whose text needs the former columns of a table, while its whole rows have
// the current ones. One item of FROM cannot provide both.
func (q *viewQuery) checkWholeRows() error {
	var open []plan.Target
	for _, query := range q.plan.Queries {
		if q.relations[plan.Target{Name: query.Name}] != nil {
			open = append(open, query.Uses.OpenTables...)
		}
	}
	for _, reader := range q.views {
		for _, target := range reader.bound {
			if !slices.Contains(open, target) || q.relations[target] == nil {
				continue
			}
			t := q.relations[target].listed
			names := t.ColumnsIn(reader.edition, t.Columns)
			if reader.isPlain {
				names = clientview.OriginalColumns(t, reader.edition, t.Columns)
			}
			if !slices.Equal(names, t.Columns) {
				return incomparable("it uses whole rows of %s, whose columns have changed since %s was created", t.Name(),
					reader.name)
			}
		}
	}
	return nil
}
