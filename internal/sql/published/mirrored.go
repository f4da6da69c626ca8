package published

import (
	"context"
	"iter"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/view"
)

// ScanFunc iterates over the rows of a mirror's table that a request selects. An error ends the iteration.
type ScanFunc func(context.Context, connectors.OpenRequest) iter.Seq2[arrow.RecordBatch, error]

// MirroredTable returns the table of a mirror as a table of a query. Whether the job stores its rows depends on
// the columns, which only the finished plan shows, so scan chooses between these rows and the database.
func MirroredTable(t *view.MirroredTable, scan ScanFunc) *algebra.Table {
	const unknownRows = 1000
	table := algebra.Table{Name: t.Name, Schema: t.Schema, Rows: unknownRows, JSONCollations: t.JSONCollations(),
		Key: t.Key}
	return Keyed(table, mirroredSource{t, scan}, algebra.ReadFrom)
}

// RelationOf returns the *view.MirroredTable or the *view.Materialized whose current rows a source of a query
// reads. It returns nil for any other source.
func RelationOf(impl any) any {
	switch s := impl.(type) {
	case keyedSource:
		return RelationOf(s.Source)
	case mirroredSource:
		return s.table
	case source:
		if s.past == nil {
			return s.view
		}
	}
	return nil
}

// mirroredSource is like source for the table of a mirror.
type mirroredSource struct {
	table *view.MirroredTable
	scan  ScanFunc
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
	r := &reader{schema: req.Schema}
	r.next, r.stop = iter.Pull2(s.scan(ctx, req))
	return r, nil
}
