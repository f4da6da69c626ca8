package objstate

import (
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/rows/uncleared"
)

// index maps keys to dense slot numbers. It uses extendible hashing over pointer-free pages, and
// linear probing within a page. Only the low 32 bits of the hash are used, because the high bits
// select the partition. The zero value is an empty index.
//
// Each entry stores these 32 bits as a tag. Pages can therefore grow without reading keys, and a
// probe reads a key only to confirm a match.
//
// The layout minimizes dependent cache misses, which dominate the cost of a row once state exceeds
// the CPU cache.
type index struct {
	dir   []*page // indexed by the hash bits above pageBits; elements may share a page
	built bool    // whether the pages are populated; see insert
	keys  slotKeys
	live  int
	free  freeSlots

	prefetched entry // written by prefetch and never read
}

// NoSlot is returned for a key that has no slot.
const NoSlot = ^uint32(0)

// size returns the number of keys.
func (x *index) size() int { return x.live }

// limit returns an exclusive upper bound on slot numbers.
func (x *index) limit() int { return x.keys.n }

// InUse reports whether a slot has a key. It accepts any slot that has ever had one.
func (x *index) InUse(slot uint32) bool { return int(slot) < x.limit() && x.inUse(slot) }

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
	if !x.built {
		x.build()
	}
	p := x.page(hash)
	for i := hash; ; i++ {
		e := p.entries[i&uint64(len(p.entries)-1)]
		if e == 0 {
			return NoSlot
		}
		if e.tag() == uint32(hash) && x.keys.equal(e.slot(), key) {
			return e.slot()
		}
	}
}

// upsert returns the slot of a key, adding the key if necessary, and reports whether it did.
func (x *index) upsert(hash uint64, key []byte) (slot uint32, fresh bool) {
	if !x.built {
		x.build()
	}
	p := x.page(hash)
	i := hash
	for ; ; i++ {
		e := p.entries[i&uint64(len(p.entries)-1)]
		if e == 0 {
			break
		}
		if e.tag() == uint32(hash) && x.keys.equal(e.slot(), key) {
			return e.slot(), false
		}
	}
	slot = x.allocSlot(hash, key)
	e := entryOf(hash, slot)
	if p.full() {
		x.dir = grow(x.dir, p)
		x.page(hash).put(e)
	} else {
		p.entries[i&uint64(len(p.entries)-1)] = e
		p.live++
	}
	return slot, true
}

// allocSlot stores a key in a free slot. It does not update the pages.
func (x *index) allocSlot(hash uint64, key []byte) (slot uint32) {
	x.live++
	if slot = x.free.take(); slot != NoSlot {
		x.keys.set(slot, hash, key)
		return slot
	}
	return x.keys.add(hash, key)
}

// KeysOf returns copies of the hashes and keys in the given slots.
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

// insert adds a key that is known to be absent. The pages are built lazily at the first lookup:
// many tables are only appended to and flushed, and each page update costs a cache miss.
func (x *index) insert(hash uint64, key []byte) (slot uint32) {
	slot = x.allocSlot(hash, key)
	if x.built {
		x.addEntry(hash, slot)
	}
	return slot
}

// build populates the pages from the slots.
func (x *index) build() {
	if x.dir == nil {
		x.dir = []*page{newPage(firstEntries, 0)}
	}
	x.built = true
	for slot := range uint32(x.keys.n) {
		if x.keys.inUse(slot) {
			x.addEntry(x.keys.hash(slot), slot)
		}
	}
}

// addEntry adds the page entry for a slot.
func (x *index) addEntry(hash uint64, slot uint32) {
	if p := x.page(hash); p.full() {
		x.dir = grow(x.dir, p)
	}
	x.page(hash).put(entryOf(hash, slot))
}

// probeRows is the number of rows probed as a group. Their cache lines must still be in the L1
// cache when the keys are compared.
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
// It uses group prefetching: one tight loop loads the entries of many rows, and a second loads
// their cells. The CPU overlaps these cache misses, whereas a loop over upsert would stall on each
// one.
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
				if dst[k] >= tagCollision { // or NoSlot
					dst[k] = x.ensure(hashes[r], keys.At(int(r)), fresh)
				}
			}
		}
		rows, dst = rows[n:], dst[n:]
	}
}

// lookupBatch is like upsertBatch, but yields NoSlot for an absent key.
func (x *index) lookupBatch(hashes []uint64, keys rowkey.Column, rows []int32, dst []uint32) {
	var s probes
	for len(rows) > 0 {
		n := min(probeRows, len(rows))
		if x.find(&s, hashes, keys, rows[:n], dst[:n]) {
			for k, r := range rows[:n] {
				if dst[k] == tagCollision {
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

// find sets dst to the slot of each row's key, to NoSlot if the key is absent, or to tagCollision.
// It reports whether any row is left without a slot.
func (x *index) find(s *probes, hashes []uint64, keys rowkey.Column, rows []int32, dst []uint32) (some bool) {
	x.probeTags(s, hashes, rows, dst)
	return x.keys.confirm(&s.cells, keys, rows, dst)
}

// probeTags sets dst to the first slot whose tag matches each row's hash, or to NoSlot, and loads
// the cells of these slots. Tags can collide, so the caller must compare the keys.
func (x *index) probeTags(s *probes, hashes []uint64, rows []int32, dst []uint32) {
	if x.live == 0 {
		for k := range dst {
			dst[k] = NoSlot
		}
		return
	}
	if !x.built {
		x.build()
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

// prefetch loads the entries of slots that are about to be deleted, to overlap the cache misses.
func (x *index) prefetch(slots []uint32) {
	if !x.built {
		return
	}
	sum := entry(0)
	for _, slot := range slots {
		h := x.keys.hash(slot)
		p := x.page(h).entries
		sum |= p[h&uint64(len(p)-1)]
	}
	x.prefetched = sum // keeps the compiler from eliminating the loads
}

// delete removes the key of a slot in use. The slot will be reused.
func (x *index) delete(slot uint32) {
	if x.built {
		hash := x.keys.hash(slot)
		x.page(hash).remove(entryOf(hash, slot))
	}
	x.live--
	x.free.add(slot)
	x.keys.drop(slot)
}

// rekey changes the key of a slot. The new key must be absent from the index.
func (x *index) rekey(slot uint32, hash uint64, key []byte) {
	if x.built {
		was := x.keys.hash(slot)
		x.page(was).remove(entryOf(was, slot))
	}
	x.keys.drop(slot)
	x.keys.set(slot, hash, key)
	if x.built {
		x.addEntry(hash, slot)
	}
}

// bytes returns the memory used by the pages, and the memory that is proportional to the slots.
func (x *index) bytes() (fixed, slots int64) {
	for i, p := range x.dir {
		if p.first(i) {
			fixed += 8 * int64(len(p.entries))
		}
	}
	return fixed + 8*int64(len(x.dir)), x.keys.bytes() + 12*int64(cap(x.free.words))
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
	x.free, x.live = freeSlots{}, 0
}
