package objstate

import (
	"encoding/binary"

	"github.com/sabot-stream/sabot/internal/base"
)

// Sparse lets the table load and evict individual rows, so that a key may be larger than memory.
// Once the keys are loaded on demand, it never loads rows together with their key, so the cost of
// an access does not depend on the size of that key. It must be called before the first batch.
//
// The operator must address rows by suffix only, and no suffix may be a prefix of another. Of and
// Count cover only the rows in memory, including placeholders for absent rows. EnsureAll batches
// its reads, whereas Find and Put read one row at a time. A TimedEntries cannot be sparse.
func (e *Entries) Sparse() { e.sparse, e.t.fill = true, e.readRows }

// Paged reports whether a sparse table has started to load rows individually.
func (e *Entries) Paged() bool { return e.t.partial }

// becomePartial lets k load its keys on demand, and its sparse tables their rows.
func (k *Keys) becomePartial() {
	k.partial = true
	for _, e := range k.entries {
		e.t.partial, e.h.p.lazy = e.sparse, e.sparse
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

// evictRows evicts a fraction of the rows of a sparse table, and returns their number.
func (e *Entries) evictRows(fraction float64) int {
	return e.t.evict(int(fraction*float64(e.t.size()))+1, e.evictRow)
}

// evictRow drops a row from memory. It remains in segments.
func (e *Entries) evictRow(row uint32) {
	e.unlink(row, e.Owner(row))
	e.t.drop(row)
}
