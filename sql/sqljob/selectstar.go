package sqljob

import (
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/sql/internal/algebra"
)

// isRereadWhole reports whether --resnapshot replaces all that a job has read from a source.
func isRereadWhole(source any) bool {
	c := connectors.OfSource(source).Capture
	return c != nil && !c.ChangesOnly && !c.InsertsOnly
}

// starsOf returns plan.Relation.Stars. A * counts only if all columns of the table reach the result.
func (c *compiler) starsOf(q *query) (stars map[string][]string) {
	if q.binder == nil || !q.binder.HasStar { // a sink of late rows has no query of its own
		return nil
	}
	selected := map[*algebra.Table]map[int]bool{}
	for _, o := range q.bound.Outputs {
		t, index := q.bound.Node.Origin(o.Column)
		if selected[t] == nil {
			selected[t] = map[int]bool{}
		}
		selected[t][index] = true
	}
	for t, columns := range selected {
		source := c.sources[t]
		if source == nil || !source.isOpen || !isRereadWhole(source.input) || len(columns) < t.Schema.NumFields() {
			continue
		}
		name := source.name
		if i := slices.IndexFunc(c.results, func(r *result) bool { return r.query == q }); i >= 0 {
			name = cmp.Or(c.results[i].Shares[t.ID], name)
		}
		if stars == nil {
			stars = map[string][]string{}
		}
		for _, f := range source.described.Fields() {
			stars[name] = append(stars[name], f.Name)
		}
	}
	return stars
}
