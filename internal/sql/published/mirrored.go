package published

import (
	"context"
	"errors"
	"iter"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/view"
)

// Fallback reads the columns that a job does not store in full, for the given reason. It calls yield
// like DirectReads.Read.
type Fallback func(ctx context.Context, reason error, columns *arrow.Schema, yield func(arrow.RecordBatch) bool) error

// MirroredTable returns the table of a mirror as a table of a query. Whether the job stores its rows depends on
// the columns, which only the scan knows.
func MirroredTable(t *view.MirroredTable, fallback Fallback) *algebra.Table {
	const unknownRows = 1000
	return &algebra.Table{Name: t.Name, Schema: t.Schema, Rows: unknownRows, JSONCollations: t.JSONCollations(),
		Key: t.Key, Source: algebra.ReadFrom(mirroredSource{t, fallback})}
}

// mirroredSource is like source for the table of a mirror.
type mirroredSource struct {
	table    *view.MirroredTable
	fallback Fallback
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
			if errors.Is(err, view.ErrNotCaptured) || errors.Is(err, view.ErrIncomplete) { // No rows precede these.
				err = s.fallback(ctx, err, req.Schema, func(rows arrow.RecordBatch) bool { return yield(rows, nil) })
				if err == nil {
					return
				}
			}
			if !yield(rows, err) {
				return
			}
		}
	})
	return r, nil
}
