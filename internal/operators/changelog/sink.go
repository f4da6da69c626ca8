package changelog

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
)

// SinkKind is the kind of committed and immediate sinks.
type SinkKind struct{ operator.Boundary }

// Bind implements Kind.
func (SinkKind) Bind(_ *plan.Node, in []operator.RowType) (operator.RowType, error) {
	out := operator.RowType{Reads: [][]string{in[0].Names()}}
	if in[0].Upserts {
		out.Keeps = []plan.Retention{in[0].Retention("a copy of the rows of its table")}
	}
	if in[0].Changelog {
		return out, fmt.Errorf("the result %q changes while rows arrive, and this sink is append-only: write its "+
			"changes with Changes, or the rows at the end of the input with Final, or "+
			"use a table or a compacted topic with a key", in[0].From)
	}
	return out, nil
}

// Tables implements Kind. A sink that gets the upserts of a changing result materializes it, so
// that the destination can be reconciled with any checkpoint.
func (SinkKind) Tables(n *operator.Node) ([]*pb.Table, error) {
	if !n.In[0].Upserts {
		return nil, nil
	}
	t := operator.TableOf(n, resultTable, "", "rows")
	rows := rowstore.NewColumnar(resultFields(n.In[0].Columns), 1)
	t.Columns = append(operator.ColumnsOf([]arrow.Field{presentColumn}), rows.Columns()...)
	return []*pb.Table{t}, nil
}

// Open implements Kind. The operator precedes the sink, and exists only if the sink has a table.
func (k SinkKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	if !n.In[0].Upserts {
		return k.Boundary.Open(n, lane)
	}
	if n.In[0].Collides {
		return newMaterializer(n, lane), nil
	}
	rows := rowstore.NewPacked(resultFields(n.In[0].Columns), 1)
	return &resultWriter{writer: newBlindWriter(lane.Store, rows, rows.Spec(n.Spec.Name, presentColumn))}, nil
}

// View implements Kind.
func (SinkKind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	if t.Kind != resultTable {
		return nil, operator.UnknownTable(n, t)
	}
	return rowstore.ViewRows(t, 1, false)
}
