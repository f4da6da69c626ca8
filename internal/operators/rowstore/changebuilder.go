package rowstore

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// ChangeBuilder builds changelog batches. For each row, the operator appends the values to the
// embedded builder and then calls Add. Between two batches, it holds no memory.
type ChangeBuilder struct {
	*batch.Builder
	Schema         *arrow.Schema
	timed          bool
	data           batch.Rows
	hasRetractions bool // some row is a retraction
	// These are the capacities that a batch gets after its first row. nextRows is 0 once it has them.
	nextRows, nextKeyBytes int
	// Failed has the buffered rows that are reported instead of emitted.
	Failed operator.FailedResults
}

// NewChangeBuilder returns an empty builder for rows of the given type.
func NewChangeBuilder(out operator.RowType) *ChangeBuilder {
	return &ChangeBuilder{Builder: batch.NewBuilder(out.Columns), Schema: out.Columns, timed: out.Timed,
		Failed: operator.FailedResults{Changelog: out.Changelog}}
}

// Add completes a row, and emits the batch if it is full.
func (r *ChangeBuilder) Add(sign int8, time int64, hash uint64, key []byte, out operator.Collector) error {
	r.AddMetadata(sign, time, hash, key)
	return r.FlushFull(out)
}

// AddMetadata is like Add but never emits, so the row's values may be appended afterwards.
func (r *ChangeBuilder) AddMetadata(sign int8, time int64, hash uint64, key []byte) {
	r.data.Add(time, hash, key)
	r.data.Signs = append(r.data.Signs, sign)
	r.hasRetractions = r.hasRetractions || sign < 0
}

// ReserveMetadata makes room for the metadata of n rows, whose keys have the given size in total.
func (r *ChangeBuilder) ReserveMetadata(n, keyBytes int) {
	r.data.Reserve(n, keyBytes)
	if len(r.data.Keys.Offsets) == 0 { // Rows.Add would no longer recognize the first row
		r.data.Keys.Offsets = append(r.data.Keys.Offsets, 0)
	}
}

// Buffered returns the number of rows that have been completed since the last batch.
func (r *ChangeBuilder) Buffered() int { return len(r.data.Signs) }

// AddPosition sets the position of the next row. It must be called for all rows or for none.
func (r *ChangeBuilder) AddPosition(position int64) {
	r.data.Positions = append(r.data.Positions, position)
}

// AddAll completes one row without an event time for each key slot.
func (r *ChangeBuilder) AddAll(keys *objstate.Keys, slots []uint32, sign int8, out operator.Collector) error {
	for _, slot := range slots {
		r.AddMetadata(sign, 0, keys.Hash(slot), keys.Key(slot))
	}
	return r.FlushFull(out)
}

// FlushFull emits the buffered rows if they fill a batch.
func (r *ChangeBuilder) FlushFull(out operator.Collector) error {
	if operator.BatchFull(len(r.data.Signs), r.StringBytes()) {
		return r.Flush(out)
	}
	if r.nextRows > 0 && r.Buffered() > 0 {
		r.reserve()
	}
	return nil
}

// reserve makes room for a batch like the last one.
func (r *ChangeBuilder) reserve() {
	if r.Buffered() < r.nextRows {
		r.Reserve()
		r.data.Reserve(r.nextRows, r.nextKeyBytes)
	}
	r.nextRows = 0
}

// Flush emits the buffered rows, if any.
func (r *ChangeBuilder) Flush(out operator.Collector) error {
	n := len(r.data.Signs)
	if n == 0 {
		return nil
	}
	b := batch.New(r.Schema, r.Drain(), n, nil)
	b.Rows = r.data
	if !r.timed {
		b.Times = nil
	}
	if !r.hasRetractions {
		b.Signs = nil
	}
	r.nextRows, r.nextKeyBytes = n+n/8, len(b.Keys.Bytes)*9/8
	r.data, r.hasRetractions = batch.Rows{}, false
	return r.Failed.Emit(b, out)
}
