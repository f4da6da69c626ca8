package objstate

import (
	"fmt"
	"math"
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/timers"
)

// Keys is the keyed state of one operator: a row of values per key, plus any number of entries and
// timers, which all refer to the key's slot. By default, a key is loaded and evicted with all its
// values and entries. Its slot is freed when it has no state left.
type Keys struct {
	Table      // the values
	s          *Store
	refs       []uint32 // by slot: reference count from entries and timers in memory
	references int      // the sum of refs
	parts      []handle // values and entries
	entries    []*Entries
	ordered    []*Ordered
	timers     []*Timers
	sidecars   []Sidecar
	content    []int // value columns, excluding TTL timestamps
	cursors    []int // by column: position of Sweep
	begun      bool
	maybeEmpty []uint32    // candidates for freeEmpty
	idle       []uint32    // empty slots that stay for the operator's cache; see freeEmpty
	deleting   []uint32    // empty slots with an uncommitted tombstone; may contain duplicates
	lastCommit uint64      // last snapshot seen by onCommit
	lookups    []LookupKey // scratch
}

// Keys adds keyed state to the store. Its tables must be added before the first batch.
func (s *Store) Keys() *Keys {
	k := &Keys{Table: *newTable(nil), s: s}
	k.fill = k.read
	k.add = func(slot uint32) {
		k.prepare(slot)
		k.maybeEmpty = append(k.maybeEmpty, slot)
	}
	s.keys = append(s.keys, k)
	return k
}

// Values adds a table with one row per key, whose columns become k.Cols. A row exists once Touch
// has been called on it, and is deleted when all its columns, apart from TTL timestamps, are null.
func (k *Keys) Values(spec Spec) {
	values := newTableOf(spec)
	k.Cols, k.packing = values.Cols, values.packing
	k.cursors = make([]int, len(k.Cols))
	for i, f := range spec.Columns() {
		if !slices.ContainsFunc(spec.TTLs, func(t TTL) bool { return t.LastUsed == f.Name }) {
			k.content = append(k.content, i)
		}
	}
	k.parts = append(k.parts, k.s.register(RowsSpec(spec), (*valuePart)(k)))
}

// nullable returns a copy of the schema in which every column is nullable.
func nullable(s segment.Schema) segment.Schema {
	s = slices.Clone(s)
	for i := range s {
		s[i].Nullable = true
	}
	return s
}

// maxPreloadRows limits the rows that a lane preloads, to about 200 ms of work. A byte limit alone
// is not enough, because rows can compress very well.
const maxPreloadRows = 1 << 18

// begin decides at first use whether to preload the stored state or to load keys on demand.
func (k *Keys) begin() {
	if k.begun {
		return
	}
	k.begun = true
	// Values and entries are loaded together, so one decision covers all tables. Under memory
	// pressure nothing is preloaded, because only partial tables can evict.
	stored, rows := int64(0), int64(0)
	for _, h := range k.parts {
		h.activate()
		size := h.stored()
		stored, rows = stored+size.bytes, rows+size.rows
	}
	// Timers are paged only in a store that can spill, since firing them may change many keys at
	// once.
	pageTimers := k.s.spill != nil && slices.ContainsFunc(k.timers, func(t *Timers) bool {
		return t.h.stored().rows > k.s.RowBudget()
	})
	tooLarge := stored > k.s.preloadBytes() || rows > min(maxPreloadRows, k.s.RowBudget())
	if pageTimers || tooLarge || (k.s.bounded() && len(k.parts) > 0) {
		k.becomePartial()
	} else {
		for _, h := range k.parts {
			h.load()
		}
	}
	for _, t := range k.timers {
		t.begin()
		if pageTimers {
			t.startPaging()
		}
	}
	for _, e := range k.entries {
		if e.timed != nil {
			e.timed.begin()
		}
	}
	k.s.manage(k)
}

// Slots returns the slot of each selected row's key, reusing the memory of dst. A nil rows selects
// all rows. Keys that are not in memory are loaded in one batched lookup; if that fails, Slots
// panics with a *StorageError. The slots are valid until the lane's next batch or watermark.
func (k *Keys) Slots(hashes []uint64, keys rowkey.Column, rows []int32, dst []uint32) []uint32 {
	k.begin()
	if rows == nil {
		rows = k.s.identity(len(hashes))
	}
	return k.Table.Slots(hashes, keys, rows, dst)
}

// read loads the stored state of all queued keys.
func (k *Keys) read() {
	k.lookups = k.lookupKeys(k.lookups, nil)
	for _, h := range k.parts {
		if !h.p.lazy {
			h.lookup(k.lookups, base.NoTime)
		}
	}
	for _, t := range k.timers {
		if t.front != nil {
			t.h.lookup(k.lookups, base.NoTime)
		}
	}
	k.markLoaded()
}

// Complete reports whether every key that has values, entries or timers is in memory. Like Slots, it may
// preload the stored state.
func (k *Keys) Complete() bool {
	k.begin()
	return !k.partial
}

// Find is like Slots, but yields NoSlot for an absent key instead of adding it. It requires that
// Complete is true, and that k has no Ordered table.
func (k *Keys) Find(hashes []uint64, keys rowkey.Column, rows []int32, dst []uint32) []uint32 {
	if rows == nil {
		rows = k.s.identity(len(hashes))
	}
	dst = slices.Grow(dst[:0], len(rows))[:len(rows)]
	k.lookupBatch(hashes, keys, rows, dst)
	return dst
}

// maxReadAhead limits the number of keys loaded speculatively.
const maxReadAhead = 1024

// readAhead loads a key and, in the same lookup, the keys that the callback others requests.
func (k *Keys) readAhead(slot uint32, others func(want func(slot uint32))) {
	k.request(slot)
	others(func(slot uint32) {
		if len(k.missing) < maxReadAhead && k.isUnloaded(slot) {
			k.request(slot)
		}
	})
	if len(k.missing) > 0 {
		k.read()
	}
}

// Delete deletes the values of a key. Its entries and timers are unaffected.
func (k *Keys) Delete(slot uint32) {
	k.erase(slot)
	k.maybeEmpty = append(k.maybeEmpty, slot)
}

// Clear sets one value to null.
func (k *Keys) Clear(slot uint32, column int) {
	k.Touch(slot)
	k.Cols[column].Clear(slot)
	k.maybeEmpty = append(k.maybeEmpty, slot)
}

// Sweep examines a nullable column in the next n slots and clears each value that has expired. It
// skips nulls. Successive calls cycle through the table.
func (k *Keys) Sweep(column, n int, expired func(slot uint32) bool) {
	for range min(n, k.limit()) {
		k.cursors[column] = (k.cursors[column] + 1) % k.limit()
		if slot := uint32(k.cursors[column]); k.Cols[column].Valid[slot] && expired(slot) {
			k.Clear(slot, column)
		}
	}
}

// Len returns the number of keys in memory. It must not be called while an operator holds a slot.
func (k *Keys) Len() int {
	k.freeAll()
	return k.index.size()
}

// seal moves the changes that wait in hash tables to their runs.
func (k *Keys) seal() {
	for _, o := range k.ordered {
		if len(o.dirty) > 0 {
			o.seal()
		}
	}
}

// hasOnlyOrdered reports whether a slot is nothing but the name of a key for the Ordered tables.
func (k *Keys) hasOnlyOrdered() bool { return len(k.parts)+len(k.timers) == 0 }

// clearKeys frees all slots. No key may be referenced or have changes.
func (k *Keys) clearKeys() {
	partial := k.partial
	k.reset()
	k.partial, k.maybeEmpty, k.deleting = partial, k.maybeEmpty[:0], k.deleting[:0]
}

// endStep frees the rows and keys that the last event has left unused. The operator must not hold any slot.
func (k *Keys) endStep() {
	for _, o := range k.ordered {
		o.EndStep()
	}
	if len(k.idle) > maxIdleKeys {
		k.forgetIdle()
	}
	// Clearing the index costs as much as its peak size, so a few keys are removed one by one.
	isCached := func(flags uint8) bool { return flags&flagCached != 0 }
	if k.references == 0 && k.hasOnlyOrdered() && 16*k.size() > cap(k.flags) && !slices.ContainsFunc(k.flags, isCached) {
		k.clearKeys()
	}
	k.freeEmpty()
}

// freeAll is like endStep, but also frees the slots that are only a cache.
func (k *Keys) freeAll() {
	k.seal()
	k.endStep()
	k.forgetIdle()
	k.freeEmpty()
}

// maxIdleKeys bounds the keys that stay in memory only because they are marked as cached.
const maxIdleKeys = 1 << 16

// forgetIdle lets freeEmpty free the idle keys.
func (k *Keys) forgetIdle() {
	for _, slot := range k.idle {
		k.unref(slot)
		if !k.referenced(slot) {
			for _, b := range k.sidecars {
				b.Forget(slot)
			}
			k.flags[slot] &^= flagCached
		}
	}
	k.idle = k.idle[:0]
}

// ref records that an entry or timer refers to a key.
func (k *Keys) ref(slot uint32) {
	if int(slot) >= len(k.refs) {
		k.refs = extend(k.refs, len(k.flags))
	}
	k.refs[slot]++
	k.references++
}

// unref undoes ref.
func (k *Keys) unref(slot uint32) {
	k.references--
	if k.refs[slot]--; k.refs[slot] == 0 {
		k.maybeEmpty = append(k.maybeEmpty, slot)
	}
}

func (k *Keys) referenced(slot uint32) bool { return int(slot) < len(k.refs) && k.refs[slot] > 0 }

// isEmpty reports whether a key has no state in memory.
func (k *Keys) isEmpty(slot uint32) bool {
	return !k.referenced(slot) && (k.flags[slot]&(flagDirty|flagStored) == 0 || k.allNull(slot))
}

func (k *Keys) allNull(slot uint32) bool {
	for _, c := range k.content {
		if v := k.Cols[c].Valid; v == nil || v[slot] {
			return false
		}
	}
	return true
}

// freeEmpty frees the slots of keys without state. The operator must not hold any slot.
func (k *Keys) freeEmpty() {
	for _, o := range k.ordered {
		o.forgetWindows()
	}
	// Most new keys have rows by now, and their index entries need not be read.
	k.maybeEmpty = slices.DeleteFunc(k.maybeEmpty, func(slot uint32) bool { return !k.isEmpty(slot) })
	for i, slot := range k.maybeEmpty {
		if i%probeRows == 0 {
			k.prefetch(k.maybeEmpty[i:min(i+probeRows, len(k.maybeEmpty))])
		}
		switch {
		case !k.inUse(slot) || !k.isEmpty(slot):
		case k.Cached(slot) && k.hasOnlyOrdered():
			// The rows of the key are in runs, which need no slot, but the operator has derived data from them.
			k.ref(slot)
			k.idle = append(k.idle, slot)
		case k.isUnloaded(slot):
			k.dropUnloaded(slot) // its state was never read, so there is nothing to delete
		default:
			k.delete(slot)
			if !k.inUse(slot) {
				continue
			}
			if k.evictable(slot) {
				k.drop(slot)
			} else { // a partial table keeps the slot until the deletion is committed
				k.deleting = append(k.deleting, slot)
			}
		}
	}
	k.maybeEmpty = k.maybeEmpty[:0]
}

// onCommit implements evictor. It also frees the slots whose tombstones are now committed.
func (k *Keys) onCommit(committed uint64) {
	k.Table.onCommit(committed)
	for _, e := range k.entries {
		e.t.onCommit(committed)
	}
	if committed == k.lastCommit && committed != math.MaxUint64 {
		return
	}
	k.lastCommit = committed
	k.dropDeleted()
}

// dropDeleted frees the empty slots whose tombstones a lookup would now find.
func (k *Keys) dropDeleted() {
	k.deleting = slices.DeleteFunc(k.deleting, func(slot uint32) bool {
		if !k.inUse(slot) || !k.isEmpty(slot) {
			return true // already freed, or in use again
		}
		if !k.evictable(slot) {
			return false
		}
		k.drop(slot)
		return true
	})
}

// memory implements evictor.
func (k *Keys) memory() usage {
	u := k.usage()
	for _, e := range k.entries {
		u = u.add(e.usage())
	}
	for _, o := range k.ordered {
		u = u.add(o.usage())
	}
	for _, b := range k.sidecars {
		n := b.Bytes()
		u = u.add(usage{allocated: n, live: n})
	}
	for _, t := range k.timers {
		n, removed := timerBytes*int64(t.set.Len())+t.set.Overhead(), 4*timerBytes*int64(len(t.removed))
		u = u.add(usage{allocated: n + removed, live: n + removed, uncommitted: removed})
	}
	return u
}

// shrink implements evictor.
func (k *Keys) shrink(bytes int64) (slots int) {
	slots = len(k.idle)
	k.forgetIdle()
	k.freeEmpty()
	n := k.index.size()
	if n == 0 {
		return slots
	}
	// Evict individual rows before whole keys, because a hot key may have many cold rows.
	live := k.memory().live
	for _, e := range k.entries {
		slots += e.evictRows(float64(bytes) / float64(max(1, live)))
	}
	left := k.memory().live
	if bytes -= live - left; bytes <= 0 {
		k.freeEmpty()
		return slots
	}
	each := max(1, left/int64(n))
	slots += k.evict(int(bytes/each)+1, k.evictKey)
	for _, t := range k.timers {
		t.purge()
	}
	k.freeEmpty()
	return slots
}

// evictKey drops a key's state from memory. If timers refer to the key, an unloaded slot remains.
func (k *Keys) evictKey(slot uint32) {
	for _, e := range k.entries {
		e.evict(slot)
	}
	for _, b := range k.sidecars {
		b.Forget(slot)
	}
	if k.referenced(slot) {
		k.unload(slot)
		return
	}
	k.drop(slot)
}

// Check verifies the entry lists and reference counts, and that no slot has leaked. It is for
// tests, and must not be called while an operator holds a slot.
func (k *Keys) Check() error {
	// Empty slots are freed lazily and would otherwise look like leaks.
	k.freeAll()
	// Recount the references from scratch, then compare them with the maintained counts.
	refs := make([]uint32, k.limit())
	for _, e := range k.entries {
		for slot := range refs {
			for row := range e.Of(uint32(slot)) {
				if got := slotOf(e.t.Key(row)); got != uint32(slot) {
					return fmt.Errorf("an entry of the key in slot %d is listed under slot %d", got, slot)
				}
				refs[slot]++
			}
		}
		if e.timed != nil {
			e.timed.events.loads.Within(base.NoTime, base.EndOfTime, func(x timers.Timer, _ bool) { refs[x.Slot]++ })
		}
	}
	for _, o := range k.ordered {
		if err := o.check(refs); err != nil {
			return err
		}
	}
	for _, t := range k.timers {
		t.set.Within(base.NoTime, base.EndOfTime, func(x timers.Timer, _ bool) { refs[x.Slot]++ })
	}
	for slot, n := range refs {
		s := uint32(slot)
		switch {
		case n > 0 != k.referenced(s) || (n > 0 && k.refs[slot] != n):
			return fmt.Errorf("the key in slot %d has %d entries and timers, but another number of holds", slot, n)
		case n > 0 && !k.inUse(s):
			return fmt.Errorf("slot %d is free, but has %d entries and timers", slot, n)
		case k.inUse(s) && k.isEmpty(s) && !slices.Contains(k.deleting, s):
			return fmt.Errorf("the key in slot %d is kept without state", slot)
		}
	}
	return nil
}

// valuePart adapts the values of Keys to Part.
type valuePart Keys

// Freeze implements Part.
func (r *valuePart) Freeze(f *Frame) { r.Table.freeze(f, nil, 0) }

// Load implements Part.
func (r *valuePart) Load(hash uint64, key, _ []byte, rows *segment.Rows, i int) {
	k := (*Keys)(r)
	if rows.Ops[i] == segment.Delete {
		if slot := k.lookup(hash, key); slot != NoSlot {
			// Entries or timers may still refer to the key, so its slot must stay for now.
			k.clearValues(slot)
			k.flags[slot] &^= flagStored
			k.maybeEmpty = append(k.maybeEmpty, slot)
		}
		return
	}
	slot := k.loadRow(hash, key, rows, i)
	if k.allNull(slot) { // it may have had values only in columns that were since removed
		k.flags[slot] &^= flagStored
		k.maybeEmpty = append(k.maybeEmpty, slot)
	}
}
