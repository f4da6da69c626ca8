package changelog

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
)

// storedLayout maps the columns of a normalized table to the fields of its stored rows.
type storedLayout struct {
	fields   []arrow.Field
	columnOf []int // by field; -1 if nothing reads it
	fieldOf  []int // by column
}

// tableColumns returns the columns of the table whose upserts a node applies.
func tableColumns(n *operator.Node) []arrow.Field {
	if n.Spec.History == nil {
		return n.Out.Columns.Fields()
	}
	return columnsBeforeTime(n.In[0])
}

// layoutOf resolves plan.NormalizeSpec.Stored. A field that holds a column has that column's type.
func layoutOf(n *operator.Node) (l storedLayout, err error) {
	columns, stored := tableColumns(n), n.Spec.Normalization().Stored
	if stored == nil {
		for _, c := range columns {
			stored = append(stored, plan.StoredField{Name: c.Name, Column: c.Name})
		}
	}
	l.fieldOf = slices.Repeat([]int{-1}, len(columns))
	for i, s := range stored {
		f, column := arrow.Field{Nullable: true}, -1
		if s.Column != "" {
			column = n.Out.Columns.FieldIndices(s.Column)[0] // Bind has checked it
			f, l.fieldOf[column] = columns[column], i
		} else if f.Type, err = types.FromArrowName(s.Type); err != nil {
			return l, fmt.Errorf("stored field %q: %w", s.Name, err)
		}
		f.Name = s.Name
		l.fields, l.columnOf = append(l.fields, f), append(l.columnOf, column)
	}
	if c := slices.Index(l.fieldOf, -1); c >= 0 {
		return l, base.WithKind(base.Internal, fmt.Errorf("no stored field has column %q", columns[c].Name))
	}
	for i, c := range l.columnOf {
		if c >= 0 && l.fieldOf[c] != i {
			return l, base.WithKind(base.Internal, fmt.Errorf("two stored fields have column %q", columns[c].Name))
		}
	}
	return l, nil
}

// packed returns packed rows that start at table column first.
func (l storedLayout) packed(first int) *rowstore.Rows {
	rows := rowstore.NewPacked(l.fields, first)
	rows.MapColumns(l.columnOf)
	return rows
}
