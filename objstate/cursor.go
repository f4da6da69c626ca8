package objstate

// Cursor iterates over the rows of one key of an Ordered table that have a positive count. In a partial
// table it loads ranges as it reaches them, and panics with a *StorageError if segments cannot be read.
//
// A Cursor stays usable when rows are added or deleted, but only until the lane's next event.
type Cursor struct {
	o       *Ordered
	slot    uint32
	row     uint32 // NoSlot beyond either end
	at      position
	items   []item // the leaf at that position
	version uint64 // of o.sorted when at and within were set
	within  span   // the covered range that contains the row
	reach   int    // blocks per level of the last read; it doubles with each read
	// The rows read from segments, and the moves, since the last call of Shed that evicted.
	loaded, moves int
	weight        int64 // of these rows in the row budget
	sheds         bool  // see Ordered.Scan
}

// First returns a cursor at the first row of a key.
func (o *Ordered) First(slot uint32) (c Cursor) {
	c.o, c.slot = o, slot
	c.seek(target{})
	return c
}

// Last returns a cursor at the last row of a key.
func (o *Ordered) Last(slot uint32) (c Cursor) {
	c.o, c.slot = o, slot
	c.seek(target{backward: true})
	return c
}

// Seek returns a cursor at the first row of a key whose suffix is at least the given one.
func (o *Ordered) Seek(slot uint32, suffix []byte) (c Cursor) {
	c.o, c.slot = o, slot
	c.seek(target{suffix: unsafeString(suffix)})
	return c
}

// Scan is Seek for a part of a long scan. Before the cursor loads a range, it may evict as Ordered.Shed
// does, which wastes none of the rows that it has read ahead. The caller must hold all rows that it
// needs, and the suffix must not alias a row that is not held.
func (o *Ordered) Scan(slot uint32, suffix []byte) Cursor {
	c := Cursor{o: o, slot: slot, reach: 1, sheds: true}
	c.seek(target{suffix: unsafeString(suffix)})
	return c
}

// SeekBefore returns a cursor at the last row of a key whose suffix is less than the given one.
func (o *Ordered) SeekBefore(slot uint32, suffix []byte) Cursor {
	c := Cursor{o: o, slot: slot, row: NoSlot}
	if len(suffix) > 0 {
		c.seek(target{suffix: unsafeString(suffix), backward: true})
	}
	return c
}

// Valid reports whether the cursor is at a row. Next and Prev require that.
func (c *Cursor) Valid() bool { return c.row != NoSlot }

// Row returns the current row, or NoSlot.
func (c *Cursor) Row() uint32 { return c.row }

// Next moves to the following row.
func (c *Cursor) Next() {
	c.moves++
	if c.version != c.o.sorted.version {
		c.seek(target{suffix: string(c.o.Suffix(c.row)) + "\x00"})
		return
	}
	c.at.item++
	if !c.forward() {
		c.seek(target{suffix: c.within.hi})
	}
}

// Prev moves to the preceding row.
func (c *Cursor) Prev() {
	c.moves++
	if c.version != c.o.sorted.version {
		if suffix := c.o.Suffix(c.row); len(suffix) > 0 {
			c.seek(target{suffix: string(suffix), backward: true})
		} else {
			c.row = NoSlot
		}
		return
	}
	c.at.item--
	if !c.backward() {
		c.seek(target{suffix: c.within.lo, backward: true})
	}
}

// seek moves to the first row that a read from t meets. A covered range may have no rows, so it may
// have to load several.
func (c *Cursor) seek(t target) {
	x := &c.o.sorted
	for {
		if c.o.k.partial {
			c.enter(t)
		}
		switch {
		case t.suffix != "":
			p := probeOf(unsafeBytes(t.suffix))
			c.at, _ = x.seek(c.slot, &p)
		case t.backward:
			c.at = x.end(c.slot)
		default:
			c.at = position{}
		}
		c.items, c.version = x.items(c.slot, c.at), x.version
		if t.backward {
			c.at.item--
			if c.backward() {
				return
			}
			t.suffix = c.within.lo
		} else {
			if c.forward() {
				return
			}
			t.suffix = c.within.hi
		}
	}
}

// enter sets c.within to the covered range that contains t, and loads one if necessary.
func (c *Cursor) enter(t target) {
	o := c.o
	var covered bool
	if c.within, covered = o.spanAt(c.slot, t); !covered {
		if c.sheds && o.recent.rows > o.k.s.RowBudget() {
			o.shed()
		}
		c.reach = min(max(1, 2*c.reach), o.longestReach())
		if c.sheds {
			// A window ends with the first level's last block. With only one block of each of many levels,
			// a scan would read every block once for each level.
			c.reach = max(2, c.reach)
		}
		o.reader.windows = append(o.reader.windows[:0], o.windowAt(o.h.currentLevels(), c.slot, t, c.reach))
		rows, weight := o.load(o.reader.windows)
		c.loaded, c.weight = c.loaded+rows, c.weight+weight
		if weight > o.k.s.RowBudget()/2 { // there are many levels, so the next read must not be longer
			c.reach /= 2
		}
		c.within, _ = o.spanAt(c.slot, t)
	}
	o.sorted.keys[c.slot].state |= keyReferenced
}

// forward moves to the first row with a positive count at or after c.at. It reports false if it has
// reached the end of the covered range, and the key may have more rows.
func (c *Cursor) forward() bool {
	o, counts := c.o, c.o.Cols[0].Ints
	for {
		for ; c.at.item < len(c.items); c.at.item++ {
			c.row = c.items[c.at.item].row
			if c.within.hi != "" && !c.within.endsAfter(o.Suffix(c.row)) {
				return false
			}
			if counts[c.row] > 0 {
				return true
			}
		}
		if !o.sorted.nextLeaf(c.slot, &c.at) {
			c.row = NoSlot
			return c.within.hi == ""
		}
		c.items = o.sorted.items(c.slot, c.at)
	}
}

// backward is like forward, for the last row at or before c.at.
func (c *Cursor) backward() bool {
	o, counts := c.o, c.o.Cols[0].Ints
	for {
		for ; c.at.item >= 0; c.at.item-- {
			c.row = c.items[c.at.item].row
			if c.within.lo != "" && string(o.Suffix(c.row)) < c.within.lo {
				return false
			}
			if counts[c.row] > 0 {
				return true
			}
		}
		if !o.sorted.previousLeaf(c.slot, &c.at) {
			c.row = NoSlot
			return c.within.lo == ""
		}
		c.items = o.sorted.items(c.slot, c.at)
	}
}

// Overflows reports whether the cursor has loaded more rows than one step of work may keep in memory.
// It must also have passed most of them, or a scan would load the same range over and over.
func (c *Cursor) Overflows() bool {
	return c.loaded > 0 && 2*c.moves >= c.loaded && c.weight > c.o.k.s.RowBudget()
}

// Shed bounds the memory of a long scan. If the cursor Overflows, it evicts the clean rows of the key,
// except for the current row and those that are held. The numbers of evicted rows become invalid, and
// so do the other cursors of the key.
func (c *Cursor) Shed() {
	if c.Overflows() {
		c.o.k.s.stats.Evicted += int64(c.o.evict(c.slot, c.row))
		c.loaded, c.moves, c.weight = 0, 0, 0
	}
}
