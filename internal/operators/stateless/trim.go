package stateless

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// TrimKind returns a fixed list of columns, so that the operator after it stores the same columns,
// whatever its consumers and the other consumers of its input read.
type TrimKind struct{ operator.Stateless }

// Bind implements Kind.
func (TrimKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	rows := in[0]
	var fields []arrow.Field
	var names []string
	isPinned := map[string]bool{}
	for _, c := range n.Trim {
		f, err := rows.Field(c.Name)
		if err != nil {
			return operator.RowType{}, err
		}
		shape, err := types.FromArrowName(c.Type)
		if err == nil {
			f.Type, err = withFieldsOf(f.Type, shape)
		}
		if err != nil {
			return operator.RowType{}, fmt.Errorf("column %q: %w", c.Name, err)
		}
		fields, names, isPinned[c.Name] = append(fields, f), append(names, c.Name), true
	}
	for _, c := range rows.Key {
		if !isPinned[c] {
			return operator.RowType{}, fmt.Errorf("its columns lack the key column %q", c)
		}
	}
	namesOf := func(c string) []string {
		if !isPinned[c] {
			return nil
		}
		return []string{c}
	}
	out := operator.RowType{
		Columns:  arrow.NewSchema(fields, nil),
		Timed:    rows.Timed,
		Key:      rows.Key,
		ExactKey: rows.ExactKey,
		Traits:   rows.Project(namesOf),
		Reads:    [][]string{names},
		Upserts:  rows.Upserts,
		Collides: rows.Collides,
	}
	out.UpsertKey, _ = operator.ProjectKey(rows.UpsertKey, namesOf)
	return out, nil
}

// withFieldsOf returns t with only the struct fields that shape has, at any depth, and in that order.
func withFieldsOf(t, shape arrow.DataType) (_ arrow.DataType, err error) {
	if t.ID() != shape.ID() || arrow.TypeEqual(t, shape) {
		return t, nil
	}
	switch t := t.(type) {
	case *arrow.ListType:
		element, err := withFieldsOf(t.Elem(), shape.(*arrow.ListType).Elem())
		if err != nil {
			return nil, err
		}
		return types.ListOf(element), nil
	case *arrow.StructType:
		var fields []arrow.Field
		for _, want := range shape.(*arrow.StructType).Fields() {
			f, ok := t.FieldByName(want.Name)
			if !ok {
				return nil, fmt.Errorf("there is no field %q", want.Name)
			}
			if f.Type, err = withFieldsOf(f.Type, want.Type); err != nil {
				return nil, err
			}
			fields = append(fields, f)
		}
		return types.StructOf(fields...), nil
	}
	return t, nil
}

// Open implements Kind.
func (TrimKind) Open(n *operator.Node, _ operator.Lane) (operator.Operator, error) {
	return newPruner(n), nil
}
