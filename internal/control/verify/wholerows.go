package verify

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/connectors/rowhash"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
)

// After a migration, the text of a view needs the former columns of a table, while its whole rows have the
// current ones. One item of FROM cannot provide both, so a subquery replaces each name of such a row.

// wholeRows returns those subqueries for each view, as parser.Restate takes them.
func (q *viewQuery) wholeRows(db rowhash.Querier) (map[*relation]map[int]string, error) {
	all := map[*relation]map[int]string{}
	byText := map[string]*relation{}
	for _, view := range q.views {
		all[view], byText[plan.Hash(view.text)] = map[int]string{}, view
	}
	for _, row := range q.renamedRows {
		view, table := byText[row.Text], q.relations[row.Table]
		if view == nil || table == nil {
			return nil, incomparable("it calls a function that uses whole rows of %s, whose columns have changed",
				row.Table.Name)
		}
		sql, err := table.currentRow(db, row)
		if err != nil {
			return nil, err
		}
		all[view][row.Offset] = sql
	}
	return all, nil
}

// currentRow returns the subquery for a row of the table. It is null where an outer join has padded the row.
func (r *relation) currentRow(db rowhash.Querier, row plan.RenamedRow) (string, error) {
	alias := parser.QuoteName(row.Alias)
	former := func(column string) string { return alias + "." + parser.QuoteName(row.Columns[column]) }
	isHidden := func(column string) bool { return row.Columns[column] == "" }
	var from string
	var conditions []string
	switch key := r.listed.Key; {
	case len(key) > 0 && !slices.ContainsFunc(key, isHidden):
		from = db.TableSQL(r.index, r.listed.Columns)
		for _, column := range key {
			conditions = append(conditions, `"sabot row".`+parser.QuoteName(column)+" = "+former(column))
		}
	case !slices.ContainsFunc(r.listed.Columns, isHidden):
		var items []string
		for _, column := range r.listed.Columns {
			items = append(items, former(column)+" as "+parser.QuoteName(column))
		}
		from = "(select " + strings.Join(items, ", ") + ")"
		conditions = []string{"num_nonnulls(" + alias + ".*) = 1"}
	default:
		return "", incomparable("it uses whole rows of %s, which has gained columns and has no key that the view knows",
			r.listed.Name())
	}
	return fmt.Sprintf(`(select "sabot row" as %s from %s "sabot row" where %s)`, alias, from,
		strings.Join(conditions, " and ")), nil
}
