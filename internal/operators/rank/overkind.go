package rank

import (
	"errors"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/plan"
)

// OverKind is the operator.Kind for OVER aggregation.
type OverKind struct{}

// overTable is the table kind recorded in the manifest.
const overTable = "over"

// Bind implements Kind. The aggregates follow the columns of the input.
func (OverKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	rows, spec := in[0], n.Over
	appendOnly := rows
	appendOnly.Changelog = false // frames are recomputed, so the aggregates never see retractions
	results, reads, err := aggfunc.ResultFields(spec.Aggs, appendOnly)
	errs := []error{err}
	for _, o := range spec.By {
		if _, err := rows.Field(o.Column); err != nil {
			errs = append(errs, err)
		}
		reads = append(reads, o.Column)
	}
	switch {
	case spec.Range > 0 && !rows.Timed:
		errs = append(errs, errors.New("a time range needs an event time, but the input has none: use a row count"))
	case spec.Range > 0 && spec.By != nil:
		errs = append(errs, errors.New("a time range needs rows in order of event time: remove the sort columns"))
	}
	reads = append(reads, rows.Key...)
	errs = append(errs, rows.Firings.CheckDoubleCounting(reads))
	fields := append(slices.Clone(rows.Columns.Fields()), results...)
	return operator.RowType{
		Columns: arrow.NewSchema(fields, nil),
		Traits:  operator.Traits{Changelog: true, Unique: rows.Unique, Partitioning: operator.PartitionedBy(rows.Key)},
		Reads:   [][]string{reads},
		Passes:  true,
	}, errors.Join(append(errs, aggfunc.CheckUniqueNames(fields))...)
}

// Tables implements Kind. The stored rows do not depend on the order or the aggregates.
func (OverKind) Tables(n *operator.Node) ([]*pb.Table, error) {
	t := operator.TableOf(n, overTable, "", "rows")
	before := []arrow.Field{operator.TimeColumn, operator.CopiesColumn}
	t.Columns = tableColumns(n, before...)
	return []*pb.Table{t}, nil
}

// Open implements Kind.
func (OverKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	return newOver(n, lane)
}

// View implements Kind.
func (OverKind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	if t.Kind != overTable {
		return nil, operator.UnknownTable(n, t)
	}
	return rowstore.ViewRows(t, 2, false)
}

// Retention describes how long state is kept.
func (OverKind) Retention(n *operator.Node) ([]string, error) {
	return []string{"all rows, forever; " + operator.SizeOfRow(n.In[0].Columns.Fields())}, nil
}

// Features implements operator.Optimizable.
func (OverKind) Features(*operator.Node) operator.Features {
	return operator.ConsumesDictionaries | operator.EmitDictionaries
}
