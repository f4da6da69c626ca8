package objstate

import (
	"encoding/binary"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Sparse lets the table read and evict rows one by one once memory is short, so that a key may have
// more rows than fit. It must be called before the first batch.
//
// The operator must address rows by suffix only, and no suffix may be a prefix of another. Of and
// Count then cover only the rows in memory, including placeholders for absent rows. EnsureAll
// reads the rows of a batch together; Find and Put read one at a time. If the rows have a time, the
// table must have no lateness, and Advance must change no row.
func (e *Entries) Sparse() { e.sparse, e.t.fill = true, e.readRows }

// Paged reports whether a sparse table has begun to read rows one by one.
func (e *Entries) Paged() bool { return e.t.partial }

// pageRows stops loading entries together with their keys, where the operator allows it.
func (k *Keys) pageRows() {
	for _, e := range k.entries {
		e.t.partial = e.sparse
		e.h.p.lazy = e.sparse || k.tail != nil && k.tail.e == e
	}
}

// readRows looks up the missing rows of a sparse table.
func (e *Entries) readRows() {
	wants := e.k.wants[:0]
	for _, row := range e.t.missing {
		hash, key, suffix := e.t.expanded(row)
		wants = append(wants, LookupKey{hash, key, suffix})
	}
	e.k.wants = wants
	e.h.lookup(wants, base.NoTime)
	e.t.filled()
}

// ownKey returns the key of a row in the table's index. It is valid until the next call.
func (e *Entries) ownKey(slot uint32, suffix []byte) (hash uint64, own []byte) {
	e.number = append(binary.LittleEndian.AppendUint32(e.number[:0], slot), suffix...)
	return hashOwn(e.number), e.number
}

// loadSparse applies row i of a segment to the table, and returns its slot. It does not link the row.
func (e *Entries) loadSparse(slot uint32, suffix []byte, rows *segment.Rows, i int) (row uint32) {
	hash, own := e.ownKey(slot, suffix)
	return e.t.loadRow(hash, own, rows, i)
}

// evictRows evicts a fraction of the rows of a sparse table, and returns their number.
func (e *Entries) evictRows(fraction float64) int {
	return e.t.evict(int(fraction*float64(e.t.size()))+1, e.forget)
}

// forget drops a row from memory. It remains in segments.
func (e *Entries) forget(row uint32) {
	e.unlink(row, e.Owner(row))
	e.t.drop(row)
}

// streamDue calls due for the rows of a sparse table that a watermark reaches and that are only in
// segments. Each row is in memory only during its call.
func (t *TimedEntries) streamDue(low base.Time, due func(slot, row uint32) error) error {
	return t.h.scanFrom(0, t.passed, low, func(hash uint64, key, suffix []byte, rows *segment.Rows, i int) error {
		if at := SuffixTime(suffix); at <= t.passed || at > low {
			return nil
		}
		if len(t.k.loose) >= maxAhead {
			t.k.tidy()
		}
		slot, _ := t.k.addHollow(hash, key)
		if t.t.lookup(t.ownKey(slot, suffix)) != NoSlot { // the row in memory is newer
			return nil
		}
		row := t.loadSparse(slot, suffix, rows, i)
		defer t.t.drop(row)
		return due(slot, row)
	})
}
