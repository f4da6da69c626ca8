package sql

import (
	"context"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/worker/inline"
	"github.com/sabot-stream/sabot/plan"
	"github.com/sabot-stream/sabot/sql/internal/binder"
)

// open starts the job of a query. prepare adjusts its plan.
func (x *execution) open(ctx context.Context, b *binder.Binder, r binder.Relation, sink *resultSink,
	prepare func(*plan.Plan)) (*inline.Flow, error) {
	job := sabot.NewJob("query")
	job.At(x.File)
	rows := b.Build(job, "query", b.Optimize(r.Node, sink.columns))
	selected := []plan.Expr{b.Define("result", plan.Lit(true))} // there may be no other column
	for _, c := range slices.Compact(slices.Sorted(slices.Values(sink.columns))) {
		selected = append(selected, plan.Col(c).As(c))
	}
	rows.Select(selected...).Changes().Immediate("result", sink)
	p, err := x.plan(job)
	if err != nil {
		return nil, err
	}
	prepare(p)
	flow, err := inline.Open(ctx, p, x.db.opt.Now)
	if err != nil {
		return nil, err
	}
	sink.memory = x.memory
	flow.Memory, flow.Read = x.memory, &x.RowsRead
	return flow, nil
}

// retracts reports whether the result of a flow from open is a changelog.
func retracts(f *inline.Flow) bool {
	nodes := f.Graph.Nodes
	return nodes[nodes[len(nodes)-1].Spec.Inputs[0]].In[0].Changelog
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
