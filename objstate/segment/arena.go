package segment

import "github.com/sabot-stream/sabot/internal/rows/uncleared"

// rowArena is a bump allocator for packed rows. The garbage collector frees a block once none of
// its rows is referenced, so a few long-lived rows could retain many blocks. When more than half of
// the arena is garbage, the live rows are therefore copied to new blocks, a few per write.
type rowArena struct {
	free      []byte // unused part of the last block
	allocated int    // bytes allocated since the last compaction began
	live      int    // bytes of all current rows
	next      int    // during a compaction, the next slot to copy
}

const (
	minArenaBlock = 1 << 10
	maxArenaBlock = 16 << 10
	arenaSlack    = 256 << 10 // garbage that is always tolerated
	slotsPerWrite = 4         // pace of a compaction
)

func (a *rowArena) bytes() int64 {
	if a.next > 0 { // the old blocks are still referenced
		return int64(a.allocated + a.live)
	}
	return int64(a.allocated)
}

// UseArena makes an empty memtable column keep its strings in an arena, including loaded strings.
// It must then be written only through Set, SetRow and Clear.
func (c *Column) UseArena() {
	if c.arena == nil {
		c.arena = &rowArena{}
	}
}

// AllocRow returns n uninitialized bytes for a packed row. It implies UseArena.
func (c *Column) AllocRow(n int) []byte {
	c.UseArena()
	a := c.arena
	if n > len(a.free) {
		block := min(max(minArenaBlock, a.allocated/8), maxArenaBlock)
		if n > block/8 {
			a.allocated += n
			return uncleared.Make(n)
		}
		a.free = uncleared.Make(block)
		a.allocated += block
	}
	row := a.free[:n:n]
	a.free = a.free[n:]
	return row
}

// SetRow stores a row from AllocRow in a slot. The row must not be modified afterwards.
func (c *Column) SetRow(slot uint32, row []byte) {
	c.setString(slot, asString(row))
	if a := c.arena; a.next > 0 || a.allocated > 2*a.live+arenaSlack {
		c.compactStep()
	}
}

// compactStep copies the next few rows to new blocks. References to the old copies remain valid.
func (c *Column) compactStep() {
	a := c.arena
	if a.next == 0 {
		a.allocated, a.free = 0, nil
	}
	for range slotsPerWrite {
		if a.next == len(c.Strings) {
			a.next = 0
			return
		}
		if row := c.Strings[a.next]; row != "" {
			c.Strings[a.next] = asString(append(c.AllocRow(len(row))[:0], row...))
		}
		a.next++
	}
}
