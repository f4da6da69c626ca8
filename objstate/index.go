package objstate

import (
	"github.com/sabot-stream/sabot/arrow/rowkey"
	"github.com/sabot-stream/sabot/arrow/uncleared"
)

// index maps keys to dense slots. It uses open addressing with linear probing, over pages without
// pointers that are at most half full. Entries are placed by the lower half of the hash, because
// the upper half selects the partition. The zero index is empty.
//
// An entry holds all hash bits by which it was placed. Pages therefore grow without reading keys,
// and a probe reads a key only to confirm a match.
type index struct {
	dir    []*page // by the hash bits above those of a page; several places may share a page
	listed bool    // the pages have the keys; see insert
	keys   slotKeys
	live   int
	free   []uint32 // deleted slots, to be reused

	warmed entry // result of warm; never read
}

// NoSlot is returned for a key that has no slot.
const NoSlot = ^uint32(0)

// Len returns the number of keys.
func (x *index) size() int { return x.live }

// limit returns a number above all slots.
func (x *index) limit() int { return x.keys.n }

// inUse reports whether the slot has a key.
func (x *index) inUse(slot uint32) bool { return x.keys.inUse(slot) }

// Key returns the key of a slot in use. The key is valid until the slot is deleted, and must not be
// modified.
func (x *index) Key(slot uint32) []byte { return x.keys.key(slot) }

// Hash returns the hash of the key of a slot in use.
func (x *index) Hash(slot uint32) uint64 { return x.keys.hash(slot) }

func (x *index) page(hash uint64) *page { return x.dir[hash>>pageBits&uint64(len(x.dir)-1)] }

// lookup returns the slot of a key, or NoSlot.
func (x *index) lookup(hash uint64, key []byte) uint32 {
	if x.live == 0 {
		return NoSlot
	}
	if !x.listed {
		x.list()
	}
	p := x.page(hash)
	for i := hash; ; i++ {
		e := p.entries[i&uint64(len(p.entries)-1)]
		if e == 0 {
			return NoSlot
		}
		if e.tag() == uint32(hash) && x.keys.is(e.slot(), key) {
			return e.slot()
		}
	}
}

// upsert returns the slot of a key, and adds the key if it is new. Fresh reports whether it was.
func (x *index) upsert(hash uint64, key []byte) (slot uint32, fresh bool) {
	if !x.listed {
		x.list()
	}
	p := x.page(hash)
	i := hash
	for ; ; i++ {
		e := p.entries[i&uint64(len(p.entries)-1)]
		if e == 0 {
			break
		}
		if e.tag() == uint32(hash) && x.keys.is(e.slot(), key) {
			return e.slot(), false
		}
	}
	slot = x.take(hash, key)
	if e := entryOf(hash, slot); p.full() {
		x.dir = grow(x.dir, p)
		x.page(hash).put(e)
	} else {
		p.entries[i&uint64(len(p.entries)-1)] = e
		p.live++
	}
	return slot, true
}

// take returns a free slot with the given key, which is not in a page yet.
func (x *index) take(hash uint64, key []byte) (slot uint32) {
	x.live++
	if n := len(x.free); n > 0 {
		slot = x.free[n-1]
		x.free = x.free[:n-1]
		x.keys.set(slot, hash, key)
		return slot
	}
	return x.keys.add(hash, key)
}

// KeysOf returns the hashes and keys of slots.
func (x *index) KeysOf(slots []uint32) ([]uint64, rowkey.Column) {
	hashes, offsets, size := uncleared.WithCap[uint64](len(slots)), uncleared.WithCap[int32](len(slots)+1), 0
	for _, slot := range slots {
		hashes, offsets = append(hashes, x.Hash(slot)), append(offsets, int32(size))
		size += len(x.Key(slot))
	}
	keys := uncleared.Make(size)[:0]
	for _, slot := range slots {
		keys = append(keys, x.Key(slot)...)
	}
	return hashes, rowkey.Column{Offsets: append(offsets, int32(size)), Bytes: keys}
}

// insert returns a slot for a key that has none. Until a key is looked up, the pages stay empty: many tables are only
// filled and written, and finding the key's place in a page is a cache miss.
func (x *index) insert(hash uint64, key []byte) (slot uint32) {
	if slot = x.take(hash, key); x.listed {
		x.enter(hash, slot)
	}
	return slot
}

// list enters all keys into the pages, before the first one is looked up.
func (x *index) list() {
	if x.dir == nil {
		x.dir = []*page{newPage(firstEntries, 0)}
	}
	x.listed = true
	for slot := range uint32(x.keys.n) {
		if x.keys.inUse(slot) {
			x.enter(x.keys.hash(slot), slot)
		}
	}
}

// enter enters the key of a slot into its page.
func (x *index) enter(hash uint64, slot uint32) {
	if p := x.page(hash); p.full() {
		x.dir = grow(x.dir, p)
	}
	x.page(hash).put(entryOf(hash, slot))
}

// probeRows is how many rows of a batch are probed together. The cache lines read for them must
// still be in the nearest cache when the keys are compared.
const probeRows = 128

// smallBatch is the largest batch for which probing rows one by one is faster.
const smallBatch = 16

// probes holds the cache lines read for a chunk of rows.
type probes struct {
	entries [probeRows]entry // the first entry of each row's probe
	cells   [probeRows]cell  // the cell of each row's slot
}

// upsertBatch sets dst to the slots of the given rows' keys, and calls fresh for each new slot.
//
// It reads the entries of many rows in one loop and their cells in a second one. The loops do
// nothing else, so the processor has many cache misses in flight, where a loop over upsert waits
// for each in turn.
func (x *index) upsertBatch(hashes []uint64, keys rowkey.Column, rows []int32, dst []uint32, fresh func(slot uint32)) {
	if n := len(rows); n > smallBatch && hashes[rows[0]] == hashes[rows[n-1]] && keys.AllEqual() {
		slot := x.ensure(hashes[rows[0]], keys.At(int(rows[0])), fresh)
		for k := range dst {
			dst[k] = slot
		}
		return
	}
	if len(rows) <= smallBatch {
		for k, r := range rows {
			dst[k] = x.ensure(hashes[r], keys.At(int(r)), fresh)
		}
		return
	}
	var s probes
	for len(rows) > 0 {
		n := min(probeRows, len(rows))
		if x.find(&s, hashes, keys, rows[:n], dst[:n]) {
			for k, r := range rows[:n] {
				if dst[k] >= otherKey { // or NoSlot
					dst[k] = x.ensure(hashes[r], keys.At(int(r)), fresh)
				}
			}
		}
		rows, dst = rows[n:], dst[n:]
	}
}

// lookupBatch sets dst to the slots of the given rows' keys, or to NoSlot. It reads memory like upsertBatch.
func (x *index) lookupBatch(hashes []uint64, keys rowkey.Column, rows []int32, dst []uint32) {
	var s probes
	for len(rows) > 0 {
		n := min(probeRows, len(rows))
		if x.find(&s, hashes, keys, rows[:n], dst[:n]) {
			for k, r := range rows[:n] {
				if dst[k] == otherKey {
					dst[k] = x.lookup(hashes[r], keys.At(int(r)))
				}
			}
		}
		rows, dst = rows[n:], dst[n:]
	}
}

func (x *index) ensure(hash uint64, key []byte, fresh func(slot uint32)) uint32 {
	slot, isNew := x.upsert(hash, key)
	if isNew {
		fresh(slot)
	}
	return slot
}

// find sets dst to the slot of each row's key, to NoSlot, or to otherKey if it takes a longer search, and reports whether
// any is not a slot.
func (x *index) find(s *probes, hashes []uint64, keys rowkey.Column, rows []int32, dst []uint32) (some bool) {
	x.guess(s, hashes, rows, dst)
	return x.keys.confirm(&s.cells, keys, rows, dst)
}

// guess sets dst to the likely slot of each row's key: one whose hash has the same lower half, or
// NoSlot. It also reads the ends of the slots' cells. Two keys may share that half, so the caller
// must compare keys.
func (x *index) guess(s *probes, hashes []uint64, rows []int32, dst []uint32) {
	if x.live == 0 {
		for k := range dst {
			dst[k] = NoSlot
		}
		return
	}
	if !x.listed {
		x.list()
	}
	dir := x.dir
	for k, r := range rows {
		h := hashes[r]
		p := dir[h>>pageBits&uint64(len(dir)-1)].entries
		s.entries[k&(probeRows-1)] = p[h&uint64(len(p)-1)]
	}
	for k, r := range rows {
		h, e := hashes[r], s.entries[k&(probeRows-1)]
		if e.tag() != uint32(h) && e != 0 {
			e = x.page(h).after(h)
		}
		dst[k] = e.slot() // NoSlot if e is 0
	}
	x.keys.read(&s.cells, dst)
}

// warm reads the entries of slots that are about to be deleted, so that their cache misses overlap.
func (x *index) warm(slots []uint32) {
	if !x.listed {
		return
	}
	sum := entry(0)
	for _, slot := range slots {
		h := x.keys.hash(slot)
		p := x.page(h).entries
		sum |= p[h&uint64(len(p)-1)]
	}
	x.warmed = sum // otherwise the compiler would remove the reads
}

// delete removes the key of a slot in use. The slot will be reused.
func (x *index) delete(slot uint32) {
	if x.listed {
		hash := x.keys.hash(slot)
		x.page(hash).remove(entryOf(hash, slot))
	}
	x.live--
	x.free = append(x.free, slot)
	x.keys.drop(slot)
}

// rekey gives a slot in use another key, which no slot has.
func (x *index) rekey(slot uint32, hash uint64, key []byte) {
	if x.listed {
		was := x.keys.hash(slot)
		x.page(was).remove(entryOf(was, slot))
	}
	x.keys.drop(slot)
	x.keys.set(slot, hash, key)
	if x.listed {
		x.enter(hash, slot)
	}
}

// bytes returns the memory that the index takes: a fixed part, and the part that is proportional to
// the number of slots.
func (x *index) bytes() (fixed, slots int64) {
	for i, p := range x.dir {
		if p.first(i) {
			fixed += 8 * int64(len(p.entries))
		}
	}
	return fixed + 8*int64(len(x.dir)), x.keys.bytes() + 4*int64(cap(x.free))
}

// reset removes all keys but keeps the memory for reuse.
func (x *index) reset() {
	for i, p := range x.dir {
		if p.first(i) {
			clear(p.entries)
			p.live = 0
		}
	}
	x.keys.reset()
	x.free, x.live = x.free[:0], 0
}
