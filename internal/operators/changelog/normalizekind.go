package changelog

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/codec/changecodec"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/eventtime"
)

// NormalizeKind turns the upserts of a captured table into a changelog with retractions.
type NormalizeKind struct{}

// Bind implements Kind. The last column of the input is connectors.OpColumn, which the output
// lacks, as it does the other columns of package changecodec.
func (NormalizeKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	fields, hidden := in[0].Columns.Fields(), []string{connectors.OpColumn, changecodec.GapsColumn}
	if n.Normalize.Versioned {
		hidden = append(hidden, changecodec.VersionColumn)
	}
	out := operator.RowType{
		Columns: arrow.NewSchema(fields[:len(fields)-len(hidden)], nil),
		Timed:   in[0].Timed,
		Traits:  operator.Traits{Changelog: true, Time: in[0].Time, Partitioning: operator.PartitionedBy(in[0].Key)},
		Reads:   [][]string{hidden},
		Passes:  true,
	}
	for _, f := range n.Normalize.Stored {
		if f.Column == "" {
			continue
		}
		if _, err := in[0].Field(f.Column); err != nil {
			return out, err
		}
		out.Reads[0] = append(out.Reads[0], f.Column)
	}
	kept := out.Retention("the current rows of the table, to retract them")
	kept.Bound = plan.BoundedByTable
	if n.Normalize.Versioned {
		kept.Note += "; also deleted keys with a log position, to recognize redelivered changes"
	}
	out.Keeps = []plan.Retention{kept}
	if in[0].ExactKey { // equal keys may be in different lanes
		out.Partitioning = nil
	}
	if !n.Normalize.Duplicates {
		out.Unique, out.UpsertKey = [][]string{slices.Clone(in[0].Key)}, in[0].Key
	}
	return out, nil
}

// Tables implements Kind.
func (NormalizeKind) Tables(n *operator.Node) ([]*pb.Table, error) {
	layout, err := layoutOf(n)
	if err != nil {
		return nil, err
	}
	t := operator.TableOf(n, string(plan.KindNormalize), "", "rows")
	own := normalizedColumns(n.Spec)
	rows := rowstore.NewColumnar(layout.fields, len(own))
	t.Columns = append(operator.ColumnsOf(own), rows.Columns()...)
	return []*pb.Table{t}, nil
}

// Open implements Kind.
func (NormalizeKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	return newNormalize(n, lane)
}

// View implements Kind.
func (NormalizeKind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	if t.Kind != string(plan.KindNormalize) {
		return nil, operator.UnknownTable(n, t)
	}
	return rowstore.ViewFields(t, len(normalizedColumns(n)), false, func(field string) string {
		if n.Normalize == nil {
			return field
		}
		for _, f := range n.Normalize.Stored {
			if f.Name == field {
				return f.Column
			}
		}
		return field
	})
}

// CanScan implements operator.Scannable.
func (NormalizeKind) CanScan(*plan.Node) bool { return true }

// InsertsKind lets a captured table feed an append-only sink for as long as rows are only inserted.
type InsertsKind struct{ operator.Stateless }

// Bind implements Kind.
func (InsertsKind) Bind(_ *plan.Node, in []operator.RowType) (operator.RowType, error) {
	traits := operator.Traits{EventTime: eventtime.Of(in[0].Time...)}
	return operator.RowType{Columns: in[0].Columns, Timed: in[0].Timed, Traits: traits, Passes: true}, nil
}

// Open implements Kind.
func (InsertsKind) Open(n *operator.Node, _ operator.Lane) (operator.Operator, error) {
	return assertInserts{from: n.In[0].From}, nil
}

// assertInserts stops the job at the first retraction, before a checkpoint contains it.
type assertInserts struct {
	operator.Forward
	from string
}

// Batch implements Operator.
func (a assertInserts) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	if !b.Retracts() {
		return out.Emit(b)
	}
	b.Release()
	return base.WithKind(base.Invalid, fmt.Errorf("a row of %q was updated or deleted, but its sink can only append: "+
		"set changes = true to write each insert and delete, or use a table with a PRIMARY KEY", a.from))
}
