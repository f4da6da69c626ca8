package changelog

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// groupsView is the operator of a view that shares the groups of an aggregation. It has no state.
type groupsView struct {
	operator.Forward
	changeLogger
	node        *operator.Node
	aggregation func() operator.Replayer
}

// Batch implements Operator.
func (v *groupsView) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	v.logByKey(b)
	return out.Emit(b)
}

// Replay implements operator.Replayer. The aggregation must have been flushed.
func (v *groupsView) Replay(lo, hi uint64, out operator.Collector) (end uint64, err error) {
	return v.aggregation().Replay(lo, hi, viewColumns{out, v.node})
}

// viewColumns is a Collector that turns the results of an aggregation into the rows of a view.
type viewColumns struct {
	operator.Collector
	view *operator.Node
}

// Emit implements Collector.
func (c viewColumns) Emit(b *batch.Batch) error {
	cols := make([]arrow.Array, len(c.view.Groups.Columns))
	for i, from := range c.view.Groups.Columns {
		cols[i] = b.Cols[from]
		cols[i].Retain()
	}
	return c.Collector.Emit(batch.Derive(b, c.view.Out.Columns, cols))
}
