package objstate

import "math/bits"

// pendingCopy tracks the dirty rows of a table that a snapshot has not copied to its frame yet.
//
// This is row-level copy-on-write. Copying all dirty rows at the barrier would stall the lane, so
// the barrier only records their slots. The lane then copies them incrementally between events
// (Frozen.Copy), and Table.beforeWrite copies a row early if it is about to be modified.
type pendingCopy struct {
	frame    *Frame
	slots    []uint32 // rows that were dirty at the barrier
	next     int      // slots[:next] have been copied
	uncopied []uint64 // bitmap of the slots that have not been copied
	suffix   []byte   // see Table.freeze
	at       int64
	chunk    []uint32 // scratch
}

// copyLater schedules the rows in t.dirty to be copied to f. It takes ownership of that slice.
func (t *Table) copyLater(f *Frame, suffix []byte, at int64) {
	c := t.spare // reuse the previous snapshot's buffers
	t.spare = nil
	if c == nil {
		c = &pendingCopy{}
	}
	words := (t.limit() + 63) / 64
	if cap(c.uncopied) < words {
		c.uncopied = make([]uint64, words+words/2)
	}
	c.uncopied = c.uncopied[:words] // the previous snapshot has cleared every bit
	c.frame, c.suffix, c.at, c.next = f, suffix, at, 0
	c.slots, t.dirty = t.dirty, c.slots[:0]
	for _, slot := range c.slots {
		c.uncopied[slot/64] |= 1 << (slot % 64)
	}
	// If they are dense, copy the rows in the order of their slots, which reads the table sequentially.
	if len(c.slots) >= words {
		c.slots = c.slots[:0]
		for word, set := range c.uncopied {
			for ; set != 0; set &= set - 1 {
				c.slots = append(c.slots, uint32(64*word+bits.TrailingZeros64(set)))
			}
		}
	}
	t.pending = c
	f.pending = append(f.pending, t)
	f.expected += len(c.slots)
}

// beforeWrite must be called before rows are modified. It copies any that a snapshot still needs.
func (t *Table) beforeWrite(slots ...uint32) {
	if t.pending != nil {
		t.copyNow(slots)
	}
}

func (t *Table) copyNow(slots []uint32) {
	c := t.pending
	c.chunk = c.chunk[:0]
	for _, slot := range slots {
		if c.take(slot) {
			c.chunk = append(c.chunk, slot)
		}
	}
	if len(c.chunk) > 0 {
		c.frame.puts(t, c.chunk, c.suffix, c.at)
	}
}

// finishCopy copies all rows that a snapshot still needs.
func (t *Table) finishCopy() {
	for t.pending != nil {
		t.copySome(copyChunk)
	}
}

// copyChunk is the number of rows that are copied together, column by column.
const copyChunk = 1024

// copySome processes the next n slots at most, and returns the number processed.
func (t *Table) copySome(n int) int {
	c := t.pending
	some := c.slots[c.next:min(len(c.slots), c.next+n)]
	t.copyNow(some)
	if c.next += len(some); c.next == len(c.slots) {
		t.pending, t.spare = nil, c
		c.frame = nil
	}
	return len(some)
}

// take clears the bit of a slot and reports whether it was set.
func (c *pendingCopy) take(slot uint32) bool {
	word, bit := int(slot/64), uint64(1)<<(slot%64)
	if word >= len(c.uncopied) || c.uncopied[word]&bit == 0 {
		return false
	}
	c.uncopied[word] &^= bit
	return true
}

// Copy copies about n dirty rows and reports whether all have been copied. The lane calls it
// between events until it returns true. Only then may another goroutine call Encode.
func (f *Frozen) Copy(n int) (done bool) {
	for _, fr := range f.frames {
		if fr == nil {
			continue
		}
		for len(fr.pending) > 0 {
			t := fr.pending[0]
			for t.pending != nil && t.pending.frame == fr {
				if n <= 0 {
					return false
				}
				n -= t.copySome(min(n, copyChunk))
			}
			fr.pending = fr.pending[1:]
		}
	}
	return true
}
