package plan

import (
	"slices"
	"strings"
)

// FieldOf returns the field with this name of a struct or JSON value.
func (id Identifier) FieldOf(e Expr) Expr {
	if id.Quoted {
		return Call("field", e, id.Name)
	}
	return Call("field", e, id.Name, true)
}

// ColumnPath is like Col for a dotted name whose parts may be quoted.
func ColumnPath(parts ...Identifier) Expr {
	names := make([]string, len(parts))
	for i, part := range parts {
		names[i] = part.Name
	}
	e := Col(strings.Join(names, "."))
	if slices.ContainsFunc(parts, func(id Identifier) bool { return id.Quoted }) {
		e.Path = parts
	}
	return e
}

// Identifiers returns the parts of a column reference.
func (e Expr) Identifiers() (parts []Identifier) {
	if e.Path != nil {
		return e.Path
	}
	for name := range strings.SplitSeq(e.Column, ".") {
		parts = append(parts, Identifier{Name: name})
	}
	return parts
}

// References points to the parts of a node that refer to its input columns. A new option with an
// expression or a column name must be added to Node.Editable, or its names are not resolved.
type References struct {
	Exprs   []*Expr
	Columns []*string // keys and the arguments of aggregates; some may be empty
	Orders  []*Order
}

// Editable returns a copy of n, and references through which the copy can be changed without
// affecting n. The operands of expressions remain shared.
func (n *Node) Editable() (*Node, References) {
	var r References
	detach(&n)
	r.optional(&n.Filter)
	r.Exprs = append(r.Exprs, detachAll(&n.Project)...)
	r.Columns = detachAll(&n.Key)
	if n.ClosesAt != "" {
		r.Columns = append(r.Columns, &n.ClosesAt)
	}
	if detach(&n.During) {
		r.Columns = append(r.Columns, &n.During.Stamp)
		r.optional(&n.During.Where)
		for _, w := range detachAll(&n.During.Watches) {
			r.Exprs = append(append(r.Exprs, &w.Value), detachAll(&w.Offsets)...)
		}
	}
	if detach(&n.Source) {
		r.optional(&n.Source.TimeExpr)
	}
	if detach(&n.Time) {
		r.optional(&n.Time.TimeExpr)
	}
	if detach(&n.Retime) {
		r.Columns = append(r.Columns, &n.Retime.Column)
	}
	if detach(&n.Call) {
		r.Columns = append(r.Columns, &n.Call.Column)
	}
	detach(&n.Process) // binding writes to it
	if detach(&n.Unnest) {
		r.Exprs = append(r.Exprs, detachAll(&n.Unnest.Lists)...)
	}
	if detach(&n.Join) {
		r.optional(&n.Join.Where)
		r.Exprs = append(r.Exprs, detachAll(&n.Join.Select)...)
		if n.Join.Change != "" {
			r.Columns = append(r.Columns, &n.Join.Change)
		}
	}
	if detach(&n.Recall) {
		r.Columns = append(r.Columns, &n.Recall.Change, &n.Recall.Time, &n.Recall.Position)
	}
	if detach(&n.Lookup) {
		r.optional(&n.Lookup.Where)
		r.Exprs = append(r.Exprs, detachAll(&n.Lookup.Select)...)
		for _, on := range detachAll(&n.Lookup.On) {
			r.Columns = append(r.Columns, &on.Column)
		}
	}
	if detach(&n.Window) {
		r.aggregates(&n.Window.Aggs)
	}
	if detach(&n.Aggregate) {
		r.aggregates(&n.Aggregate.Aggs)
	}
	if detach(&n.Over) {
		r.Orders = detachAll(&n.Over.By)
		r.aggregates(&n.Over.Aggs)
	}
	if detach(&n.Top) {
		r.Orders = detachAll(&n.Top.By)
	}
	return n, r
}

func (r *References) optional(e **Expr) {
	if detach(e) {
		r.Exprs = append(r.Exprs, *e)
	}
}

func (r *References) aggregates(aggs *[]Agg) {
	for _, a := range detachAll(aggs) {
		r.optional(&a.Filter)
		r.Columns = append(r.Columns, &a.Column, &a.By)
		r.Orders = append(r.Orders, detachAll(&a.OrderBy)...)
	}
}

// detach points *p to a shallow copy of its target, and reports whether there is one.
func detach[T any](p **T) bool {
	if *p == nil {
		return false
	}
	clone := **p
	*p = &clone
	return true
}

// detachAll replaces a slice with a copy, and returns pointers to the new elements.
func detachAll[T any](list *[]T) (elements []*T) {
	*list = slices.Clone(*list)
	for i := range *list {
		elements = append(elements, &(*list)[i])
	}
	return elements
}

// GlobalKey is a constant key column, with which keyed operators compute global results.
const GlobalKey = "_all"

// Visible returns the column names that messages may show, which excludes GlobalKey.
func Visible(columns []string) []string {
	return slices.DeleteFunc(slices.Clone(columns), func(c string) bool { return c == GlobalKey })
}
