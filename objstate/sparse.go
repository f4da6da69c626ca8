package objstate

import (
	"encoding/binary"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Sparse lets the table load and evict individual rows under memory pressure, so that a key may be
// larger than memory. It must be called before the first batch.
//
// The operator must address rows by suffix only, and no suffix may be a prefix of another. Of and
// Count cover only the rows in memory, including placeholders for absent rows. EnsureAll batches
// its reads, whereas Find and Put read one row at a time. A sparse TimedEntries must have no
// allowed lateness, and its Advance callback must not modify rows.
func (e *Entries) Sparse() { e.sparse, e.t.fill = true, e.readRows }

// AlwaysSparse is like Sparse, but never loads rows together with their key, even if memory is
// plentiful. After a restart, the cost of an access then does not depend on the size of its key.
func (e *Entries) AlwaysSparse() {
	e.Sparse()
	e.always = true
}

// Paged reports whether a sparse table has started to load rows individually.
func (e *Entries) Paged() bool { return e.t.partial }

// pageRows stops loading entries together with their keys, where the operator allows it.
func (k *Keys) pageRows(shortOfMemory bool) {
	for _, e := range k.entries {
		e.t.partial = e.always || (e.sparse && shortOfMemory)
		e.h.p.lazy = e.t.partial
	}
}

// readRows loads the queued rows of a sparse table.
func (e *Entries) readRows() {
	lookups := e.k.lookups[:0]
	for _, row := range e.t.missing {
		hash, key, suffix := e.t.expanded(row)
		lookups = append(lookups, LookupKey{Hash: hash, Key: key, Suffix: suffix})
	}
	e.k.lookups = lookups
	e.h.lookup(lookups, base.NoTime)
	e.t.markLoaded()
}

// localKey returns the local key of a row and its hash. The key is valid until the next call.
func (e *Entries) localKey(slot uint32, suffix []byte) (hash uint64, local []byte) {
	e.number = append(binary.LittleEndian.AppendUint32(e.number[:0], slot), suffix...)
	return hashLocal(e.number), e.number
}

// loadSparse applies row i of a segment to the table, and returns its slot. It does not link the
// row.
func (e *Entries) loadSparse(slot uint32, suffix []byte, rows *segment.Rows, i int) (row uint32) {
	hash, local := e.localKey(slot, suffix)
	return e.t.loadRow(hash, local, rows, i)
}

// evictRows evicts a fraction of the rows of a sparse table, and returns their number.
func (e *Entries) evictRows(fraction float64) int {
	return e.t.evict(int(fraction*float64(e.t.size()))+1, e.evictRow)
}

// evictRow drops a row from memory. It remains in segments.
func (e *Entries) evictRow(row uint32) {
	e.unlink(row, e.Owner(row))
	e.t.drop(row)
}

// streamDue calls due for each due row of a sparse table that is not in memory. The row is loaded
// only for the duration of the call.
func (t *TimedEntries) streamDue(watermark base.Time, due func(slot, row uint32) error) error {
	return t.h.scanFrom(0, t.passed, watermark, func(hash uint64, key, suffix []byte, rows *segment.Rows, i int) error {
		if at := SuffixTime(suffix); at <= t.passed || at > watermark {
			return nil
		}
		if len(t.k.maybeEmpty) >= maxReadAhead {
			t.k.freeEmpty()
		}
		slot, _ := t.k.addUnloaded(hash, key)
		if t.t.lookup(t.localKey(slot, suffix)) != NoSlot { // the row in memory is newer
			return nil
		}
		row := t.loadSparse(slot, suffix, rows, i)
		defer t.t.drop(row)
		return due(slot, row)
	})
}
