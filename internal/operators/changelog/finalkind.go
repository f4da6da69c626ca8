package changelog

import (
	"errors"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
)

// FinalKind emits the net result of a changelog at the end of input.
type FinalKind struct{}

// Bind implements Kind. An append-only input passes through unchanged.
func (FinalKind) Bind(_ *plan.Node, in []operator.RowType) (operator.RowType, error) {
	out := operator.RowType{
		Columns: in[0].Columns,
		Timed:   in[0].Timed,
		Traits:  in[0].Traits,
		Reads:   [][]string{nil},
		Passes:  true,
	}
	if in[0].Changelog {
		out.Changelog, out.Timed, out.TimeKeys = false, false, nil
		out.Keeps = []plan.Retention{in[0].Retention("the current rows, until the input ends")}
	}
	return out, nil
}

// Tables implements Kind.
func (FinalKind) Tables(n *operator.Node) ([]*pb.Table, error) {
	if !n.In[0].Changelog {
		return nil, nil
	}
	t := operator.TableOf(n, "final", "", "rows")
	t.Columns = append(operator.ColumnsOf([]arrow.Field{operator.CopiesColumn}),
		rowstore.NewColumnar(n.In[0].Columns.Fields(), 1).Columns()...)
	t.Terms = []*pb.Term{rowstore.FieldOrder(n.In[0])}
	return []*pb.Table{t}, nil
}

// Open implements Kind.
func (FinalKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	switch {
	case !n.In[0].Changelog:
		return operator.PassThrough{}, nil
	case lane.Store == nil:
		return nil, errors.New("the changelog must be keyed: add a KeyBy")
	}
	return newFinal(n, lane), nil
}

// View implements Kind.
func (FinalKind) View(n *plan.Node, t *pb.Table) (*operator.View, error) {
	if t.Kind != "final" {
		return nil, operator.UnknownTable(n, t)
	}
	return rowstore.ViewRows(t, 1, true)
}
