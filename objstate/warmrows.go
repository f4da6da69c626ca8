package objstate

import "github.com/sabot-stream/sabot/timers"

// warmRows is the number of rows that are read ahead. Their data must still be in the cache when they are due.
const warmRows = 64

// rowsAhead reads the memory of rows that are about to be due. Their state is spread over a dozen places, and
// each would be a cache miss that the lane waits for. Read in loops that do nothing else, the misses overlap.
type rowsAhead struct {
	left  int // rows that have been read, and are not due yet
	rows  []uint32
	slots []uint32 // of their keys
	sum   uint64   // of what was read; otherwise the compiler would remove the reads
}

// warm reads the rows that are due next, once those before them are done.
func (t *TimedEntries) warm() {
	a := &t.ahead
	if a.left--; a.left >= 0 {
		return
	}
	a.rows, a.slots = a.rows[:0], a.slots[:0]
	t.events.Peek(warmRows, func(x timers.Timer) {
		if x.ID != keyDue && int(x.Slot) < t.t.limit() {
			a.rows = append(a.rows, x.Slot)
		}
	})
	if a.left = len(a.rows); a.left < smallBatch {
		return
	}
	sum := a.sum
	for _, row := range a.rows {
		slot := NoSlot
		if t.t.inUse(row) { // otherwise its timer has been cancelled
			slot = slotOf(t.t.Key(row))
		}
		a.slots = append(a.slots, slot)
	}
	for _, row := range a.rows {
		sum += t.t.Hash(row) + uint64(t.next[row]+t.prev[row]) + uint64(t.t.flags[row])
	}
	for i := range t.Cols {
		sum += t.Cols[i].warm(a.rows)
	}
	for _, slot := range a.slots {
		if int(slot) < len(t.head) {
			sum += uint64(t.head[slot]) + uint64(t.count[slot]) + uint64(t.k.holds[slot])
		}
	}
	a.sum = sum
	t.t.index.warm(a.rows)
}

// warm reads the values in some slots.
func (c *Column) warm(slots []uint32) (sum uint64) {
	switch {
	case c.Floats != nil:
		for _, s := range slots {
			sum += uint64(c.Floats[s])
		}
	case c.Strings != nil:
		for _, s := range slots {
			sum += uint64(len(c.Strings[s]))
		}
	case c.Ints != nil:
		for _, s := range slots {
			sum += uint64(c.Ints[s])
		}
	}
	if c.Valid != nil {
		for _, s := range slots {
			sum += uint64(oneIf(c.Valid[s]))
		}
	}
	return sum
}

func oneIf(v bool) uint8 {
	if v {
		return 1
	}
	return 0
}
