package stateless

import (
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
)

// ArrivalKind adds the processing time or the position of each row; see plan.ArrivalSpec.
type ArrivalKind struct{ operator.Stateless }

// Bind implements Kind. A retraction would get other values than its insert, so the input must be
// append-only.
func (ArrivalKind) Bind(n *plan.Node, in []operator.RowType) (operator.RowType, error) {
	out := operator.RowType{Timed: in[0].Timed, Traits: in[0].Traits, Passes: true}
	fields := in[0].Columns.Fields()
	if name := n.Arrival.Position; name != "" {
		fields = slices.Insert(fields, 0, arrow.Field{Name: name, Type: types.Int64, Nullable: true})
	}
	if name := n.Arrival.Time; name != "" {
		fields = append(fields, arrow.Field{Name: name, Type: types.TimestampTZ, Nullable: true})
		out.ProcTime = append(slices.Clip(out.ProcTime), name)
	}
	out.Columns = arrow.NewSchema(fields, nil)
	return out, in[0].AppendOnly()
}

// Positions implements operator.Positional.
func (ArrivalKind) Positions(n *operator.Node) (uses, forwards bool) {
	return n.Spec.Arrival.Position != "", true
}

// Open implements Kind.
func (ArrivalKind) Open(n *operator.Node, lane operator.Lane) (operator.Operator, error) {
	return &arrival{spec: n.Spec.Arrival, schema: n.Out.Columns, now: lane.Now, stamp: base.NoTime}, nil
}

type arrival struct {
	operator.Forward
	spec   *plan.ArrivalSpec
	schema *arrow.Schema
	now    func() time.Time
	stamp  base.Time // of the last batch; it stands still if the clock goes back
	passed int64     // number of rows
}

// Batch implements Operator.
func (a *arrival) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	if err := operator.RefuseRetractions(b); err != nil {
		b.Release()
		return err
	}
	var columns []arrow.Array
	if a.spec.Position != "" {
		columns = append(columns, arrayOf(types.Int64, a.positions(b)))
	}
	for _, c := range b.Cols {
		c.Retain()
		columns = append(columns, c)
	}
	if a.spec.Time != "" {
		a.stamp = max(a.stamp, base.TimeOf(a.now()))
		columns = append(columns, arrayOf(types.TimestampTZ, slices.Repeat([]int64{int64(a.stamp)}, b.N)))
	}
	return out.Emit(batch.Derive(b, batch.SchemaOf(a.schema, columns), columns))
}

func (a *arrival) positions(b *batch.Batch) []int64 {
	positions := make([]int64, b.N)
	for row := range positions {
		positions[row] = a.passed + int64(row)
		if b.Positions != nil {
			positions[row] = b.Positions[row]
		}
		if a.spec.Reversed {
			positions[row] = -positions[row]
		}
	}
	a.passed += int64(b.N)
	return positions
}

func arrayOf(t arrow.DataType, values []int64) arrow.Array {
	v := vector.Vector{Type: t, Layout: types.Int, Len: len(values), Ints: values}
	return v.Array()
}
