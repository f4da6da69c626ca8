package objstate

import (
	"encoding/binary"
	"slices"

	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// WriteBuffer is a table with one row per key, for an operator that only does blind writes. Its segments
// have the same layout as for Keys.Values.
//
// Nothing is read back, so its memtables need not be caches, and work as in LevelDB: a barrier makes the
// current one immutable, and the commit drops it. No row is copied for a snapshot or evicted.
type WriteBuffer struct {
	h      handle
	spec   Spec      // of the memtables, in which not all columns are nullable
	active *writes   // nil if nothing has been written since the last barrier
	frozen []*writes // not committed yet; oldest first

	// Scratch space.
	slots, putSlots []uint32
	putRows         []int32
}

// writes is a memtable of a WriteBuffer. Its slots are never freed.
type writes struct {
	*Table
	ops      []segment.Op // by slot: the last write
	snapshot uint64       // that has frozen it
}

// WriteBuffer adds a write-only table to the store.
func (s *Store) WriteBuffer(spec Spec) *WriteBuffer {
	b := &WriteBuffer{spec: spec}
	spec.Schema = nullable(spec.Schema)
	spec.SingleRow = true
	b.h = s.register(spec, (*bufferPart)(b))
	return b
}

// Write applies the given rows of a batch in order. A row with a negative sign deletes its key, and any
// other overwrites it. Signs may be nil. Fill must store row rows[k] in slots[k] of the columns, in the
// order of k. The columns have the schema Spec.Columns.
func (b *WriteBuffer) Write(hashes []uint64, keys rowkey.Column, signs []int8, rows []int32,
	fill func(cols []Column, rows []int32, slots []uint32)) {
	if len(rows) == 0 {
		return
	}
	if b.h.activate() {
		b.h.s.manage((*bufferPart)(b))
	}
	if b.active == nil {
		b.active = &writes{Table: newTableOf(b.spec)}
	}
	w := b.active
	b.slots = w.Slots(hashes, keys, rows, b.slots)
	w.ops = append(w.ops, make([]segment.Op, w.limit()-len(w.ops))...)

	b.putRows, b.putSlots = b.putRows[:0], b.putSlots[:0]
	for k, slot := range b.slots {
		if signs != nil && signs[rows[k]] < 0 {
			w.ops[slot] = segment.Delete
			continue
		}
		w.ops[slot] = segment.Put
		b.putRows, b.putSlots = append(b.putRows, rows[k]), append(b.putSlots, slot)
	}
	fill(w.Cols, b.putRows, b.putSlots)
	if len(b.putRows) == len(rows) {
		return
	}
	// A tombstone has no values. This comes last, because the batch may have put the key before.
	for _, slot := range b.slots {
		if w.ops[slot] == segment.Delete {
			w.clearValues(slot)
		}
	}
}

// memtables returns all memtables, oldest first.
func (b *WriteBuffer) memtables() []*writes {
	if b.active == nil {
		return b.frozen
	}
	return append(slices.Clip(b.frozen), b.active)
}

// Slice is like Keys.Slice.
func (b *WriteBuffer) Slice(lo, hi uint64, visit func(Row) error) (end uint64, err error) {
	memtables, slots := b.memtables(), 0
	for _, w := range memtables {
		slots += w.limit()
	}
	overwritten := func(newer []*writes, hash uint64, key []byte) bool {
		return slices.ContainsFunc(newer, func(w *writes) bool { return w.lookup(hash, key) != NoSlot })
	}
	end, stored := b.h.slice(lo, b.h.s.sliceEnd(lo, hi, slots), base.NoTime)
	err = b.h.s.visitStored(stored, visit, func(hash uint64, key, _ []byte) bool {
		return overwritten(memtables, hash, key)
	})
	if err != nil {
		return lo, err
	}
	within := rowkey.Range{Lo: lo, Hi: end}
	for i, w := range memtables {
		for slot := range uint32(w.limit()) {
			hash := w.Hash(slot)
			isPut := within.Contains(rowkey.Hash32(hash)) && w.ops[slot] == segment.Put
			if !isPut || overwritten(memtables[i+1:], hash, w.Key(slot)) {
				continue
			}
			if err := visit(Row{Hash: hash, Key: w.Key(slot), Cols: w.Cols, Index: slot}); err != nil {
				return lo, err
			}
		}
	}
	return end, nil
}

// share makes r consist of the rows of w, without copying their values. It runs on the encoding goroutine.
func (w *writes) share(r *segment.Rows) {
	n := w.limit()
	size := 4 * n
	for slot := range uint32(n) {
		size += len(w.Key(slot))
	}
	keys, offsets := make([]byte, 0, size), make([]uint32, 1, n+1)
	for slot := range uint32(n) {
		keys = append(binary.BigEndian.AppendUint32(keys, rowkey.Hash32(w.Hash(slot))), w.Key(slot)...)
		offsets = append(offsets, uint32(len(keys)))
	}
	r.KeyBytes, r.KeyOffsets, r.Ops = keys, offsets, w.ops
	for i := range r.Cols {
		r.Cols[i] = w.Cols[i].Head(n)
	}
}

// bufferPart adapts a WriteBuffer to Part and to evictor.
type bufferPart WriteBuffer

// Freeze implements Part.
func (b *bufferPart) Freeze(f *Frame) {
	b.onCommit(f.committed)
	w := b.active
	if w == nil {
		return
	}
	w.snapshot = f.snapshot
	w.dir, w.built = nil, false // only Slice needs the index, and rebuilds it
	f.writes = w
	b.frozen, b.active = append(b.frozen, w), nil
}

// Load implements Part.
func (*bufferPart) Load(uint64, []byte, []byte, *segment.Rows, int) {
	panic("objstate: a write buffer loads no rows")
}

func (b *bufferPart) onCommit(committed uint64) {
	b.frozen = slices.DeleteFunc(b.frozen, func(w *writes) bool { return w.snapshot <= committed })
}

func (b *bufferPart) memory() (u usage) {
	for _, w := range (*WriteBuffer)(b).memtables() {
		n := w.usage().allocated + int64(cap(w.ops))
		u = u.add(usage{allocated: n, live: n, uncommitted: n})
	}
	return u
}

// shrink evicts nothing, because all rows are uncommitted.
func (*bufferPart) shrink(int64) (slots int) { return 0 }

// startPaging has nothing to do, because stored rows are never in memory.
func (*bufferPart) startPaging() {}
