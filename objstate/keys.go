package objstate

import (
	"fmt"
	"math"
	"slices"

	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/timers"
)

// Keys is the state of one operator by key: a row of values for each key, and any number of entries
// and timers. A key is in memory with all its values and entries, or not at all, and has one slot
// for all of them. It is gone when it has no state left.
type Keys struct {
	Table   // the values
	s       *Store
	holds   []uint32 // by slot: number of the key's entries and timers in memory
	parts   []handle // values and entries
	entries []*Entries
	timers  []*Timers
	beside  []Sidecar
	tail    *Tail // nil: no entries have one
	content []int // columns of values that are not times of last use
	cursors []int // by column: the slot swept last
	blind   bool  // see WriteOnly
	begun   bool
	loose   []uint32    // slots that may have no state; tidy frees them
	leaving []uint32    // slots without state whose deletion is not committed; may contain duplicates
	settled uint64      // the committed snapshot that settle has handled
	wants   []LookupKey // scratch of read
}

// Keys adds the state of an operator. Its tables must be added before the first batch.
func (s *Store) Keys() *Keys {
	k := &Keys{Table: *newTable(nil), s: s}
	k.fill = k.read
	k.add = func(slot uint32) {
		k.prepare(slot)
		k.loose = append(k.loose, slot)
	}
	s.keys = append(s.keys, k)
	return k
}

// Values adds a table with one row for each key, whose columns become those of k. A row exists once
// it has been touched. A row that is null in all columns, apart from times of last use, does not
// exist.
func (k *Keys) Values(spec Spec) {
	values := newTableOf(spec)
	k.Cols, k.packing = values.Cols, values.packing
	k.cursors = make([]int, len(k.Cols))
	for i, f := range spec.Columns() {
		if !slices.ContainsFunc(spec.TTLs, func(t TTL) bool { return t.LastUsed == f.Name }) {
			k.content = append(k.content, i)
		}
	}
	// Segments that were written before a column was added lack it.
	spec.Schema = nullable(spec.Schema)
	spec.SingleRow = true
	k.parts = append(k.parts, k.s.register(spec, (*valueRows)(k)))
}

// WriteOnly declares that the operator overwrites or deletes the values of every key that it passes
// to Slots, and reads none. Stored rows are then never loaded, and committed ones leave memory.
func (k *Keys) WriteOnly() {
	k.blind = true
	k.fill = func() {
		for _, slot := range k.missing {
			k.flags[slot] |= flagStored // it may be, so a delete needs a tombstone
		}
		k.filled()
	}
}

// nullable returns the schema with only nullable columns.
func nullable(s segment.Schema) segment.Schema {
	s = slices.Clone(s)
	for i := range s {
		s[i].Nullable = true
	}
	return s
}

// wholeRows is the largest number of rows that a lane reads whole at its start, in about 200 ms.
// The limit on bytes is not enough, because rows may compress to very few bytes.
const wholeRows = 1 << 18

// begin prepares the stored state at first use: small state is read whole, larger state key by key.
func (k *Keys) begin() {
	k.begun = true
	// Values and entries are read the same way, because a key is in memory with all of them or
	// none. Once memory is short nothing is read whole: only partial tables can evict.
	stored, rows := int64(0), int64(0)
	for _, h := range k.parts {
		h.touch()
		stored += h.stored(Period{})
		rows += h.storedRows(Period{})
	}
	// Timers are paged only in a store that can spill, since firing them may change many keys at once.
	pageTimers := k.s.spill != nil && slices.ContainsFunc(k.timers, func(t *Timers) bool {
		return t.h.storedRows(Period{}) > k.s.RowBudget()
	})
	if k.blind || pageTimers || stored > k.s.whole() || rows > min(wholeRows, k.s.RowBudget()) ||
		k.s.bounded() && len(k.parts) > 0 {
		k.partial = true
		if k.s.bounded() || rows > k.s.RowBudget() {
			k.pageRows()
		}
	} else {
		for _, h := range k.parts {
			h.load()
		}
	}
	for _, t := range k.timers {
		if t.begin(); pageTimers {
			t.page()
		}
	}
	for _, e := range k.entries {
		if e.timed != nil {
			e.timed.begin()
		}
	}
	k.s.manage(k)
}

// Slots returns the slots of the keys of a batch's rows, by row, in the memory of dst. Rows selects
// the rows; nil selects all. State that is not in memory is read first, for all keys together. The
// slots are valid until the lane's next batch or watermark.
func (k *Keys) Slots(hashes []uint64, keys rowkey.Column, rows []int32, dst []uint32) []uint32 {
	if !k.begun {
		k.begin()
	}
	if rows == nil {
		rows = k.s.ordinals(len(hashes))
	}
	return k.Table.Slots(hashes, keys, rows, dst)
}

// read looks up the stored state of all missing keys.
func (k *Keys) read() {
	k.wants = k.wanted(k.wants, nil)
	for _, h := range k.parts {
		if !h.p.lazy {
			h.lookup(k.wants, base.NoTime)
		}
	}
	for _, t := range k.timers {
		if t.front != nil {
			t.h.lookup(k.wants, base.NoTime)
		}
	}
	if k.tail != nil {
		k.tail.reset(k.missing)
	}
	k.filled()
}

// maxAhead limits the keys that are read before they are needed.
const maxAhead = 1024

// readSoon reads the state of a key and, together with it, that of others. Others passes to want
// the slots that will be needed soon.
func (k *Keys) readSoon(slot uint32, others func(want func(slot uint32))) {
	k.want(slot)
	others(func(slot uint32) {
		if len(k.missing) < maxAhead && k.isHollow(slot) {
			k.want(slot)
		}
	})
	if len(k.missing) > 0 {
		k.read()
	}
}

// Delete deletes the values of a key. Without entries or timers, the key is gone.
func (k *Keys) Delete(slot uint32) {
	k.erase(slot)
	k.loose = append(k.loose, slot)
}

// Clear sets a value to null. Without any other state, the key is gone.
func (k *Keys) Clear(slot uint32, column int) {
	k.Touch(slot)
	k.Cols[column].zero(slot)
	k.loose = append(k.loose, slot)
}

// Sweep clears a column's value in those of the next n slots where it has expired. It is not called
// for null values. Repeated calls reach all slots in turn.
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
	k.tidy()
	return k.index.size()
}

// hold counts an entry or timer of a key.
func (k *Keys) hold(slot uint32) {
	if int(slot) >= len(k.holds) {
		k.holds = append(k.holds, make([]uint32, len(k.flags)-len(k.holds))...)
	}
	k.holds[slot]++
}

// release takes back a hold.
func (k *Keys) release(slot uint32) {
	if k.holds[slot]--; k.holds[slot] == 0 {
		k.loose = append(k.loose, slot)
	}
}

func (k *Keys) held(slot uint32) bool { return int(slot) < len(k.holds) && k.holds[slot] > 0 }

// vacant reports whether a key has no state in memory.
func (k *Keys) vacant(slot uint32) bool {
	return !k.held(slot) && (k.flags[slot]&(flagDirty|flagStored) == 0 || k.void(slot))
}

// void reports whether all values of a slot are null.
func (k *Keys) void(slot uint32) bool {
	for _, c := range k.content {
		if v := k.Cols[c].Valid; v == nil || v[slot] {
			return false
		}
	}
	return true
}

// tidy frees the slots of keys without state. The operator must not hold any slot.
func (k *Keys) tidy() {
	for i, slot := range k.loose {
		if i%probeRows == 0 {
			k.warm(k.loose[i:min(i+probeRows, len(k.loose))])
		}
		switch {
		case !k.inUse(slot) || !k.vacant(slot):
		case k.isHollow(slot):
			k.dropHollow(slot) // its state was never read, so there is nothing to delete
		default:
			k.delete(slot)
			if !k.inUse(slot) {
				continue
			}
			if k.idle(slot) {
				k.drop(slot)
			} else { // a partial table keeps the slot until the deletion is committed
				k.leaving = append(k.leaving, slot)
			}
		}
	}
	k.loose = k.loose[:0]
}

// settle implements managed.
func (k *Keys) settle(committed uint64) {
	k.Table.settle(committed)
	for _, e := range k.entries {
		e.t.settle(committed)
	}
	if committed == k.settled && committed != math.MaxUint64 {
		return
	}
	k.settled = committed
	k.leaving = slices.DeleteFunc(k.leaving, func(slot uint32) bool {
		if !k.inUse(slot) || !k.vacant(slot) {
			return true // already freed, or in use again
		}
		if !k.idle(slot) {
			return false
		}
		k.drop(slot)
		return true
	})
	if k.blind {
		k.evict(k.index.size(), k.evictKey)
	}
}

// memory implements managed.
func (k *Keys) memory() usage {
	u := k.usage()
	for _, e := range k.entries {
		u = u.add(e.usage())
	}
	for _, b := range k.beside {
		n := b.Bytes()
		u = u.add(usage{held: n, live: n})
	}
	for _, t := range k.timers {
		n, removed := timerBytes*int64(t.set.Len()), 4*timerBytes*int64(len(t.removed))
		u = u.add(usage{held: n + removed, live: n + removed, busy: removed})
	}
	return u
}

// shrink implements managed.
func (k *Keys) shrink(bytes int64) (slots int) {
	n := k.index.size()
	if n == 0 {
		return 0
	}
	// Single rows go first, since their keys may be hot.
	live := k.memory().live
	for _, e := range k.entries {
		slots += e.evictRows(float64(bytes) / float64(max(1, live)))
	}
	if k.tail != nil {
		slots += k.tail.shrink()
	}
	left := k.memory().live
	if bytes -= live - left; bytes <= 0 {
		return slots
	}
	each := max(1, left/int64(n))
	slots += k.evict(int(bytes/each)+1, k.evictKey)
	for _, t := range k.timers {
		t.purge()
	}
	k.tidy()
	return slots
}

// evict drops a key's state from memory. The slot stays, without values, while timers refer to it.
func (k *Keys) evictKey(slot uint32) {
	for _, e := range k.entries {
		e.evict(slot)
	}
	for _, b := range k.beside {
		b.Forget(slot)
	}
	if k.held(slot) {
		k.hollow(slot)
		return
	}
	k.drop(slot)
}

// Check returns an error if memory holds a key for nothing, or too little of one. It is for tests,
// and must not be called while an operator holds a slot.
func (k *Keys) Check() error {
	k.tidy()
	holds := make([]uint32, k.limit())
	for _, e := range k.entries {
		for slot := range holds {
			for row := range e.Of(uint32(slot)) {
				if got := slotOf(e.t.Key(row)); got != uint32(slot) {
					return fmt.Errorf("an entry of the key in slot %d is listed under slot %d", got, slot)
				}
				holds[slot]++
			}
		}
		if e.timed != nil {
			e.timed.events.Within(base.NoTime, base.EndOfTime, func(x timers.Timer, _ bool) {
				if x.ID == keyDue {
					holds[x.Slot]++
				}
			})
		}
	}
	for _, t := range k.timers {
		t.set.Within(base.NoTime, base.EndOfTime, func(x timers.Timer, _ bool) { holds[x.Slot]++ })
	}
	for slot, n := range holds {
		s := uint32(slot)
		switch {
		case n > 0 != k.held(s) || n > 0 && k.holds[slot] != n:
			return fmt.Errorf("the key in slot %d has %d entries and timers, but another number of holds", slot, n)
		case n > 0 && !k.inUse(s):
			return fmt.Errorf("slot %d is free, but has %d entries and timers", slot, n)
		case k.inUse(s) && k.vacant(s) && !slices.Contains(k.leaving, s):
			return fmt.Errorf("the key in slot %d is kept without state", slot)
		}
	}
	return nil
}

// valueRows is the values of keys as a Part of the store.
type valueRows Keys

// Freeze implements Part.
func (r *valueRows) Freeze(f *Frame) { f.table(&r.Table, nil, 0) }

// Load implements Part.
func (r *valueRows) Load(hash uint64, key, _ []byte, rows *segment.Rows, i int) {
	k := (*Keys)(r)
	if rows.Ops[i] == segment.Delete {
		if slot := k.lookup(hash, key); slot != NoSlot {
			// Entries or timers may still refer to the key, so its slot must stay for now.
			for c := range k.Cols {
				k.Cols[c].zero(slot)
			}
			k.flags[slot] &^= flagStored
			k.loose = append(k.loose, slot)
		}
		return
	}
	slot := k.loadRow(hash, key, rows, i)
	if k.void(slot) { // its values may all be of columns that the operator no longer has
		k.flags[slot] &^= flagStored
		k.loose = append(k.loose, slot)
	}
}
