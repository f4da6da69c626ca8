package changelog

import (
	"reflect"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// Exported implements operator.Exportable. The table must have a key.
func (NormalizeKind) Exported(n *operator.Node, columns, strict []string) (objstate.Spec, operator.StoredRows, error) {
	layout, err := layoutOf(n)
	if err != nil {
		return objstate.Spec{}, nil, err
	}
	own := normalizedColumns(n.Spec)
	spec := objstate.RowsSpec(layout.packed(len(own)).Spec(n.Spec.Name, own...))
	for field, column := range layout.columnOf {
		if column >= 0 {
			layout.columnOf[field] = slices.Index(columns, n.Out.Columns.Field(column).Name)
		}
	}
	return spec, &exportedRows{rows: layout.packed(len(own)), columns: columns, strict: strict}, nil
}

// Export implements operator.Exporter.
func (x *normalize) Export() *objstate.Export { return x.keys.Export() }

// exportedRows implements operator.StoredRows for the table of a normalize operator.
type exportedRows struct {
	rows            *rowstore.Rows
	columns, strict []string
}

// Copies implements operator.StoredRows. The row of a deleted key may remain for the sake of its version.
func (e *exportedRows) Copies(row objstate.StoredRow) int64 {
	cols, index := row.Values()
	if values := e.invalid(row); values != nil && (&batch.Batch{Invalid: values}).Unusable(e.strict) != nil {
		return 0
	}
	return cols[e.rows.First-1].Ints[index]
}

func (e *exportedRows) invalid(row objstate.StoredRow) []batch.Invalid {
	cols, index := row.Values()
	return invalidAt(&cols[e.rows.First-2], index).first()
}

// Equal implements operator.StoredRows.
func (e *exportedRows) Equal(a, b objstate.StoredRow) bool {
	var x, y rowstore.Ref
	x.Cols, x.At = a.Values()
	y.Cols, y.At = b.Values()
	if !e.rows.Identical(x, y) {
		return false
	}
	was, now := e.invalid(a), e.invalid(b)
	return (was == nil && now == nil) ||
		reflect.DeepEqual(batch.InvalidIn(was, e.columns), batch.InvalidIn(now, e.columns))
}

// Invalid implements operator.StoredRows.
func (e *exportedRows) Invalid(row objstate.StoredRow, _ int) ([]batch.Invalid, error) {
	return e.invalid(row), nil
}

// AppendTo implements operator.StoredRows.
func (e *exportedRows) AppendTo(out *batch.Builder, at int, row objstate.StoredRow, _ int) error {
	cols, index := row.Values()
	e.rows.AppendRow(out, at, cols, index)
	return nil
}
