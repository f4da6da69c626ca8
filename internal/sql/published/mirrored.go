package published

import (
	"context"
	"iter"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/view"
)

// MirroredTable returns the table of a mirror as a table of a query. Whether the job stores its rows depends on
// the columns, which only the scan knows. explain may reword the errors of the scan.
func MirroredTable(t *view.MirroredTable, explain func(error) error) *algebra.Table {
	const unknownRows = 1000
	return &algebra.Table{Name: t.Name, Schema: t.Schema, Rows: unknownRows, JSONCollations: t.JSONCollations(),
		Source: algebra.ReadFrom(mirroredSource{t, explain})}
}

// mirroredSource is like source for the table of a mirror.
type mirroredSource struct {
	table   *view.MirroredTable
	explain func(error) error
}

// Capabilities implements connectors.Source.
func (mirroredSource) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{Prunes: true}
}

// Describe implements connectors.Source.
func (s mirroredSource) Describe(context.Context, connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	return s.table.Schema, []connectors.Split{{ID: connectors.SplitID(s.table.Name), Bounded: true}}, nil
}

// Open implements connectors.Source.
func (s mirroredSource) Open(ctx context.Context, req connectors.OpenRequest) (connectors.Reader, error) {
	columns := operator.RowType{Columns: req.Schema}.Names()
	r := &reader{schema: req.Schema}
	r.next, r.stop = iter.Pull2(func(yield func(arrow.RecordBatch, error) bool) {
		for rows, err := range s.table.Scan(ctx, columns...) {
			if err != nil {
				err = s.explain(err)
			}
			if !yield(rows, err) {
				return
			}
		}
	})
	return r, nil
}
