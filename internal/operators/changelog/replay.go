package changelog

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// replay turns the rows of a table into batches, for operator.Replayer.
type replay struct {
	layout *rowstore.Rows
	rows   *rowstore.ChangeBuilder
	out    operator.Collector
}

func newReplay(rows *rowstore.Rows, t operator.RowType, out operator.Collector) *replay {
	return &replay{rows, rowstore.NewChangeBuilder(t), out}
}

// emit emits copies of a row, or retracts them if their number is negative. A copy with invalid values
// gets a batch of its own.
func (r *replay) emit(row objstate.Row, copies int64, invalid []connectors.Invalid) error {
	sign := int8(1)
	if copies < 0 {
		copies, sign = -copies, -1
	}
	for range copies {
		if invalid != nil {
			if err := r.flush(); err != nil {
				return err
			}
		}
		r.layout.AppendRow(r.rows.Builder, 0, row.Cols, row.Index)
		r.rows.AddMetadata(sign, 0, row.Hash, row.Key)
		var err error
		if invalid != nil {
			err = r.rows.Flush(markInvalid{r.out, invalid})
		} else {
			err = r.rows.FlushFull(r.out)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *replay) flush() error { return r.rows.Flush(r.out) }

// markInvalid is a Collector that attaches invalid values to the batches that pass it.
type markInvalid struct {
	operator.Collector
	values []connectors.Invalid
}

// Emit implements Collector.
func (m markInvalid) Emit(b *batch.Batch) error {
	b.Invalid = m.values
	return m.Collector.Emit(b)
}
