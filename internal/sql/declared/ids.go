package declared

import (
	"time"

	"github.com/sabot-stream/sabot/connectors/option"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/binder"
)

// IDs holds the options id_column and id_retention, by which a source drops redelivered rows.
type IDs struct {
	Column    string // empty if the source has none
	Retention time.Duration

	given *option.Node // the value of id_column
}

// takeIDs removes and decodes the options. Without id_column, it leaves id_retention to the
// connector: the HTTP source applies it to the ids of requests.
func takeIDs(o *Options, n *option.Node) IDs {
	column := take(n, "id_column")
	if column == nil {
		return IDs{}
	}
	ids := IDs{Column: o.Value("id_column", column).Text(), given: column}
	retention := take(n, "id_retention")
	if retention == nil {
		o.Value("", column).Errorf("id_column needs the time for which a row may be repeated: add id_retention = '1 day'")
		return ids
	}
	v := o.Value("id_retention", retention)
	if ids.Retention = interval(v.Text()); ids.Retention < time.Millisecond {
		v.Errorf("id_retention must be a positive interval without months, such as '1 day'")
	}
	return ids
}

// setIDs finds the id column among the columns of r.
func (s *Source) setIDs(o *Options, r *Rows) {
	if s.ids.given == nil {
		return
	}
	var names []string
	for _, e := range r.Columns {
		names = append(names, e.Name)
	}
	v, i := o.Value("", s.ids.given), indexOf(names, s.ids.Column)
	switch {
	case r.Changing:
		v.Errorf("id_column applies only to a source that appends rows, but the rows of %q can change", r.Name)
	case i < 0:
		v.Errorf("the table has no column %q for the ids%s", s.ids.Column, base.DidYouMean(s.ids.Column, names))
	default:
		r.IDs = IDs{Column: names[i], Retention: s.ids.Retention}
		// Otherwise all rows without an id would count as repetitions of the first.
		r.Checks = append(r.Checks, binder.NotNull(plan.Col(names[i]), names[i]))
		r.Lookup = nil // it would read the repetitions too
	}
}

// steps returns the operators that keep the first row of each id, for the source with a name.
func (ids IDs) steps(source string) []plan.Spec {
	if ids.Column == "" {
		return nil
	}
	first := plan.TopSpec{N: 1, ByArrival: true, OfIDs: true}
	n := plan.NewNode(plan.Named{Name: source + ".ids", Spec: first, TTL: ids.Retention})
	n.KeysReturn = true
	return []plan.Spec{plan.KeyBySpec{Columns: []string{ids.Column}}, n}
}
