package objstate

import (
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/internal/base"
)

// Cursor iterates over the rows of one key of an Ordered table that have a positive count. In a paged
// table it fetches ranges as it reaches them, and panics with a *StorageError if segments cannot be read.
//
// A Cursor stays usable when rows are added or deleted, but only until the lane's next event.
type Cursor struct {
	o       *Ordered
	slot    uint32
	current hit // has no rows beyond either end
	window      // around the current row; valid while version equals the table's
	at      int
	version uint64
	writes  uint64 // of the table, when the window was last known to be current
	reach   reach
	sheds   bool // see Ordered.Scan

	// These count from the last call of Shed that freed memory.
	checkedOut     int64 // rows, as in Ordered.checkedOut
	fetched, moves int64
	weight         int64 // of the fetched rows in the row budget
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

// Scan is Seek for a part of a long scan. Before the cursor reads more rows, it may free memory as
// Ordered.Shed does, which wastes none of the rows that it has read ahead. The caller must hold all rows
// that it needs, and the suffix must not alias a row that is not held.
func (o *Ordered) Scan(slot uint32, suffix []byte) (c Cursor) {
	// A fetch ends with the first level's last block. With only one block of each of many levels, a scan
	// would read every block once for each level.
	c.o, c.slot, c.sheds, c.reach.blocks = o, slot, true, 1
	c.seek(target{suffix: unsafeString(suffix)})
	return c
}

// SeekBefore returns a cursor at the last row of a key whose suffix is less than the given one.
func (o *Ordered) SeekBefore(slot uint32, suffix []byte) (c Cursor) {
	c.o, c.slot = o, slot
	if len(suffix) > 0 {
		c.seek(target{suffix: unsafeString(suffix), backward: true})
	}
	return c
}

// Sole is the only row of a key, or the lack of any. It is valid until the table is read or written again.
type Sole struct {
	o      *Ordered
	hit    *hit // nil if the key has no rows
	slot   uint32
	prefix uint32 // as in window
}

// Sole is a shortcut for First, which costs several times as much. It reports whether the key has been
// prefetched, and has either no rows or one copy of one row, as most keys of a join do.
func (o *Ordered) Sole(slot uint32) (s Sole, ok bool) {
	state := o.stateOf(slot)
	if state.epoch != o.epoch || state.isWritten || o.windowsOf != o.runs.version || o.runs.log.Len() > 0 {
		return Sole{}, false
	}
	switch w := &o.windows[state.window]; {
	case w.lo != "" || w.hi != "" || len(w.hits) > 1:
		return Sole{}, false
	case len(w.hits) == 0:
		return Sole{}, true
	default:
		return Sole{o, &w.hits[0], slot, uint32(w.prefix)}, w.hits[0].count == 1
	}
}

// Exists reports whether the key has a row. The other methods require that.
func (s Sole) Exists() bool { return s.hit != nil }

// Suffix returns the suffix of the row. It stays valid, and must not be modified.
func (s Sole) Suffix() []byte { return s.hit.key()[s.prefix:] }

// Row checks out the row and returns its number.
func (s Sole) Row() uint32 {
	if s.hit.row == NoSlot {
		s.hit.row = s.o.checkOut(s.slot, s.Suffix(), s.hit)
	}
	return s.hit.row
}

// Valid reports whether the cursor is at a row. All other methods but Row require that.
func (c *Cursor) Valid() bool { return c.current.rows != nil }

// Suffix returns the suffix of the current row. It stays valid, and must not be modified.
func (c *Cursor) Suffix() []byte { return c.current.key()[c.prefix:] }

// Count returns the count that the current row had when the cursor read it.
func (c *Cursor) Count() int64 { return c.current.count }

// Time returns the time of the current row, whose suffix must start with one.
func (c *Cursor) Time() base.Time { return SuffixTime(c.Suffix()) }

// Row checks out the current row and returns its number, or NoSlot if there is none.
func (c *Cursor) Row() uint32 {
	switch {
	case !c.Valid():
		return NoSlot
	case c.version != c.o.version:
		return c.rereadRow()
	case c.current.row == NoSlot:
		h := &c.hits[c.at]
		if h.row == NoSlot { // or else another cursor with the same window has been here
			h.row = c.checkOut(h)
		}
		c.current.row = h.row
	}
	return c.current.row
}

func (c *Cursor) checkOut(h *hit) (row uint32) {
	o, state := c.o, &c.o.keys[c.slot]
	before := o.checkedOut
	w := &o.windows[state.window]
	isLastWindow := state.epoch == o.epoch && len(w.hits) > 0 && &w.hits[0] == &c.hits[0]
	if isLastWindow && w.checkedOut == state.rows {
		row = o.checkOutNew(c.slot, c.Suffix(), h)
		w.checkedOut++
	} else {
		row = o.checkOut(c.slot, c.Suffix(), h)
	}
	c.checkedOut += o.checkedOut - before
	return row
}

// rereadRow is Row for a row that may have changed since the cursor reached it.
func (c *Cursor) rereadRow() uint32 {
	o, suffix := c.o, c.Suffix()
	if row := o.find(c.slot, suffix); row != NoSlot {
		return row
	}
	h := o.windowAt(c.slot, target{suffix: unsafeString(suffix)}, &reach{}).find(suffix)
	if h == nil {
		h = &hit{rows: c.current.rows, index: c.current.index}
	}
	return o.checkOut(c.slot, suffix, h)
}

// isCurrent reports whether the window has all changes of its range. Operators often change or delete the
// current row, which must not cost a new run each time.
func (c *Cursor) isCurrent() bool {
	o := c.o
	if c.version == o.version && c.writes+1 == o.writes && o.lastWritten == c.current.row && c.current.row != NoSlot {
		c.hits[c.at].count = o.Cols[0].Ints[c.current.row]
		c.writes, o.lastWritten = o.writes, NoSlot
	}
	return c.version == o.version && c.writes == o.writes
}

// Next moves to the following row.
func (c *Cursor) Next() {
	c.moves++
	if !c.isCurrent() {
		c.seek(target{suffix: string(c.Suffix()) + "\x00"})
		return
	}
	c.at++
	if !c.forward() && c.hi != "" {
		c.seek(target{suffix: c.hi})
	}
}

// Prev moves to the preceding row.
func (c *Cursor) Prev() {
	c.moves++
	from := unsafeString(c.Suffix())
	if c.isCurrent() {
		c.at--
		if c.backward() {
			return
		}
		from = c.lo
	}
	c.current = hit{}
	if from != "" {
		c.seek(target{suffix: from, backward: true})
	}
}

// seek moves to the first row that a read from t meets. A window may have no rows, so it may have to read
// several.
func (c *Cursor) seek(t target) {
	var empty *target // if set, there are no rows between it and t
	for c.skipExpired(&t) {
		c.enter(t)
		if empty != nil {
			c.extendWindow(*empty)
		}
		c.at = len(c.hits)
		if !t.backward || t.suffix != "" {
			c.at = c.search(t.suffix)
		}
		found, next, passed := false, c.hi, len(c.hits)-c.at
		if t.backward {
			passed = c.at
			c.at--
			found, next = c.backward(), c.lo
		} else {
			found = c.forward()
		}
		switch {
		case found || next == "":
			return
		case passed > 0: // their counts are negative
			empty = nil
		case empty == nil:
			empty = &target{strings.Clone(t.suffix), t.backward}
		}
		t.suffix = next
	}
	c.current = hit{}
}

// extendWindow adds the range up to a target, which has no rows, to the window that the key remembers. If many
// rows have been deleted there, the next read from that target need not merge them again.
func (c *Cursor) extendWindow(t target) {
	w := &c.o.windows[c.o.keys[c.slot].window]
	switch {
	case !t.backward:
		w.lo = min(w.lo, t.suffix)
	case w.hi != "" && (t.suffix == "" || t.suffix > w.hi):
		w.hi = t.suffix
	}
}

// skipExpired moves a forward target past the expired rows. It reports false if a backward one has no other
// rows before it.
func (c *Cursor) skipExpired(t *target) bool {
	if c.o.expiring == nil {
		return true
	}
	least := c.o.expiring.least
	if !t.backward {
		t.suffix = max(t.suffix, least)
	}
	return !t.backward || t.suffix == "" || t.suffix > least
}

// enter sets c.window to one that contains t.
func (c *Cursor) enter(t target) {
	o, r := c.o, c.o.runs
	if o.stateOf(c.slot).isWritten {
		o.seal()
	}
	w := o.cachedWindow(c.slot, t)
	if w == nil {
		if c.sheds {
			c.shedBeforeRead(t)
		}
		rows, weight := r.fetchedRows, r.weight
		w = o.windowAt(c.slot, t, &c.reach)
		c.fetched, c.weight = c.fetched+r.fetchedRows-rows, c.weight+r.weight-weight
	}
	c.window, c.version, c.writes = *w, o.version, o.writes
}

// shedBeforeRead implements Ordered.Scan.
func (c *Cursor) shedBeforeRead(t target) {
	o, r := c.o, c.o.runs
	c.reach.blocks = max(1, c.reach.blocks)
	fetches := !r.resident && r.recent > o.k.s.RowBudget() && r.fetchedAt(o.k.Key(c.slot), t) == nil
	if fetches || o.HasManyRows() {
		o.shed(fetches)
	}
}

// forward moves to the first row of the window with a positive count at or after c.at, and reports
// whether there is one.
func (c *Cursor) forward() bool {
	for ; c.at < len(c.hits); c.at++ {
		if c.current = c.hits[c.at]; c.current.count > 0 {
			return true
		}
	}
	c.current = hit{}
	return false
}

// backward is like forward, for the last row at or before c.at.
func (c *Cursor) backward() bool {
	for ; c.at >= 0; c.at-- {
		if c.current = c.hits[c.at]; c.current.count > 0 {
			return true
		}
	}
	c.current = hit{}
	return false
}

// Overflows reports whether the cursor has fetched or checked out more rows than one step of work may keep in
// memory.
func (c *Cursor) Overflows() bool {
	return (c.checkedOut > 0 && c.checkedOut > c.o.stepBudget()) || c.hasFetchedTooMuch()
}

// hasFetchedTooMuch requires that the cursor has passed most of the fetched rows, or a scan would fetch the
// same range over and over.
func (c *Cursor) hasFetchedTooMuch() bool {
	return c.fetched > 0 && 2*c.moves >= c.fetched && c.weight > c.o.k.s.RowBudget()
}

// Shed bounds the memory of a long scan. If the cursor Overflows, it frees the rows of the key, except for
// the current row, held rows, and the rows that the current event has changed. Their numbers become
// invalid.
func (c *Cursor) Shed() {
	if !c.Overflows() {
		return
	}
	o := c.o
	if c.hasFetchedTooMuch() {
		o.runs.forgetKey(o.k.Key(c.slot))
		o.k.s.stats.Evicted += c.fetched
		c.fetched, c.moves, c.weight = 0, 0, 0
	}
	if c.Valid() {
		if row := o.find(c.slot, c.Suffix()); row != NoSlot {
			o.Hold(row)
			defer o.Release(row)
		}
	}
	o.stateOf(c.slot).epoch = 0
	o.free(c.slot, rowWritten)
	o.checkedOut, c.checkedOut = max(0, o.checkedOut-c.checkedOut), 0
}

// SpillWithin lets an operator spill in the middle of a batch, if a long scan has modified too many rows.
// The given slots, which may include NoSlot, and the cursor stay valid. The next call of Cursor.Shed can free
// the modified rows of its key.
func (c *Cursor) SpillWithin(slots []uint32) error {
	o, k, s := c.o, c.o.k, c.o.k.s
	o.seal()
	for _, row := range o.loose {
		if o.Owner(row) == c.slot {
			o.rows.rows[row].flags &^= rowWritten
		}
	}
	if s.spill == nil {
		return nil
	}
	s.measure()
	if s.reported.uncommitted <= max(minSpill, s.quota()) {
		return nil
	}
	held := slices.DeleteFunc(append([]uint32{c.slot}, slots...), func(slot uint32) bool { return slot == NoSlot })
	for _, slot := range held {
		k.ref(slot)
	}
	err := s.spillNow()
	for _, slot := range held {
		k.unref(slot)
	}
	// The spilled runs of a resident table are still in memory, and no event ends that could drop them.
	s.measure()
	for i := 0; i < len(s.runs) && err == nil && s.o.Memory.used.Load() > s.o.Memory.limit; i++ {
		s.stats.Evicted += int64((*runsPart)(s.runs[i]).shrink(0))
	}
	return err
}
