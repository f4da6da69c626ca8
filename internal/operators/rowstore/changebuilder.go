package rowstore

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// ChangeBuilder collects the output of an operator that retracts rows. The operator appends the values of
// each row to the builder, and then calls add.
type ChangeBuilder struct {
	*batch.Builder
	Schema *arrow.Schema
	timed  bool
	data   batch.Rows
	minus  bool // some row is a retraction
}

func NewChangeBuilder(out operator.RowType) *ChangeBuilder {
	return &ChangeBuilder{Builder: batch.NewBuilder(out.Columns), Schema: out.Columns, timed: out.Timed}
}

// Add completes a row. If there is a full batch then, add passes it on.
func (r *ChangeBuilder) Add(sign int8, time int64, hash uint64, key []byte, out operator.Collector) error {
	r.AddMetadata(sign, time, hash, key)
	return r.FlushFull(out)
}

// AddMetadata adds the data of a row whose values may follow.
func (r *ChangeBuilder) AddMetadata(sign int8, time int64, hash uint64, key []byte) {
	r.data.Add(time, hash, key)
	r.data.Signs = append(r.data.Signs, sign)
	r.minus = r.minus || sign < 0
}

// AddAll completes rows of the given keys, which have no event time.
func (r *ChangeBuilder) AddAll(keys *objstate.Keys, slots []uint32, sign int8, out operator.Collector) error {
	for _, slot := range slots {
		r.AddMetadata(sign, 0, keys.Hash(slot), keys.Key(slot))
	}
	return r.FlushFull(out)
}

// FlushFull passes on the rows collected so far if they fill a batch.
func (r *ChangeBuilder) FlushFull(out operator.Collector) error {
	if operator.BatchFull(len(r.data.Signs), r.StringBytes()) {
		return r.Flush(out)
	}
	return nil
}

// Flush passes on the rows collected so far.
func (r *ChangeBuilder) Flush(out operator.Collector) error {
	n := len(r.data.Signs)
	if n == 0 {
		return nil
	}
	cols := r.Build()
	b := batch.New(batch.SchemaOf(r.Schema, cols), cols, n, nil)
	b.Rows = r.data
	if !r.timed {
		b.Times = nil
	}
	if !r.minus {
		b.Signs = nil
	}
	r.data, r.minus = r.data.Preallocate(), false
	return out.Emit(b)
}
