package binder

import (
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/internal/algebra"
	"github.com/sabot-stream/sabot/sql/parser"
)

// defaultOf returns the default value of a column.
func (b *Binder) defaultOf(t Target, column int) plan.Expr {
	to := t.Schema.Field(column).Type
	if column >= len(t.Defaults) || t.Defaults[column] == nil {
		return plan.Cast(nil, to)
	}
	tree, source := t.Defaults[column], b.source
	b.source = t.Source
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
