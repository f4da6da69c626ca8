package objstate

import (
	"bytes"

	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/objstate/segment"
)

// checkouts holds the rows of an Ordered table that the operator works with. Most live for one step and
// are reached only once, so a row enters the hash index only when a search needs it.
type checkouts struct {
	cols     []Column
	rows     []checkout
	capacity int // the length of the columns
	unused   []uint32
	live     int

	dir       []*page  // as in index; nil until the first search
	unindexed []uint32 // may include rows that have been freed
	suffixes  []byte   // the chunk that receives the suffixes of new rows
	detached  int64    // bytes of the suffixes with rowDetached
}

// checkout describes one row.
type checkout struct {
	suffix []byte // aliases a block or a chunk, unless the row has rowDetached
	sealed int64  // the part of its count that the runs have
	slot   uint32 // of its key
	holds  int32
	tag    uint32 // if it has rowIndexed
	flags  uint8
}

// Flags of a checkout.
const (
	rowInUse    = 1 << iota
	rowIndexed  // the hash index has it
	rowDetached // it has outlived a step, and has its own copy of its suffix
	rowCounted  // its count is the total, and not only the sum of its changes
	rowDirty    // it has changes that the runs lack
	rowReplaced // its columns have changed, so it must shadow all older versions
	rowListed   // the end of the step will examine it
	rowWritten  // the current step has changed it, so Shed keeps it
)

// add returns a new row whose values are zero or null. It keeps the suffix.
func (c *checkouts) add(slot uint32, suffix []byte) (row uint32) {
	if n := len(c.unused); n > 0 {
		row, c.unused = c.unused[n-1], c.unused[:n-1]
	} else {
		row, c.rows = uint32(len(c.rows)), append(c.rows, checkout{})
	}
	if int(row) == c.capacity {
		c.capacity += max(1, min(c.capacity, growSlots))
		for i := range c.cols {
			c.cols[i].Extend(c.capacity, 2*c.capacity)
		}
	}
	x := &c.rows[row]
	x.suffix, x.slot, x.flags = suffix, slot, rowInUse
	c.live++
	return row
}

// copySuffix returns a copy of a suffix, which stays valid.
func (c *checkouts) copySuffix(suffix []byte) []byte {
	const smallestChunk, largestChunk = 256, 16 << 10
	if cap(c.suffixes)-len(c.suffixes) < len(suffix) {
		c.suffixes = make([]byte, 0, max(len(suffix), smallestChunk, min(2*cap(c.suffixes), largestChunk)))
	}
	at := len(c.suffixes)
	c.suffixes = append(c.suffixes, suffix...)
	return c.suffixes[at:len(c.suffixes):len(c.suffixes)]
}

// copyValues sets the columns of a row, apart from its count, from a hit. It returns the bytes of
// their strings.
func (c *checkouts) copyValues(row uint32, h *hit) (width int) {
	for i := 1; i < len(c.cols); i++ {
		to, from := &c.cols[i], &h.rows.Cols[i]
		if to.Ints != nil && to.Valid == nil {
			to.Ints[row] = from.Ints[h.index]
			continue
		}
		to.Set(row, from, int(h.index))
		if to.Strings != nil {
			width += len(to.Strings[row])
		}
	}
	return width
}

func hashRow(slot uint32, suffix []byte) uint64 { return xxh3.HashSeed(suffix, uint64(slot)) }

func (c *checkouts) page(hash uint64) *page {
	return c.dir[uint64(uint32(hash))>>pageBits&uint64(len(c.dir)-1)]
}

// find returns the row of a key that has a suffix, or NoSlot. It finds only rows in c.unindexed or in the
// index.
func (c *checkouts) find(slot uint32, suffix []byte) (row uint32) {
	c.index()
	hash := hashRow(slot, suffix)
	entries := c.page(hash).entries
	for i := hash; ; i++ {
		e := entries[i&uint64(len(entries)-1)]
		if e == 0 {
			return NoSlot
		}
		if e.tag() == uint32(hash) && c.rows[e.slot()].slot == slot && bytes.Equal(c.rows[e.slot()].suffix, suffix) {
			return e.slot()
		}
	}
}

// index moves the rows in c.unindexed to the index.
func (c *checkouts) index() {
	if c.dir == nil {
		c.dir = []*page{newPage(firstEntries, 0)}
	}
	for _, row := range c.unindexed {
		x := &c.rows[row]
		if x.flags&(rowInUse|rowIndexed) != rowInUse || x.slot == NoSlot {
			continue
		}
		hash := hashRow(x.slot, x.suffix)
		if p := c.page(hash); p.full() {
			c.dir = grow(c.dir, p)
		}
		c.page(hash).put(entryOf(hash, row))
		x.tag, x.flags = uint32(hash), x.flags|rowIndexed
	}
	c.unindexed = c.unindexed[:0]
}

// detach prepares a row for outliving its step, during which it must not keep a block or a chunk alive.
func (c *checkouts) detach(row uint32) {
	if x := &c.rows[row]; x.flags&rowDetached == 0 {
		x.suffix, x.flags = bytes.Clone(x.suffix), x.flags|rowDetached
		c.detached += int64(len(x.suffix))
	}
}

// remove frees a row.
func (c *checkouts) remove(row uint32) {
	x := &c.rows[row]
	if x.flags&rowIndexed != 0 {
		c.page(uint64(x.tag)).remove(entryOf(uint64(x.tag), row))
	}
	if x.flags&rowDetached != 0 {
		c.detached -= int64(len(x.suffix))
	}
	*x = checkout{}
	for i := range c.cols {
		c.cols[i].Clear(row)
	}
	c.unused = append(c.unused, row)
	c.live--
}

// reset frees all rows, and keeps their memory.
func (c *checkouts) reset() {
	for i, p := range c.dir {
		switch {
		case !p.first(i) || p.live == 0:
			// There is nothing to clear.
		case len(p.entries) > 32*p.live: // one large step must not make all later steps expensive
			c.dir = nil
		default:
			clear(p.entries)
			p.live = 0
		}
	}
	clear(c.rows)
	c.rows, c.unused, c.unindexed = c.rows[:0], c.unused[:0], c.unindexed[:0]
	c.capacity, c.live, c.detached = 0, 0, 0
	for i := range c.cols {
		c.cols[i].Reset()
	}
}

// release frees the memory of an empty set.
func (c *checkouts) release() {
	for i := range c.cols {
		c.cols[i].Release()
	}
	*c = checkouts{cols: c.cols}
}

func newCheckouts(spec Spec) checkouts {
	c := checkouts{cols: segment.NewColumns(spec.Columns())}
	if spec.Packed > 0 {
		c.cols[len(c.cols)-1].UseArena()
	}
	return c
}

func (c *checkouts) usage() usage {
	const checkoutBytes = 48
	fixed := int64(checkoutBytes*cap(c.rows) + 4*(cap(c.unused)+cap(c.unindexed)))
	for i, p := range c.dir {
		if p.first(i) {
			fixed += 8 * int64(len(p.entries))
		}
	}
	data := usage{allocated: c.detached, live: c.detached}
	for i := range c.cols {
		fixed, data = fixed+c.cols[i].SlotBytes(), data.add(withGarbage(c.cols[i].DataBytes()))
	}
	return data.add(usage{allocated: fixed, live: fixed * int64(c.live) / int64(max(1, len(c.rows)))})
}
