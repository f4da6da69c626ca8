package session

import (
	"context"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/binder"
	"github.com/sabot-stream/sabot/internal/worker/inline"
)

// flowEnd is where the rows of a query leave its flow.
type flowEnd struct {
	sink    *resultSink // gets the outputs, and then the columns of order
	outputs int
	order   []plan.Order
}

// resultSink receives the changes of a query's result.
type resultSink struct {
	columns []string // may have repetitions
	schema  *arrow.Schema
	memory  *inline.Budget // may be nil
	// write gets the columns, which are valid only during the call. signs is nil if all rows are
	// inserts.
	write func(rows arrow.RecordBatch, signs []int8) error
}

func newResultSink(b *binder.Binder, columns []string) *resultSink {
	return &resultSink{columns: columns, schema: b.Schema(columns)}
}

// Capabilities implements connectors.Sink.
func (*resultSink) Capabilities() connectors.SinkCapabilities { return connectors.SinkCapabilities{} }

// Write implements connectors.ImmediateSink.
func (s *resultSink) Write(ctx context.Context, rec arrow.RecordBatch) error {
	var signs []int8
	for i, op := 0, int(rec.NumCols())-1; i < int(rec.NumRows()); i++ {
		if connectors.OpAt(rec, op, i) == connectors.OpDelete {
			if signs == nil {
				signs = slices.Repeat([]int8{1}, int(rec.NumRows()))
			}
			signs[i] = -1
		}
	}
	columns := make([]arrow.Array, len(s.columns))
	for i, name := range s.columns {
		columns[i] = rec.Column(rec.Schema().FieldIndices(name)[0])
	}
	size := batch.Bytes(columns) // the receiver copies each repetition
	for _, c := range columns {
		size += fieldNameBytes(c.Data())
	}
	if err := s.memory.Check(ctx, size); err != nil {
		return err
	}
	rows := array.NewRecordBatch(s.schema, columns, rec.NumRows())
	defer rows.Release()
	return s.write(rows, signs)
}

// fieldNameBytes returns the size of the names that the text of a column repeats for each struct.
func fieldNameBytes(column arrow.ArrayData) (size int64) {
	s, isStruct := column.DataType().(*arrow.StructType)
	for i, child := range column.Children() {
		if isStruct {
			size += int64(column.Len() * len(s.Field(i).Name))
		}
		size += fieldNameBytes(child)
	}
	return size
}
