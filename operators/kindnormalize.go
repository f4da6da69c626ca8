package operators

import (
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/plan"
)

// normalizeKind turns the upserts of a captured table into a changelog with retractions.
type normalizeKind struct{}

// Bind implements Kind. The last column of the input is connectors.OpColumn, which the output lacks.
func (normalizeKind) Bind(n *plan.Node, in []RowType) (RowType, error) {
	fields := in[0].Columns.Fields()
	out := RowType{
		Columns: arrow.NewSchema(fields[:len(fields)-1], nil),
		Timed:   in[0].Timed,
		Traits:  Traits{Changelog: true, Time: in[0].Time, Placed: placed(in[0].Key)},
		Reads:   [][]string{{connectors.OpColumn}},
		Passes:  true,
	}
	if !n.Normalize.Duplicates {
		out.Unique = [][]string{slices.Clone(in[0].Key)}
	}
	return out, nil
}

// Tables implements Kind.
func (normalizeKind) Tables(n *Node) ([]*pb.Table, error) {
	t := tableOf(n, string(plan.KindNormalize), "", "rows")
	rows := newStoredRows(n.Out.Columns.Fields(), normalizedRow)
	t.Columns = append(columnsOf([]arrow.Field{timeColumn, copiesColumn}), rows.columns()...)
	return []*pb.Table{t}, nil
}

// Open implements Kind.
func (normalizeKind) Open(n *Node, lane Lane) (Operator, error) { return newNormalize(n, lane), nil }

// View implements Kind.
func (normalizeKind) View(n *plan.Node, t *pb.Table) (*View, error) {
	if t.Kind != string(plan.KindNormalize) {
		return nil, unknownTable(n, t)
	}
	return viewRows(t, normalizedRow, false)
}

func (normalizeKind) keeps(n *Node) ([]string, error) {
	return []string{"the current rows of the table, to retract them; " + sizeOfRow(n.Out.Columns.Fields())}, nil
}

// insertsKind lets a captured table feed an append-only sink for as long as rows are only inserted.
type insertsKind struct{ stateless }

// Bind implements Kind.
func (insertsKind) Bind(_ *plan.Node, in []RowType) (RowType, error) {
	return RowType{Columns: in[0].Columns, Timed: in[0].Timed, Passes: true}, nil
}

// Open implements Kind.
func (insertsKind) Open(n *Node, _ Lane) (Operator, error) {
	return assertInserts{from: n.In[0].From}, nil
}

// assertInserts stops the job at the first retraction, before a checkpoint contains it.
type assertInserts struct {
	forward
	from string
}

// Batch implements Operator.
func (a assertInserts) Batch(_ int, b *batch.Batch, out Collector) error {
	if !b.Retracts() {
		return out.Emit(b)
	}
	b.Release()
	return base.WithKind(base.Invalid, fmt.Errorf("a row of %q was updated or deleted, but its sink can only append: "+
		"write the change log (changes: true on the sink, Changes in Go), or use a sink with a key", a.from))
}
