package objstate

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// NewTable returns an empty standalone table, which belongs to no Store and is never checkpointed.
// Operators use standalone tables for pre-aggregation.
func NewTable(schema segment.Schema) *Table { return newTable(schema) }

// Reset removes all keys of a standalone table and keeps its memory.
func (t *Table) Reset() { t.reset() }

// Size returns the number of keys in memory.
func (t *Table) Size() int { return t.size() }

// Limit returns an exclusive upper bound on slot numbers.
func (t *Table) Limit() int { return t.limit() }

// Grow extends the columns of a standalone table to at least n slots without adding keys. It is for
// callers that assign slots themselves.
func (t *Table) Grow(n int) {
	for len(t.flags) < n {
		t.prepare(uint32(len(t.flags)))
	}
}

// Remove removes keys from a standalone table. Their slots will be reused.
func (t *Table) Remove(slots []uint32) {
	for _, slot := range slots {
		t.remove(slot)
	}
}

// AppendKeys appends all hashes and keys of a standalone table in slot order. The table must have
// no free slots.
func (t *Table) AppendKeys(hashes []uint64, keys rowkey.Column) ([]uint64, rowkey.Column) {
	for slot := range uint32(t.limit()) {
		hashes, keys = t.AppendKey(slot, hashes, keys)
	}
	return hashes, keys
}

// AppendKey appends the hash and key of a slot.
func (t *Table) AppendKey(slot uint32, hashes []uint64, keys rowkey.Column) ([]uint64, rowkey.Column) {
	if len(keys.Offsets) == 0 {
		keys.Offsets = append(keys.Offsets, 0)
	}
	keys.Bytes = append(keys.Bytes, t.Key(slot)...)
	keys.Offsets = append(keys.Offsets, int32(len(keys.Bytes)))
	return append(hashes, t.Hash(slot)), keys
}

// OneSlot returns a standalone column with a single zero or null value.
func OneSlot(f arrow.Field) Column {
	c := Column{Field: f}
	c.Extend(1, 1)
	return c
}
