package objstate

// copying is the changed rows of a table that a snapshot has yet to copy to its frame.
//
// A barrier only lists them, because copying some hundred thousand rows would stop the lane for too long. The
// lane copies them in portions between its next events (Frozen.Copy), and the table copies each row early
// that is about to change (Table.keep). The snapshot thus holds the state as it was at the barrier.
type copying struct {
	frame  *Frame
	slots  []uint32 // of the changed rows
	next   int      // slots before it need no more attention
	waits  []uint64 // by slot, one bit: its row is not copied yet
	suffix []byte   // see Frame.table
	at     int64
	chunk  []uint32 // scratch
}

// copyLater lists the slots in t.dirty as rows for f, and takes over their slice.
func (t *Table) copyLater(f *Frame, suffix []byte, at int64) {
	c := t.spare // reuses the memory of the snapshot before
	if t.spare = nil; c == nil {
		c = &copying{}
	}
	words := (t.limit() + 63) / 64
	if cap(c.waits) < words {
		c.waits = make([]uint64, words+words/2)
	}
	c.waits = c.waits[:words] // all bits are 0: those of the last snapshot were cleared one by one
	c.frame, c.suffix, c.at, c.next = f, suffix, at, 0
	c.slots, t.dirty = t.dirty, c.slots[:0]
	for _, slot := range c.slots {
		c.waits[slot/64] |= 1 << (slot % 64)
	}
	t.copying = c
	f.copying = append(f.copying, t)
	f.expected += len(c.slots)
}

// keep copies those of the given rows that a snapshot still needs, because they are about to change.
func (t *Table) keep(slots ...uint32) {
	if t.copying != nil {
		t.copyNow(slots)
	}
}

func (t *Table) copyNow(slots []uint32) {
	c := t.copying
	c.chunk = c.chunk[:0]
	for _, slot := range slots {
		if c.take(slot) {
			c.chunk = append(c.chunk, slot)
		}
	}
	c.write(t)
}

// keepAll copies all rows that a snapshot still needs.
func (t *Table) keepAll() {
	for t.copying != nil {
		t.copySome(copyChunk)
	}
}

// copyChunk is the number of rows that are copied together, column by column.
const copyChunk = 1024

// copySome copies up to n rows, and returns how many slots it has looked at.
func (t *Table) copySome(n int) int {
	c := t.copying
	some := c.slots[c.next:min(len(c.slots), c.next+n)]
	c.chunk = c.chunk[:0]
	for _, slot := range some {
		if c.take(slot) {
			c.chunk = append(c.chunk, slot)
		}
	}
	c.write(t)
	if c.next += len(some); c.next == len(c.slots) {
		t.copying, t.spare = nil, c
		c.frame = nil
	}
	return len(some)
}

// take reports whether the row in a slot waits to be copied, and that it does no longer.
func (c *copying) take(slot uint32) bool {
	word, bit := int(slot/64), uint64(1)<<(slot%64)
	if word >= len(c.waits) || c.waits[word]&bit == 0 {
		return false
	}
	c.waits[word] &^= bit
	return true
}

// write copies the rows in chunk to the frame.
func (c *copying) write(t *Table) {
	if len(c.chunk) > 0 {
		c.frame.puts(t, c.chunk, c.suffix, c.at)
	}
}

// Copy copies up to about n of the changed rows, and reports whether all have been copied. The lane calls it
// between events until it returns true, and only then may another goroutine call Encode.
func (f *Frozen) Copy(n int) (done bool) {
	for _, fr := range f.frames {
		if fr == nil {
			continue
		}
		for len(fr.copying) > 0 {
			t := fr.copying[0]
			for t.copying != nil && t.copying.frame == fr {
				if n <= 0 {
					return false
				}
				n -= t.copySome(min(n, copyChunk))
			}
			fr.copying = fr.copying[1:]
		}
	}
	return true
}
