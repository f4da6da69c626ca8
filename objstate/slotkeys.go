package objstate

import (
	"encoding/binary"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// slotKeys stores the key and hash of each slot. Each slot has a cell of 16 or 32 bytes, which
// holds a short key inline. The last byte of the cell is the key's length, 0 for a free slot, or
// inArena if the cell holds an arenaRef.
//
// Cells are allocated in blocks, so only the first block is ever copied to grow.
type slotKeys struct {
	n      int // number of slots
	shift  int // log2 of the cell size
	cells  [][]byte
	hashes [][]uint64
	arena  arena
}

const (
	narrowShift, narrow = 4, 1 << narrowShift
	wideShift, wide     = 5, 1 << wideShift

	inArena = 0xff

	blockBits  = 13
	blockSlots = 1 << blockBits
	firstSlots = 16
)

func (k *slotKeys) cell(slot uint32) []byte {
	b := k.cells[slot>>blockBits]
	at := int(slot%blockSlots) << k.shift
	return b[at : at+1<<k.shift : at+1<<k.shift]
}

func (k *slotKeys) hash(slot uint32) uint64 { return k.hashes[slot>>blockBits][slot%blockSlots] }

func (k *slotKeys) inUse(slot uint32) bool {
	c := k.cell(slot)
	return c[len(c)-1] > 0
}

func (k *slotKeys) key(slot uint32) []byte {
	c := k.cell(slot)
	if n := int(c[len(c)-1]); n != inArena {
		return c[:n:n]
	}
	return k.arena.get(arenaRefOf(c))
}

// equal reports whether the slot holds the key.
func (k *slotKeys) equal(slot uint32, key []byte) bool {
	c := k.cell(slot)
	if len(key) < narrow && len(c) == narrow {
		lo, hi := pack(key)
		return binary.LittleEndian.Uint64(c) == lo && binary.LittleEndian.Uint64(c[8:]) == hi
	}
	n := int(c[len(c)-1])
	if len(c) == wide && len(key) >= narrow && len(key) < wide { // two overlapping comparisons avoid a call
		return n == len(key) && same16(c, key) && same16(c[n-16:], key[n-16:])
	}
	if n != inArena {
		return string(c[:n]) == string(key)
	}
	return string(k.arena.get(arenaRefOf(c))) == string(key)
}

// same16 reports whether the first 16 bytes are the same.
func same16(a, b []byte) bool {
	return binary.LittleEndian.Uint64(a) == binary.LittleEndian.Uint64(b) &&
		binary.LittleEndian.Uint64(a[8:]) == binary.LittleEndian.Uint64(b[8:])
}

// read loads the first 16 bytes of each slot's cell, which also brings the rest of a wide cell into
// the CPU cache. It skips NoSlot.
func (k *slotKeys) read(cells *[probeRows]cell, slots []uint32) {
	blocks, shift := k.cells, k.shift&31
	for i, slot := range slots {
		if slot == NoSlot {
			continue
		}
		c := blocks[slot>>blockBits][int(slot%blockSlots)<<shift:]
		cells[i&(probeRows-1)] = cell{binary.LittleEndian.Uint64(c), binary.LittleEndian.Uint64(c[8:])}
	}
}

// tagCollision replaces a slot whose tag matched but whose key did not.
const tagCollision = NoSlot - 1

// confirm compares each row's key with the cell that read has loaded, and replaces mismatches by
// tagCollision. It reports whether any row is left without a slot.
func (k *slotKeys) confirm(cells *[probeRows]cell, keys rowkey.Column, rows []int32, slots []uint32) (some bool) {
	narrowCells, b := k.shift == narrowShift, keys.Bytes
	for i, r := range rows {
		if slots[i] == NoSlot {
			some = true
			continue
		}
		from, to, same := int(keys.Offsets[r]), int(keys.Offsets[r+1]), false
		switch n := to - from; {
		case n >= narrow || !narrowCells:
			same = k.equal(slots[i], b[from:to])
		case from+narrow <= len(b):
			// Load 16 bytes and mask off the bytes of the following key.
			c, m := &cells[i&(probeRows-1)], &masks[n]
			same = binary.LittleEndian.Uint64(b[from:])&m.lo == c.lo &&
				binary.LittleEndian.Uint64(b[from+8:])&m.hi|uint64(n)<<56 == c.hi
		default:
			lo, hi := pack(b[from:to])
			same = cells[i&(probeRows-1)] == cell{lo, hi}
		}
		if !same {
			slots[i], some = tagCollision, true
		}
	}
	return some
}

// cell is a narrow cell as two words.
type cell struct{ lo, hi uint64 }

// masks[n] selects the first n bytes of a narrow cell.
var masks = func() (all [narrow]cell) {
	for n := range all {
		all[n] = cell{1<<(8*min(n, 8)) - 1, 1<<(8*max(n-8, 0)) - 1}
	}
	return all
}()

// pack returns the narrow cell for a key of fewer than 16 bytes.
func pack(key []byte) (lo, hi uint64) {
	n := len(key)
	switch {
	case n >= 8:
		lo, hi = binary.LittleEndian.Uint64(key), binary.LittleEndian.Uint64(key[n-8:])>>(8*uint(16-n))
	case n >= 4:
		lo = uint64(binary.LittleEndian.Uint32(key)) | uint64(binary.LittleEndian.Uint32(key[n-4:]))<<(8*uint(n-4))
	default:
		for i, c := range key {
			lo |= uint64(c) << (8 * i)
		}
	}
	return lo, hi | uint64(n)<<56
}

// set stores a key in a free slot.
func (k *slotKeys) set(slot uint32, hash uint64, key []byte) {
	k.hashes[slot>>blockBits][slot%blockSlots] = hash
	c := k.cell(slot)
	switch {
	case len(key) < narrow && len(c) == narrow:
		lo, hi := pack(key)
		binary.LittleEndian.PutUint64(c, lo)
		binary.LittleEndian.PutUint64(c[8:], hi)
	case len(key) < len(c):
		copy(c, key)
		c[len(c)-1] = byte(len(key))
	default:
		k.arena.add(key).put(c)
		c[len(c)-1] = inArena
	}
}

// add returns a new slot with the given key.
func (k *slotKeys) add(hash uint64, key []byte) uint32 {
	// The first key determines the cell size, since the keys of a table tend to have similar
	// lengths.
	if k.cells == nil {
		k.shift = narrowShift
		if len(key) >= narrow && len(key) < wide {
			k.shift = wideShift
		}
	}
	slot := uint32(k.n)
	b := int(slot >> blockBits)
	if b == len(k.cells) {
		n := blockSlots
		if b == 0 {
			n = firstSlots
		}
		k.cells, k.hashes = append(k.cells, make([]byte, n<<k.shift)), append(k.hashes, make([]uint64, n))
	} else if n := len(k.hashes[b]); int(slot)%blockSlots == n {
		cells, hashes := make([]byte, 2*n<<k.shift), make([]uint64, 2*n)
		copy(cells, k.cells[b])
		copy(hashes, k.hashes[b])
		k.cells[b], k.hashes[b] = cells, hashes
	}
	k.n++
	k.set(slot, hash, key)
	return slot
}

// drop removes a slot's key. Its bytes in the arena are reclaimed once half of the arena is
// garbage.
func (k *slotKeys) drop(slot uint32) {
	c := k.cell(slot)
	if c[len(c)-1] == inArena {
		k.arena.waste += int(arenaRefOf(c).n)
	}
	c[len(c)-1] = 0
	if k.arena.waste > chunkBytes && 2*k.arena.waste > k.arena.used {
		k.compact()
	}
}

// compact copies the live keys to a new arena.
func (k *slotKeys) compact() {
	var a arena
	for slot := range uint32(k.n) {
		if c := k.cell(slot); c[len(c)-1] == inArena {
			a.add(k.arena.get(arenaRefOf(c))).put(c)
		}
	}
	k.arena = a
}

// bytes returns the memory of the cells, without the arena.
func (k *slotKeys) bytes() (n int64) {
	for i := range k.cells {
		n += int64(len(k.cells[i])) + 8*int64(len(k.hashes[i]))
	}
	return n
}

// reset removes all slots but keeps their memory.
func (k *slotKeys) reset() {
	k.n = 0
	k.arena.reset()
}
