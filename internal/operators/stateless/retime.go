package stateless

import (
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// RetimeKind moves the event time of rows; see plan.RetimeSpec.
type RetimeKind struct{ operator.Stateless }

// Bind implements Kind.
func (RetimeKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	spec := n.Retime
	out := operator.RowType{Columns: in[0].Columns, Timed: true, Traits: in[0].Traits, Passes: true}
	if !in[0].Timed {
		return out, errors.New("its input needs an event time: " + operator.EventTimeHint)
	}
	if out.Delay = base.Time(spec.Delay.Microseconds()); out.Delay > 0 {
		out.Partitioning = nil
	}
	if spec.Column == "" {
		return out, nil
	}
	out.Reads = [][]string{{spec.Column}}
	out.Time, out.TimeKeys, out.TimeOrder, out.TimeField = []string{spec.Column}, nil, nil, nil
	out.EventTime = in[0].EventTime.MovedTo(spec.Column)
	if spec.Key != "" {
		out.TimeKeys, out.EventTime = []string{spec.Key}, in[0].EventTime.AtDeadline(spec.Key, spec.Column)
	}
	f, err := in[0].Field(spec.Column)
	if err == nil && f.Type.ID() != arrow.TIMESTAMP {
		err = fmt.Errorf("column %q is not a timestamp", spec.Column)
	}
	return out, err
}

// Open implements Kind.
func (RetimeKind) Open(n *operator.Node, _ operator.Lane) (operator.Operator, error) {
	return retime{column: slices.Index(n.In[0].Names(), n.Spec.Retime.Column)}, nil
}

type retime struct {
	operator.Forward
	column int // -1: none
}

// Batch implements Operator.
func (r retime) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	if r.column >= 0 {
		b = batch.Select(b, b.Sel)                             // other consumers share the input
		b.Times = slices.Clone(batch.Int64s(b.Cols[r.column])) // they may outlive the column
	}
	return out.Emit(b)
}

// UsesEventTime implements operator.TimeDependent.
func (RetimeKind) UsesEventTime(*operator.Node) bool { return true }
