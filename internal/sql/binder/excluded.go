package binder

import (
	"fmt"
	"slices"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// A column that a mirror excludes is like one without a privilege. It binds like any other, so names,
// * and whole rows mean what they mean in the database. No source has its values, so the finished plan
// must do without it, or the statement fails. Unlike in Postgres, a column that a subquery or a view
// selects counts only if the result depends on it.

// scanEntry reads the table of an entry, with the columns that the query sees.
func (b *Binder) scanEntry(e Entry, name string, alias parser.Alias) source {
	s := b.scan(e.Table, name, parser.Alias{})
	t := s.names.tables[0]
	for i, name := range e.FieldNames {
		t.fields = append(t.fields, Output{Name: name, Column: t.columns[i].Column})
	}
	for i, name := range e.Names {
		t.columns[i].Name = name
	}
	withheld := map[string]Output{}
	for i, c := range e.Excluded {
		column := b.New(c.Name, c.Field().Type)
		s.node.Exprs = append(s.node.Exprs, plan.Col(c.Name).As(column))
		b.excluded[column] = fmt.Sprintf("permission denied: the result depends on the column %q of table %s, which "+
			"the mirror excludes. Select only the columns that you need, or remove '%s' from the mirror's option exclude",
			c.Name, e.Table.Name, c.Pattern)
		o := Output{Name: c.Name, Column: column}
		if t.fields != nil { // Its position does not matter, because no statement can use such a row.
			t.fields = append(t.fields, o)
		}
		if e.ExcludedNames != nil {
			o.Name = e.ExcludedNames[i]
		}
		withheld[c.Name] = o
	}
	t.columns = plan.WithExcluded(t.columns, e.Excluded, func(c plan.ExcludedColumn) Output { return withheld[c.Name] })
	if e.Names != nil {
		t.columns = slices.DeleteFunc(t.columns, func(o Output) bool { return o.Name == "" })
	}
	t.columns = e.chosen(t.columns)
	s.names = b.aliased(t, alias)
	return s
}

// withoutExcluded returns the result of a statement without the excluded columns, or fails if it needs one.
func (b *Binder) withoutExcluded(at node, r Relation) Relation {
	if len(b.excluded) == 0 {
		return r
	}
	withhold := func(r *Relation) {
		keep := r.Columns()
		for _, o := range r.Order {
			keep = append(keep, o.Column)
		}
		var needed string
		r.Node, needed = algebra.Withhold(r.Node, keep, func(column string) bool { return b.excluded[column] != "" })
		if needed != "" {
			b.fail(at, sqlstate.InsufficientPrivilege, "%s", b.excluded[needed])
		}
	}
	for i := range b.Recursions {
		withhold(&b.Recursions[i].Initial)
		withhold(&b.Recursions[i].Step)
	}
	withhold(&r)
	return r
}

// presenceOf returns a value that is null exactly if a row is, and reads none of its fields. Otherwise
// count(t.*) would depend on the excluded columns of t. It returns any other expression as it is.
func (b *Binder) presenceOf(e plan.Expr) plan.Expr {
	switch {
	case len(b.excluded) == 0 || !b.IsRow(e):
		return e
	case e.Func == "named_struct":
		return plan.Lit(true)
	case e.Op == plan.OpIf && e.Args[1].Func == "named_struct": // see wholeRow
		return e.Args[0]
	}
	return e
}
