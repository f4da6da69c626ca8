package objstate

import (
	"bytes"
	"slices"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Column is a value column of a table, indexed by slot.
type Column = segment.Column

// Object is a value that a Column holds in deserialized form.
type Object = segment.Object

// Flags of a slot.
const (
	flagDirty      = 1 << iota // modified since the last barrier
	flagStored                 // segments hold a version of the row
	flagPinned                 // see Table.pin
	flagInFlight               // part of a snapshot that may not be committed yet
	flagReferenced             // CLOCK reference bit; partial tables only
	flagUnloaded               // the values must be loaded from segments
	flagQueued                 // unloaded, and listed in Table.missing
	flagCached                 // see Table.MarkCached

	// flagUncommitted matches the slots that cannot be evicted.
	flagUncommitted = flagDirty | flagPinned | flagInFlight
)

// Table is a columnar memtable: a hash index from key to slot, and columns indexed by slot. An
// operator calls Slots, updates the slices in Cols, and calls Touch on the slots that it modified.
//
// A table is either complete or partial. In a complete table, a key that is not in memory does not
// exist. In a partial table it may be in segments, so its new slot starts out unloaded and must be
// loaded before its values are read.
//
// Partial tables let state exceed the memory, and let a job start after reading only the indexes of
// its segments.
type Table struct {
	index
	Cols    []Column
	flags   []uint8      // by slot
	dirty   []uint32     // slots with flagDirty; may include deleted slots
	pins    []uint32     // slots with flagPinned
	both    int          // number of slots that are in both dirty and pins
	deleted []deletedKey // stored keys deleted since the last barrier

	pending *pendingCopy // nil unless the last snapshot has rows left to copy
	spare   *pendingCopy // buffers for the next snapshot

	inFlight         []uint32 // slots with flagInFlight; may include deleted slots
	inFlightSnapshot uint64
	partial          bool
	missing          []uint32          // load queue: slots with flagQueued
	hand             uint32            // clock hand of evict
	fill             func()            // loads the queued slots
	add              func(slot uint32) // prepares a new slot

	expand  expand           // nil if the table is indexed by stream key
	packing *segment.Packing // layout of the last column; nil if rows are not packed
}

// deletedKey is a key that needs a tombstone.
type deletedKey struct {
	hash        uint64
	key, suffix []byte
}

// expand converts a local key (see Entries) into the stream key, its hash and the suffix. The
// suffix is valid until the next call.
type expand func(local []byte) (hash uint64, key, suffix []byte)

// newTable returns an empty, complete table.
func newTable(schema segment.Schema) *Table {
	t := &Table{Cols: segment.NewColumns(schema)}
	t.add = t.prepare
	return t
}

// Slots returns the slot of each selected row's key, reusing the memory of dst. A new key gets null
// or zero values. Rows that are not in memory are loaded in one batched lookup.
func (t *Table) Slots(hashes []uint64, keys rowkey.Column, rows []int32, dst []uint32) []uint32 {
	dst = slices.Grow(dst[:0], len(rows))[:len(rows)]
	t.upsertBatch(hashes, keys, rows, dst, t.add)
	if t.partial {
		for _, slot := range dst {
			t.request(slot)
		}
	}
	if len(t.missing) > 0 {
		t.fill()
	}
	t.beforeWrite(dst...)
	return dst
}

// upsert returns the slot of a key, adding the key if necessary. In a partial table, a new slot is
// queued for loading. The slot is not marked dirty.
func (t *Table) upsert(hash uint64, key []byte) (slot uint32, fresh bool) {
	slot, fresh = t.addUnloaded(hash, key)
	t.request(slot)
	t.beforeWrite(slot)
	return slot, fresh
}

// addUnloaded is like upsert for callers that do not need the values: it queues nothing for
// loading.
func (t *Table) addUnloaded(hash uint64, key []byte) (slot uint32, fresh bool) {
	slot, fresh = t.index.upsert(hash, key)
	if fresh {
		t.add(slot)
	}
	return slot, fresh
}

// insert adds a key that is known to be absent. The table must be complete.
func (t *Table) insert(hash uint64, key []byte) (slot uint32) {
	slot = t.index.insert(hash, key)
	t.add(slot)
	t.beforeWrite(slot)
	return slot
}

// growSlots is the maximum number of slots that prepare initializes at once.
const growSlots = 1 << 10

// prepare grows the columns to cover a new slot. A reused slot has already been zeroed by remove.
func (t *Table) prepare(slot uint32) {
	if n := len(t.flags); int(slot) >= n {
		capacity := n + n/2
		if !t.partial {
			capacity += n / 2 // untouched capacity is cheap, unless it counts against a limit
		}
		n += max(firstSlots, min(n, growSlots))
		for i := range t.Cols {
			t.Cols[i].Extend(n, capacity)
		}
		t.flags = append(t.flags, make([]uint8, n-len(t.flags))...)
	}
	if t.partial {
		t.flags[slot] = flagUnloaded
	}
}

// Touch marks slots dirty, so that the next snapshot writes their rows.
func (t *Table) Touch(slots ...uint32) {
	t.beforeWrite(slots...)
	flags := t.flags
	for _, slot := range slots {
		if f := flags[slot]; f&flagDirty == 0 {
			flags[slot] = f | flagDirty
			t.dirty = append(t.dirty, slot)
			t.both += int(f & flagPinned / flagPinned)
		}
	}
}

// TouchOne is Touch for a single slot, with a fast path for a slot that is already dirty.
func (t *Table) TouchOne(slot uint32) {
	if t.flags[slot]&flagDirty == 0 {
		t.Touch(slot)
	}
}

// MarkCached records that the operator has cached data derived from the key's state.
func (t *Table) MarkCached(slot uint32) { t.flags[slot] |= flagCached }

// Cached reports whether the key has stayed in memory since MarkCached. If not, its entries may
// have new row numbers, and the operator must rebuild its derived data.
func (t *Table) Cached(slot uint32) bool { return t.flags[slot]&flagCached != 0 }

// Has reports whether a slot holds a row, that is, whether it is dirty or stored.
func (t *Table) Has(slot uint32) bool { return t.flags[slot]&(flagDirty|flagStored) != 0 }

// untouched reports whether a key was added but never written.
func (t *Table) untouched(slot uint32) bool { return t.flags[slot]&(flagUncommitted|flagStored) == 0 }

// Stored reports whether a slot's row has been read from segments, or written to them at a barrier.
func (t *Table) Stored(slot uint32) bool { return t.flags[slot]&flagStored != 0 }

// delete deletes a row and frees its slot. A partial table keeps the empty slot until the tombstone
// is committed, or the next lookup would resurrect the row. Entries do not need this, because they
// are loaded with their key, which is pinned.
func (t *Table) delete(slot uint32) {
	t.erase(slot)
	if t.expand != nil || !t.partial {
		t.remove(slot)
	}
}

// erase deletes the row of a slot, but not the slot.
func (t *Table) erase(slot uint32) {
	t.addTombstone(slot)
	t.clearValues(slot)
}

func (t *Table) clearValues(slot uint32) {
	for i := range t.Cols {
		t.Cols[i].Clear(slot)
	}
}

// addTombstone makes the next snapshot delete the stored version of a row, if there is one.
func (t *Table) addTombstone(slot uint32) {
	t.beforeWrite(slot)
	if t.flags[slot]&flagStored != 0 {
		hash, key, suffix := t.expanded(slot)
		t.deleted = append(t.deleted, deletedKey{hash, bytes.Clone(key), bytes.Clone(suffix)})
		t.pin(slot)
	}
	t.flags[slot] &^= flagDirty | flagStored // collectDirty skips stale elements of t.dirty
}

// rekey moves a row to another local key, which must be unused.
func (t *Table) rekey(slot uint32, hash uint64, local []byte) {
	t.addTombstone(slot)
	t.index.rekey(slot, hash, local)
}

// remove frees a slot without writing a tombstone. It zeroes the values, so that loops over whole
// columns can ignore whether a slot is free.
func (t *Table) remove(slot uint32) {
	t.beforeWrite(slot)
	t.flags[slot] = 0
	t.clearValues(slot)
	t.index.delete(slot)
}

// expanded returns the stream's key, its hash and the suffix for a slot.
func (t *Table) expanded(slot uint32) (hash uint64, key, suffix []byte) {
	if t.expand == nil {
		return t.Hash(slot), t.Key(slot), nil
	}
	return t.expand(t.Key(slot))
}

// reset makes the table empty and complete, and keeps its memory.
func (t *Table) reset() {
	t.finishCopy()
	t.index.reset()
	for i := range t.Cols {
		t.Cols[i].Reset()
	}
	t.flags, t.dirty, t.pins = t.flags[:0], t.dirty[:0], t.pins[:0]
	t.deleted, t.inFlight, t.missing = t.deleted[:0], t.inFlight[:0], t.missing[:0]
	t.partial, t.hand, t.both = false, 0, 0
}

// freeze hands the changes since the last barrier to f. The suffix is appended to each key, and at
// selects the period.
func (t *Table) freeze(f *Frame, suffix []byte, at int64) {
	t.finishCopy() // an abandoned snapshot may have left rows uncopied
	t.onCommit(f.committed)
	t.collectDirty()
	if len(t.dirty) > 0 {
		t.copyLater(f, suffix, at)
	}
	if len(t.deleted) > 0 {
		f.deleted = append(f.deleted, deletedRows{t.deleted, suffix, at, t.expand != nil})
		t.deleted = nil
	}
	t.markInFlight(f.snapshot)
}

// collectDirty removes stale and duplicate slots from t.dirty, and marks the rest as stored.
func (t *Table) collectDirty() {
	set := uint8(flagStored)
	if t.partial {
		set |= flagInFlight
	}
	n := 0
	for _, slot := range t.dirty {
		if f := t.flags[slot]; f&flagDirty != 0 { // otherwise it was deleted, or is listed twice
			t.flags[slot] = f&^flagDirty | set
			t.dirty[n] = slot
			n++
		}
	}
	t.dirty = t.dirty[:n]
	if t.partial {
		t.inFlight = append(t.inFlight, t.dirty...)
	}
}

// loadRow applies row i of a segment and returns the key's slot, or NoSlot for a tombstone.
// Versions of a row must arrive oldest first.
func (t *Table) loadRow(hash uint64, key []byte, rows *segment.Rows, i int) (slot uint32) {
	if rows.Ops[i] == segment.Delete {
		if slot := t.lookup(hash, key); slot != NoSlot {
			t.applyTombstone(slot)
		}
		return NoSlot
	}
	slot, fresh := t.index.upsert(hash, key)
	if fresh {
		t.add(slot)
		t.flags[slot] = 0 // clear flagUnloaded
	}
	t.loadValues(slot, rows, i)
	return slot
}

// loadValues copies row i of a segment into a slot.
func (t *Table) loadValues(slot uint32, rows *segment.Rows, i int) {
	t.flags[slot] |= flagStored
	loadValues(t.Cols, t.packing, slot, rows, i)
}

// loadValues copies row i of a segment into a slot of memtable columns. The packing may be nil.
func loadValues(cols []Column, packing *segment.Packing, slot uint32, rows *segment.Rows, i int) {
	for c := range cols {
		if packing != nil && c == len(cols)-1 {
			row := cols[c].AllocRow(packing.Size(rows.Cols[c:], i))
			packing.Append(row[:0], rows.Cols[c:], i)
			cols[c].SetRow(slot, row)
			break
		}
		cols[c].Set(slot, &rows.Cols[c], i)
	}
}

// applyTombstone discards the older version of a row that has just been loaded.
func (t *Table) applyTombstone(slot uint32) {
	if t.flags[slot]&flagUnloaded == 0 {
		t.remove(slot)
		return
	}
	t.clearValues(slot)
	t.flags[slot] &^= flagStored
}
