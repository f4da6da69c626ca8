package index

import (
	"fmt"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

// Kind is the kind of an index. The last column of its input is the stream key, and is not stored.
type Kind struct{}

// Bind implements operator.Kind. An index has no output.
func (Kind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	names := in[0].Names()
	if !slices.Equal(in[0].Key, names[len(names)-1:]) {
		return operator.RowType{}, fmt.Errorf("its key must be its last column, not %s", strings.Join(in[0].Key, ", "))
	}
	var by []string
	for _, o := range n.Index.By {
		by = append(by, o.Column)
		if !slices.Contains(names[:len(names)-1], o.Column) {
			return operator.RowType{}, fmt.Errorf("its view has no column %q", o.Column)
		}
	}
	kept := plan.Retention{Rows: "the rows of its view, for queries by " + strings.Join(by, ", "), Bound: in[0].Size()}
	return operator.RowType{Reads: [][]string{names}, Keeps: []plan.Retention{kept}}, nil
}

func storedFields(n *operator.Node) []arrow.Field {
	fields := n.In[0].Columns.Fields()
	return fields[:len(fields)-1]
}

// Tables implements operator.Kind.
func (Kind) Tables(n *operator.Node) ([]*pb.Table, error) {
	t := operator.TableOf(n, checkpoint.IndexKind, "", "rows")
	t.Columns = append(operator.ColumnsOf([]arrow.Field{operator.CopiesColumn}),
		rowstore.NewColumnar(storedFields(n), 1).Columns()...)
	return []*pb.Table{t}, nil
}

// Open implements operator.Kind.
func (Kind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	rows := rowstore.NewPacked(storedFields(n), 1)
	table := lane.Store.Runs(rows.Spec(n.Spec.Name, operator.CopiesColumn))
	return &index{table: table, rows: rows, order: rowstore.NewOrder(n.Spec.Index.By, rows, -1, false)}, nil
}

// View implements operator.Kind.
func (Kind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	if t.Kind != checkpoint.IndexKind {
		return nil, operator.UnknownTable(n, t)
	}
	return rowstore.ViewRows(t, 1, false)
}

// index is the operator of Kind.
type index struct {
	operator.Forward
	table *objstate.Runs
	rows  *rowstore.Rows
	order *rowstore.Order

	sel      []int32
	written  []uint32
	suffixes rowkey.Column
}

// Batch implements operator.Operator.
func (x *index) Batch(_ int, b *batch.Batch, _ operator.Collector) error {
	defer b.Release()
	x.sel = operator.Selected(b, x.sel)
	x.rows.Bind(b.Cols)
	x.order.EncodeKeys(b, x.sel, &x.suffixes)
	x.written = x.written[:0]
	for k, row := range x.sel {
		at := x.table.Add(b.Hashes[row], b.Keys.At(int(row)), x.suffixes.At(k), operator.SignAt(b.Signs, row))
		x.written = append(x.written, at)
	}
	x.rows.Put(x.table.Cols, x.sel, x.written)
	return nil
}
