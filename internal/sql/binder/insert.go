package binder

import (
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// Target is the table of an INSERT.
type Target struct {
	Schema   *arrow.Schema
	Columns  []int              // the columns that the query supplies; nil: the first ones
	Defaults []parser.Expr      // by column, or nil for null
	Source   string             // the text of the defaults
	Zone     string             // the time zone of their literals; defaults to the session time zone
	Declared []*parser.TypeName // by column; may be nil
	NotNull  []bool             // by column; nil if the table checks its rows itself
}

// NotNull returns a condition that is true, or fails the row if the value of a column is null.
func NotNull(value plan.Expr, column string) plan.Expr {
	message := fmt.Sprintf("the column %q cannot be null", column)
	return plan.Call("assert", value.IsNotNull(), message, string(sqlstate.NotNullViolation))
}

// Insert binds a query, and converts it to the columns of a table.
func (b *Binder) Insert(q *parser.Query, t Target) (r Relation, err error) {
	defer parser.Catch(&err)
	var want []arrow.DataType
	columns := t.Columns
	for i := 0; t.Columns == nil && i < t.Schema.NumFields(); i++ {
		columns = append(columns, i)
	}
	for _, c := range columns {
		want = append(want, t.Schema.Field(c).Type)
	}
	b.noteBareNames(q)
	b.noteCollations(q)
	q = b.withDefaults(q, t, columns)
	if v, ok := q.Body.(*parser.Values); ok && q.With == nil && q.OrderBy == nil && q.Limit == nil && q.Offset == nil {
		r = b.values(v, nil, want)
	} else {
		r = b.query(q, nil)
	}
	if len(r.Outputs) > len(want) || len(r.Outputs) < len(t.Columns) {
		b.fail(q, sqlstate.SyntaxError, "the query has %d columns, but there are %d to insert into",
			len(r.Outputs), len(want))
	}
	k := b.newBlock(q, r.Node, &scope{})
	var items []item
	for c, f := range t.Schema.Fields() {
		var value plan.Expr
		if i := slices.Index(columns, c); i >= 0 && i < len(r.Outputs) {
			value = b.assign(q, plan.Col(r.Outputs[i].Column), r.Outputs[i].Untyped, f.Type)
		} else {
			value = b.defaultOf(t, c)
		}
		if c < len(t.Declared) {
			if t.Declared[c].ConstrainsElements() {
				b.fail(q, sqlstate.Unsupported, "the constraints of a domain cannot be checked for the elements of the "+
					"column %q: declare it with the domain's base type", f.Name)
			}
			value = b.sameType(value, t.Declared[c].Fit(value))
		}
		if c < len(t.NotNull) && t.NotNull[c] {
			value = plan.If(NotNull(value, f.Name), value, nil)
		}
		items = append(items, item{f.Name, value, q})
	}
	out := k.outputs(items)
	out.Node, out.Order = k.node, r.result().Order
	return b.withoutExcluded(q, out), nil
}

// defaultOf returns the default value of a column.
func (b *Binder) defaultOf(t Target, column int) plan.Expr {
	to := t.Schema.Field(column).Type
	if column >= len(t.Defaults) || t.Defaults[column] == nil {
		return plan.Cast(nil, to)
	}
	tree, source := t.Defaults[column], b.source
	b.source = t.Source
	defer b.writtenIn(t.Zone)()
	defer func() { b.source, b.work = source, b.work-1 }()
	value := b.newBlock(tree, algebra.Unit(), &scope{}).in(clause{name: "DEFAULT"}, tree)
	if len(value.Columns()) > 0 {
		b.unsupported(tree, "a subquery in DEFAULT")
	}
	return b.assign(tree, value, isUntyped(value), to)
}

// withDefaults returns a copy of q with values in place of the keyword DEFAULT. An UPDATE has that
// keyword in the select list of its query.
func (b *Binder) withDefaults(q *parser.Query, t Target, columns []int) *parser.Query {
	replace := func(i int, tree *parser.Expr) {
		n, ok := (*tree).(*parser.Name)
		if ok && i < len(columns) && len(n.Parts) == 1 && !n.Parts[0].Quoted &&
			strings.EqualFold(n.Parts[0].Name, "default") {
			*tree = &bound{n.Span, b.defaultOf(t, columns[i])}
		}
	}
	out := *q
	switch body := q.Body.(type) {
	case *parser.Values:
		values := &parser.Values{Span: body.Span}
		for _, row := range body.Rows {
			row = slices.Clone(row)
			for i := range row {
				replace(i, &row[i])
			}
			values.Rows = append(values.Rows, row)
		}
		out.Body = values
	case *parser.Select:
		s := *body
		s.Items, out.Body = slices.Clone(s.Items), &s
		for i := range s.Items {
			replace(i, &s.Items[i].Expr)
		}
	}
	return &out
}
