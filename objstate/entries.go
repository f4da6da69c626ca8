package objstate

import (
	"encoding/binary"
	"iter"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
)

// Entries is a table with any number of rows per key, each identified by a suffix. The rows of a
// key form a doubly linked list, newest first.
//
// In its methods, slot is the slot of a key in Keys, and row is an index into Cols. Internally,
// rows are indexed by a local key: the 4-byte slot followed by the suffix. This avoids storing the
// stream key once per row.
type Entries struct {
	Cols   []Column // indexed by row
	k      *Keys
	h      handle
	sparse bool   // see Sparse
	t      *Table // indexed by local key
	head   []link // by key slot
	next   []link // by row
	prev   []link // by row
	count  []int32
	timed  *TimedEntries // nil if rows have no time
	local  []byte        // local key of the last lookup
	hash   uint64        // hash of local
	last   uint32        // result of the last lookup, or NoSlot
	cursor int           // position of Sweep
	serial uint64        // last serial number used by Add
	number []byte        // scratch
	batch  entryBatch
}

// link is a row number plus one, or 0 at the end of a list.
type link uint32

// Entries adds a table with several rows per key. It must be called before the first batch.
func (k *Keys) Entries(spec Spec) *Entries {
	e := &Entries{k: k, t: newTableOf(spec), local: make([]byte, 0, 64), last: NoSlot, serial: k.s.firstSerial()}
	e.Cols = e.t.Cols
	e.t.expand = func(local []byte) (hash uint64, key, suffix []byte) {
		slot := slotOf(local)
		return k.Hash(slot), k.Key(slot), local[4:]
	}
	e.t.add = func(row uint32) {
		e.t.prepare(row)
		if e.batch.collects {
			e.batch.fresh = append(e.batch.fresh, row)
		}
	}
	k.entries = append(k.entries, e)
	e.h = k.s.register(spec, (*entryPart)(e))
	k.parts = append(k.parts, e.h)
	return e
}

func slotOf(local []byte) uint32 { return binary.LittleEndian.Uint32(local) }

// seek looks up a row and leaves the result in e.last. Operators usually write the row that they
// have just read, so a repeated lookup skips the index.
func (e *Entries) seek(slot uint32, suffix []byte) {
	if e.setProbe(slot, suffix) {
		if !e.walk(slot) {
			e.last = e.t.lookup(e.hash, e.local)
		}
	}
}

// maxWalk is the number of rows per key up to which a table needs no index.
const maxWalk = 16

// walk looks for the local key in the list of its key, and leaves the result in e.last. It reports
// false if the index must be used instead. Timed rows come and go quickly and most keys have few,
// so the index is built only once a lookup meets a long list.
func (e *Entries) walk(slot uint32) bool {
	if e.t.built || e.timed == nil || e.Count(slot) > maxWalk {
		return false
	}
	for e.last = e.First(slot); e.last != NoSlot && !e.t.keys.equal(e.last, e.local); {
		e.last = e.Next(e.last)
	}
	return true
}

// setProbe sets the local key to look up, and reports whether it differs from the previous one.
func (e *Entries) setProbe(slot uint32, suffix []byte) bool {
	if len(e.local) == 4+len(suffix) && slotOf(e.local) == slot && string(e.local[4:]) == string(suffix) {
		return false
	}
	binary.LittleEndian.PutUint32(e.local[:4], slot)
	e.local = append(e.local[:4], suffix...)
	e.hash = hashLocal(e.local)
	return true
}

// hashLocal hashes a local key. The common 9-byte suffix, an encoded integer, is mixed inline.
func hashLocal(local []byte) uint64 {
	if len(local) == 13 {
		h := binary.LittleEndian.Uint64(local[5:])*0x9e3779b97f4a7c15 ^ uint64(slotOf(local))*0xd6e8feb86659fd93
		h ^= h >> 32
		h *= 0xd6e8feb86659fd93
		return h ^ h>>29
	}
	return rowkey.HashOf(local)
}

// Find returns the row of a key with the given suffix, or NoSlot.
func (e *Entries) Find(slot uint32, suffix []byte) (row uint32) {
	if e.t.partial {
		if row, _ = e.Ensure(slot, suffix); !e.t.Has(row) {
			return NoSlot
		}
		return row
	}
	e.seek(slot, suffix)
	if e.last != NoSlot {
		e.t.beforeWrite(e.last)
	}
	return e.last
}

// Put finds or creates a row and marks it dirty. A new row has null or zero values.
func (e *Entries) Put(slot uint32, suffix []byte) (row uint32) {
	row, _ = e.Ensure(slot, suffix)
	e.Touch(row)
	return row
}

// Ensure finds or creates a row, and reports whether it created one. Unlike Put, it does not mark
// the row dirty, so the caller must call Touch on a new row.
func (e *Entries) Ensure(slot uint32, suffix []byte) (row uint32, fresh bool) {
	if e.setProbe(slot, suffix) || e.last == NoSlot {
		if !e.walk(slot) {
			e.last, fresh = e.t.upsert(e.hash, e.local)
		} else if fresh = e.last == NoSlot; fresh {
			e.last = e.t.insert(e.hash, e.local)
		}
		if fresh {
			e.link(e.last, slot)
			if e.t.partial {
				e.readRows()
			}
		}
	}
	e.t.beforeWrite(e.last)
	return e.last, fresh
}

// Add creates a dirty row whose suffix is a serial number unique within the key.
func (e *Entries) Add(slot uint32) (row uint32) {
	for {
		e.serial++
		e.number = binary.BigEndian.AppendUint64(append(e.number[:0], 0), e.serial)
		// If the index has never been probed, all rows came from Add and cannot collide, so the
		// lookup is skipped. A partial table will need the index to load rows. It builds the index
		// from the start, because building a large one later would stall the lane.
		if !e.t.built && !e.k.partial {
			return e.insert(slot, e.number)
		}
		if row, fresh := e.Ensure(slot, e.number); fresh {
			e.Touch(row)
			return row
		}
	}
}

// insert adds a dirty row without checking for an existing one. The table must be complete.
func (e *Entries) insert(slot uint32, suffix []byte) (row uint32) {
	e.setProbe(slot, suffix)
	e.last = e.t.insert(e.hash, e.local)
	e.link(e.last, slot)
	e.Touch(e.last)
	return e.last
}

// firstSerial seeds the serial numbers of Add. The seed is derived from the last committed
// snapshot, so that collisions with rows from before a restart are rare.
func (s *Store) firstSerial() uint64 {
	if s.o.Committed == nil {
		return 0
	}
	return s.o.Committed() * 0x9e3779b97f4a7c15
}

// Touch marks a row dirty, so that the next snapshot writes it. If the row came from Of, First,
// Next or an earlier batch, Touch must precede the write: the last snapshot may not have copied the
// row yet.
func (e *Entries) Touch(row uint32) {
	if e.t.flags[row]&flagDirty == 0 {
		e.touch(row)
	}
}

// touch is the slow path of Touch. It is separate so that Touch can be inlined.
func (e *Entries) touch(row uint32) {
	e.t.Touch(row)
	if e.k.partial { // pin checks this too, but only after the costly key lookup
		e.k.pin(slotOf(e.t.Key(row)))
	}
}

// Delete deletes a row.
func (e *Entries) Delete(row uint32) {
	slot := slotOf(e.t.Key(row))
	if e.t.partial { // keep a placeholder, or the next lookup would load the old version
		e.t.erase(row)
	} else {
		e.unlink(row, slot)
		e.t.delete(row)
	}
	e.k.pin(slot)
}

// Of iterates over the rows of a key. The loop may delete the current row.
func (e *Entries) Of(slot uint32) iter.Seq[uint32] {
	return func(yield func(uint32) bool) {
		if int(slot) >= len(e.head) {
			return
		}
		for l := e.head[slot]; l != 0; {
			row := uint32(l - 1)
			l = e.next[row]
			if !yield(row) {
				return
			}
		}
	}
}

// First returns the first row of a key, or NoSlot. In hot loops, First and Next are faster than Of.
func (e *Entries) First(slot uint32) (row uint32) {
	if int(slot) >= len(e.head) {
		return NoSlot
	}
	return uint32(e.head[slot]) - 1
}

// Next returns the following row of the same key, or NoSlot.
func (e *Entries) Next(row uint32) uint32 { return uint32(e.next[row]) - 1 }

// Owner returns the slot of the key to which a row belongs.
func (e *Entries) Owner(row uint32) uint32 { return slotOf(e.t.Key(row)) }

// Count returns the number of rows of a key.
func (e *Entries) Count(slot uint32) int {
	if int(slot) >= len(e.count) {
		return 0
	}
	return int(e.count[slot])
}

// Suffix returns the suffix of a row. It is valid until the row is deleted.
func (e *Entries) Suffix(row uint32) []byte { return e.t.Key(row)[4:] }

// Sweep examines the next n rows and deletes each one that has expired. Successive calls cycle
// through the table.
func (e *Entries) Sweep(n int, expired func(row uint32) bool) {
	for range min(n, e.t.limit()) {
		e.cursor = (e.cursor + 1) % e.t.limit()
		if row := uint32(e.cursor); e.t.inUse(row) && expired(row) {
			e.Delete(row)
		}
	}
}

// link inserts a row into the list of its key, and takes a reference to the key.
func (e *Entries) link(row, slot uint32) {
	if int(slot) >= len(e.head) {
		e.head, e.count = extend(e.head, len(e.k.flags)), extend(e.count, len(e.k.flags))
	}
	n := len(e.t.flags)
	if int(row) >= len(e.next) {
		e.next, e.prev = extend(e.next, n), extend(e.prev, n)
		if e.timed != nil {
			e.timed.times, e.timed.pending = extend(e.timed.times, n), extend(e.timed.pending, n)
		}
	}
	// Insert at the head. Timed rows are instead kept in descending time order.
	before, after := link(0), e.head[slot]
	if e.timed != nil {
		e.timed.times[row] = SuffixTime(e.Suffix(row))
		for at := e.timed.Time(row); after != 0 && e.timed.Time(uint32(after-1)) > at; {
			before, after = after, e.next[after-1]
		}
	}
	e.next[row], e.prev[row] = after, before
	if after != 0 {
		e.prev[after-1] = link(row + 1)
	}
	if before != 0 {
		e.next[before-1] = link(row + 1)
	} else {
		e.head[slot] = link(row + 1)
	}
	e.count[slot]++
	// The row stores only the slot of its key, so freeEmpty must not release the slot for reuse.
	e.k.ref(slot)
	if e.timed != nil {
		e.timed.linked(row, slot)
	}
}

func (e *Entries) unlink(row, slot uint32) {
	if row == e.last {
		e.last = NoSlot
	}
	if e.timed != nil {
		e.timed.unlinked(row)
	}
	e.detach(row, slot)
}

// detach removes a row from the list of its key, and releases its reference to the key.
func (e *Entries) detach(row, slot uint32) {
	n, p := e.next[row], e.prev[row]
	if n != 0 {
		e.prev[n-1] = p
	}
	if p != 0 {
		e.next[p-1] = n
	} else {
		e.head[slot] = n
	}
	e.count[slot]--
	e.k.unref(slot)
}

// evict drops all rows of a key from memory. None of them may have uncommitted changes.
func (e *Entries) evict(slot uint32) {
	for row := range e.Of(slot) {
		suffix := e.Suffix(row)
		e.unlink(row, slot)
		if e.timed != nil {
			e.timed.evicted(slot, SuffixTime(suffix))
		}
		e.t.drop(row)
	}
}

// usage returns the memory of the rows, with their links and events.
func (e *Entries) usage() usage {
	each := int64(8)
	if e.timed != nil {
		each += 8 + timerBytes
	}
	return e.t.usage().add(usage{allocated: each * int64(len(e.next)), live: each * int64(e.t.size())})
}

// timerBytes is the approximate memory per timer in a timers.Set.
const timerBytes = 32

// entryPart adapts Entries to Part.
type entryPart Entries

// Freeze implements Part.
func (r *entryPart) Freeze(f *Frame) {
	if r.timed != nil {
		r.timed.flushPostponed()
	}
	r.t.freeze(f, nil, 0)
}

// Load implements Part.
func (r *entryPart) Load(hash uint64, key, suffix []byte, rows *segment.Rows, i int) {
	e := (*Entries)(r)
	if e.timed != nil && e.timed.isExpired(SuffixTime(suffix)) {
		return
	}
	slot := e.k.lookup(hash, key)
	deleted := rows.Ops[i] == segment.Delete
	if slot == NoSlot {
		if deleted {
			return
		}
		slot, _ = e.k.addUnloaded(hash, key)
	}
	if e.t.partial {
		hash, local := e.localKey(slot, suffix)
		e.t.loadRow(hash, local, rows, i)
		return
	}
	e.load(slot, e.Find(slot, suffix), rows, i)
}

// load applies row i of a segment. The row argument must be the result of the last call to Find.
func (e *Entries) load(slot, row uint32, rows *segment.Rows, i int) {
	deleted := rows.Ops[i] == segment.Delete
	switch {
	case deleted && row != NoSlot:
		e.unlink(row, slot)
		e.t.drop(row)
	case !deleted:
		if e.timed == nil && !e.t.built { // Add takes an unbuilt index to mean that no row was loaded
			e.t.build()
		}
		e.last = row
		if row == NoSlot {
			e.last = e.t.insert(e.hash, e.local)
			e.t.flags[e.last] = 0 // clear flagUnloaded
			e.link(e.last, slot)
		}
		e.t.loadValues(e.last, rows, i)
	}
}
