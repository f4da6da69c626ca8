package published

import (
	"context"
	"iter"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
	"github.com/sabot-stream/sabot/view"
)

// MirroredTables returns the granted tables of a job that Views has found. A view hides a table of the same name.
func (j *Jobs) MirroredTables(job string) ([]*view.MirroredTable, error) {
	v := j.opened[job]
	if v == nil {
		return nil, nil
	}
	tables, err := v.MirroredTables()
	if err != nil || tables == nil {
		return nil, err
	}
	views, err := v.Materialized()
	isView := map[string]bool{}
	for _, m := range views {
		isView[m.Name] = true
	}
	isHidden := func(t *view.MirroredTable) bool { return isView[t.Name] || !j.Grants.Allows(job, t.Name) }
	return slices.DeleteFunc(tables, isHidden), err
}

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
