package arrange

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// tableOf describes the table of an arrangement. Each column has a term with its name and its type.
func tableOf(n *operator.Node) *pb.Table {
	t := operator.TableOf(n, string(plan.KindArrange), "", "rows")
	t.Columns = operator.ColumnsOf([]arrow.Field{operator.CopiesColumn})
	for _, f := range n.In[0].Columns.Fields() {
		t.Terms = append(t.Terms, &pb.Term{Name: f.Name, Value: types.ArrowName(f.Type)})
	}
	return t
}

// HasColumnsAsTerms reports whether a table is an arrangement, whose terms are the stored columns.
func HasColumnsAsTerms(t *pb.Table) bool { return t.Kind == string(plan.KindArrange) }

// View implements Kind.
func (Kind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	if t.Kind != string(n.Kind) {
		return nil, operator.UnknownTable(n, t)
	}
	fields, err := storedFields(t)
	if err != nil {
		return nil, err
	}
	rows := tableView{columns: len(fields)}
	rows.codec, err = rowstore.NewCodec(fields)
	return &operator.View{Values: append(fields, arrow.Field{Name: "copies", Type: types.Int64}), Rows: rows}, err
}

// storedFields returns the columns that the terms of a table list.
func storedFields(t *pb.Table) (fields []arrow.Field, err error) {
	for _, term := range t.Terms {
		f := arrow.Field{Name: term.Name, Type: types.Named(term.Value), Nullable: true}
		if f.Type == nil {
			return nil, base.WithKind(base.Corrupt, fmt.Errorf("table %q has the unknown type %s", t.Name, term.Value))
		}
		fields = append(fields, f)
	}
	return fields, nil
}

// tableView decodes an arrangement for state queries.
type tableView struct {
	codec   *rowstore.Codec
	columns int
}

// ExpiredBefore implements RowView.
func (tableView) ExpiredBefore(operator.Instant) base.Time { return base.NoTime }

// Live implements RowView.
func (tableView) Live(_ []byte, rows *segment.Rows, i int, _ operator.Instant) bool {
	return rows.Cols[0].Ints[i] > 0
}

// Suffix implements RowView. The view has no subkey.
func (tableView) Suffix(any) []byte { return nil }

// Show implements RowView.
func (v tableView) Show(b *batch.Builder, col int, suffix []byte, rows *segment.Rows, i int, _ operator.Instant) error {
	at := make([]int, v.columns)
	for k := range at {
		at[k] = col + k
	}
	b.AppendInt(col+len(at), rows.Cols[0].Ints[i])
	return v.codec.Decode(suffix, b, at)
}
