package objstate

import (
	"encoding/binary"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/timers"
)

// Expiring is an Ordered table whose suffixes start with a time. A row expires when the watermark reaches
// that time. It needs no tombstone, because reads skip it and its period is dropped as a whole.
//
// A key has at most one event, which is no later than any of its rows in memory. An event holds a
// reference to the key. In a partial table, see also Expiring.discovered.
//
// Sorting by time lets a probe read only the rows that it can match, so one busy key need not fit
// into memory.
type Expiring struct {
	*Ordered
	lateness base.Time // see AllowLateness
	passed   base.Time // rows up to this time have expired
	// Every key with a stored row before this time has an event. The events of other keys end when their rows
	// leave memory, because Advance will find these rows in the segments.
	discovered base.Time

	eventAt []base.Time  // by key slot; NoTime if it has no event
	events  timers.Wheel // key slots; an element applies only if it agrees with eventAt

	external ExternalLog // may be nil
	partner  *Expiring   // see ReadAlong; may be nil
	suffix   []byte      // scratch
	dueKeys  []uint32    // scratch
}

// Expiring adds an ordered table whose rows expire. The minimum period width should be a fraction of a
// row's lifetime. It must be called before the first batch.
func (k *Keys) Expiring(spec Spec, width base.Time) *Expiring {
	spec.PeriodWidth, spec.Time = int64(width), SuffixTime
	e := &Expiring{passed: ExpiredAt(k.s.Watermark(), 0), discovered: base.NoTime}
	spec.ExpiredBefore = func(watermark base.Time) base.Time { return ExpiredAt(watermark, e.lateness) + 1 }
	e.Ordered = k.Ordered(spec)
	e.expiring = e
	return e
}

// AllowLateness delays the expiry of all rows. It must be called before the first batch, and the table must not
// use Advance.
func (e *Expiring) AllowLateness(lateness base.Time) {
	e.lateness, e.passed = lateness, ExpiredAt(e.k.s.Watermark(), lateness)
}

// UseOwnClock makes rows expire only by calls of Expire, whose times need not be watermarks. It
// must be called before the first batch. After a restart, Expire must precede the first read.
func (e *Expiring) UseOwnClock() {
	e.passed = base.NoTime
	e.h.p.ExpiredBefore = nil
	e.h.p.Earliest = func() base.Time { return e.passed }
}

// AppendAt is like Append, for a row that expires at a time. That time must not have passed.
func (e *Expiring) AppendAt(slot uint32, at base.Time) (row uint32) {
	e.suffix = serialSuffix(e.suffix[:0], at, e.Reserve(1))
	row, _ = e.Add(slot, e.suffix, 1)
	return row
}

// serialSuffix appends the suffix of a row with a serial number.
func serialSuffix(dst []byte, at base.Time, number uint64) []byte {
	return binary.BigEndian.AppendUint64(AppendTime(dst, at), number)
}

// Time returns the time of a row.
func (e *Expiring) Time(row uint32) base.Time { return SuffixTime(e.Suffix(row)) }

// time returns the time of a row of an Expiring table, without reading the row.
func (it item) time() base.Time { return base.Time(it.hi ^ 1<<63) }

// Time returns the time of the current row, whose suffix must start with one.
func (c *Cursor) Time() base.Time { return c.items[c.at.item].time() }

// Start returns the least suffix of the rows that have not expired and are not earlier than a time. It
// is valid until the next call of a method of e.
func (e *Expiring) Start(at base.Time) []byte {
	e.suffix = AppendTime(e.suffix[:0], max(at, e.passed+1))
	return e.suffix
}

// From returns a cursor at the first row of a key that is not earlier than a time.
func (e *Expiring) From(slot uint32, at base.Time) (c Cursor) {
	x := &e.sorted
	if e.k.partial || x.keys[slot].large {
		return e.Seek(slot, e.Start(at))
	}
	// Each row of a join comes here. Most keys have a single leaf, whose items hold the times.
	c.o, c.slot, c.version, c.items = e.Ordered, slot, x.version, x.arena.items(x.keys[slot].leaf)
	for c.at.item < len(c.items) && c.items[c.at.item].time() < at {
		c.at.item++
	}
	c.forward()
	return c
}

// Sole is a shortcut for From in a complete table. If a key has one row, it returns that with its time, and if it
// has none, NoSlot. Otherwise ok is false.
func (e *Expiring) Sole(slot uint32) (row uint32, at base.Time, ok bool) {
	k := &e.sorted.keys[slot]
	if e.k.partial || k.large || k.n > 1 {
		return NoSlot, 0, false
	}
	if k.n == 0 {
		return NoSlot, 0, true
	}
	it := e.sorted.arena.items(k.leaf)[0]
	return it.row, it.time(), e.Cols[0].Ints[it.row] > 0
}

// Before returns a cursor at the last row of a key that is earlier than a time.
func (e *Expiring) Before(slot uint32, at base.Time) Cursor { return e.SeekBefore(slot, e.Start(at)) }

// addKey initializes the event of a new key slot.
func (e *Expiring) addKey(slot uint32) {
	if int(slot) >= len(e.eventAt) {
		known := len(e.eventAt)
		e.eventAt = extend(e.eventAt, len(e.k.flags))
		for i := range e.eventAt[known:] {
			e.eventAt[known+i] = base.NoTime
		}
	}
}

// schedule ensures that a key has an event by a time.
func (e *Expiring) schedule(slot uint32, at base.Time) {
	if e.lowerEvent(slot, at) {
		e.enqueue(slot)
	}
}

// lowerEvent is schedule without the wheel, and reports whether the event has changed.
func (e *Expiring) lowerEvent(slot uint32, at base.Time) bool {
	switch was := e.eventAt[slot]; {
	case was == base.NoTime:
		e.k.ref(slot)
	case was <= at:
		return false
	}
	e.eventAt[slot] = at
	return true
}

// enqueue adds the event of a key to the wheel. It rebuilds the wheel once most of it is canceled.
func (e *Expiring) enqueue(slot uint32) {
	if e.events.Len() < 2*len(e.eventAt)+growSlots {
		e.events.Add(e.eventAt[slot], slot)
		return
	}
	e.events = timers.Wheel{}
	for slot, at := range e.eventAt {
		if at != base.NoTime {
			e.events.Add(at, uint32(slot))
		}
	}
}

func (e *Expiring) cancel(slot uint32) {
	if e.eventAt[slot] != base.NoTime {
		e.eventAt[slot] = base.NoTime
		e.k.unref(slot)
	}
}

// emptied is called when the last row of a key has left memory.
func (e *Expiring) emptied(slot uint32) {
	if !e.k.partial || e.eventAt[slot] >= e.discovered {
		e.cancel(slot)
	}
}

// popEvent returns the key with the earliest event up to a time, or NoSlot. The caller must pass it to
// dropUntil.
func (e *Expiring) popEvent(until base.Time) (slot uint32) {
	for {
		at, slot, ok := e.events.Pop(until)
		if !ok {
			return NoSlot
		}
		if e.eventAt[slot] == at {
			return slot
		}
	}
}

// Expire raises the watermark of a table whose rows only expire. It reads nothing. A table must not use
// both Expire and Advance.
func (e *Expiring) Expire(watermark base.Time) {
	e.k.begin()
	until := ExpiredAt(watermark, e.lateness)
	for slot := e.popEvent(until); slot != NoSlot; slot = e.popEvent(until) {
		e.dropUntil(slot, until)
	}
	e.passed = until
}

// dropUntil removes the rows of a key up to a time from memory, and moves its event to the next row.
func (e *Expiring) dropUntil(slot uint32, until base.Time) {
	x := &e.sorted
	for !x.isEmpty(slot) {
		first := x.items(slot, position{})[0]
		if first.time() > until || e.isNeeded(first.row) {
			e.zeroUntil(slot, until)
			return
		}
		x.remove(slot, position{})
		e.t.remove(first.row)
		if x.isEmpty(slot) {
			e.k.unref(slot)
		}
	}
	e.cancel(slot)
}

// zeroUntil is dropUntil for rows that may be in flight. It leaves their removal to freeZeros.
func (e *Expiring) zeroUntil(slot uint32, until base.Time) {
	for at, more := (position{}), true; more; more = e.sorted.nextLeaf(slot, &at) {
		for _, it := range e.sorted.items(slot, at) {
			if it.time() > until {
				e.eventAt[slot] = it.time()
				e.enqueue(slot)
				return
			}
			e.t.beforeWrite(it.row)
			e.t.flags[it.row] &^= flagDirty | flagStored | rowRelative
			e.Cols[0].Ints[it.row] = 0
			e.list(it.row)
		}
	}
	e.cancel(slot)
}

// usage returns the memory of the events and of the external rows.
func (e *Expiring) usage() usage {
	const eventBytes = 16
	n := int64(8*cap(e.eventAt) + eventBytes*e.events.Len())
	if e.external != nil {
		n += e.external.Bytes()
	}
	return usage{allocated: n, live: n}
}
