package objstate

import (
	"encoding/binary"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/timers"
)

// TimedEntries is Entries whose rows each belong to a time, such as the end of a session, or the
// time until which a row of a join can match. The rows of a key are in order of time, the latest
// first.
//
// A row is due when the watermark reaches its time, and gone when it has passed that time by the
// allowed lateness. Rows that are gone are never deleted one by one.
type TimedEntries struct {
	*Entries
	lateness base.Time
	passed   base.Time // rows up to this time have been due
	// reached is above the times of all stored rows that are known to events. A stored row at or
	// after it is found when the watermark reaches its period.
	reached base.Time
	events  *timers.Set
	times   []base.Time // by row
	behind  []uint32    // rows whose suffix has an earlier time, and perhaps some deleted since; see Postpone
	loose   ExternalLog // nil: there are none
	suffix  []byte      // scratch of Put
}

// The kinds of event, as ids in the set. Events of equal time happen in this order.
const (
	rowDue  = iota // by row: it is due
	keyDue         // by key: a row of the key is due, but only in segments
	rowGone        // by row: it is gone
)

// TimedEntries adds a table. Spec describes its rows. Width is the width of its narrowest
// periods: a fraction of the time for which rows stay, such as an eighth of a session's gap.
func (k *Keys) TimedEntries(spec Spec, width, lateness base.Time) *TimedEntries {
	t := &TimedEntries{lateness: lateness, passed: k.s.Watermark(), events: timers.NewSet()}
	spec.PeriodWidth, spec.Time = int64(width), SuffixTime
	spec.ExpiredBefore = func(low base.Time) base.Time { return ExpiredAt(low, lateness) + 1 }
	t.Entries = k.Entries(spec)
	t.Entries.timed = t
	return t
}

// RetainAtEnd keeps the stored rows at the end of the input, for a later run that finds more input.
// The caller must not advance the table to base.EndOfTime. If that run resumes at a lower watermark,
// rows that had expired may reappear.
func (t *TimedEntries) RetainAtEnd() {
	before := t.h.p.ExpiredBefore
	t.h.p.ExpiredBefore = func(low base.Time) base.Time {
		if low == base.EndOfTime {
			return base.NoTime
		}
		return before(low)
	}
}

// begin is called at the first use of the keys. If they are complete, all rows are in memory.
func (t *TimedEntries) begin() {
	if t.reached = base.EndOfTime; t.k.partial {
		t.reached = t.passed
	}
}

// Put returns the row of a key at a time, which is new if there was none, and marks it as changed.
// More distinguishes rows of equal time. Put returns NoSlot if such a row is gone.
func (t *TimedEntries) Put(slot uint32, at base.Time, more []byte) (row uint32) {
	if t.isGone(at) {
		return NoSlot
	}
	t.suffix = append(binary.BigEndian.AppendUint64(t.suffix[:0], uint64(at)^1<<63), more...)
	// A row that is later than all others of its key is new, and needs no lookup.
	if last := t.First(slot); !t.t.listed && !t.k.partial && (last == NoSlot || t.times[last] < at) {
		return t.insert(slot, t.suffix)
	}
	return t.Entries.Put(slot, t.suffix)
}

// Add returns a new row of a key at a time, or NoSlot if such a row is gone. A number distinguishes it from
// other rows of that time.
func (t *TimedEntries) Add(slot uint32, at base.Time) (row uint32) {
	for {
		t.serial++
		// With three bytes of the number, the row's own key fits into a narrow cell of the index.
		t.number = append(t.number[:0], byte(t.serial>>16), byte(t.serial>>8), byte(t.serial))
		t.suffix = append(binary.BigEndian.AppendUint64(t.suffix[:0], uint64(at)^1<<63), t.number...)
		if t.isGone(at) {
			return NoSlot
		}
		if row, fresh := t.Ensure(slot, t.suffix); fresh {
			t.Touch(row)
			return row
		}
	}
}

// Time returns the time of a row.
func (t *TimedEntries) Time(row uint32) base.Time { return t.times[row] }

// Move gives a row another time, which must not be gone, and returns its slot, which may be new.
func (t *TimedEntries) Move(row uint32, at base.Time) uint32 {
	if t.Time(row) == at {
		t.Touch(row)
		return row
	}
	slot := slotOf(t.t.Key(row))
	if t.stays(row, at) {
		t.unlinked(row)
		t.times[row] = at
		t.rename(row, slot)
		t.linked(row, slot)
		return row
	}
	t.suffix = append(binary.BigEndian.AppendUint64(t.suffix[:0], uint64(at)^1<<63), t.Suffix(row)[8:]...)
	to := t.Entries.Put(slot, t.suffix)
	for i := range t.Cols {
		t.Cols[i].copy(to, row)
	}
	t.Delete(row)
	return to
}

// stays reports whether a row keeps its place among those of its key if it gets another time, which no other row has.
func (t *TimedEntries) stays(row uint32, at base.Time) bool {
	later, earlier := t.prev[row], t.next[row]
	return (later == 0 || t.times[later-1] > at) && (earlier == 0 || t.times[earlier-1] < at)
}

// rename gives a row the suffix that belongs to its time.
func (t *TimedEntries) rename(row, slot uint32) {
	t.suffix = append(binary.BigEndian.AppendUint64(t.suffix[:0], uint64(t.times[row])^1<<63), t.Suffix(row)[8:]...)
	t.aim(slot, t.suffix)
	t.t.rekey(row, t.hash, t.own)
	t.last = row
	t.Touch(row)
}

// maxBehind is the number of rows that a barrier renames in a few milliseconds.
const maxBehind = 1 << 14

// Postpone is Move for a row that is due. The row keeps its slot, and its suffix until the next snapshot, because many rows are
// postponed again and again. Other rows of the key must never have had the same time.
func (t *TimedEntries) Postpone(row uint32, at base.Time) {
	if t.k.partial || !t.stays(row, at) {
		t.Move(row, at)
		return
	}
	if SuffixTime(t.Suffix(row)) == t.times[row] {
		t.behind = append(t.behind, row)
	}
	if t.lateness > 0 {
		t.events.Remove(timers.Timer{At: t.end(t.times[row]), Slot: row, ID: rowGone})
	}
	t.times[row] = at
	t.events.Add(timers.Timer{At: at, Slot: row, ID: rowDue})
	if len(t.behind) >= maxBehind {
		t.catchUp()
	}
}

// catchUp renames the rows that have been postponed.
func (t *TimedEntries) catchUp() {
	for _, row := range t.behind {
		if t.t.inUse(row) && SuffixTime(t.Suffix(row)) != t.times[row] {
			t.rename(row, slotOf(t.t.Key(row)))
		}
	}
	t.behind = t.behind[:0]
}

func (t *TimedEntries) isGone(at base.Time) bool { return at <= ExpiredAt(t.passed, t.lateness) }

// fire handles the events up to a watermark, in order of time.
func (t *TimedEntries) fire(low base.Time, due func(slot, row uint32) error) error {
	until := low // the set's times are exclusive
	if low != base.EndOfTime {
		until++
	}
	for {
		x, _, ok := t.events.Pop(until)
		if !ok {
			break
		}
		t.passed = x.At - 1
		switch x.ID {
		case rowDue:
			if t.lateness > 0 {
				t.events.Add(timers.Timer{At: t.end(x.At), Slot: x.Slot, ID: rowGone})
			}
			slot := slotOf(t.t.Key(x.Slot))
			t.k.keep(slot) // due may change both rows
			t.t.keep(x.Slot)
			if err := due(slot, x.Slot); err != nil {
				return err
			}
			// Without lateness the row is gone at once, unless due has moved it. The slot may hold
			// another row then, which is not due yet.
			if t.lateness == 0 && t.t.inUse(x.Slot) && t.Time(x.Slot) == x.At && !t.events.Has(x) {
				t.drop(x.Slot)
			}
		case keyDue:
			t.k.release(x.Slot)
			t.readDue(x, low)
		case rowGone:
			t.drop(x.Slot)
		}
	}
	t.passed = low
	return nil
}

// drop drops a row that is gone, and has no events.
func (t *TimedEntries) drop(row uint32) {
	if row == t.last {
		t.last = NoSlot
	}
	t.detach(row, slotOf(t.t.Key(row)))
	t.t.drop(row)
}

// end returns the time at which a row of time at is gone.
func (t *TimedEntries) end(at base.Time) base.Time {
	return min(at, base.EndOfTime-t.lateness) + t.lateness
}

// note schedules the reading of a key that has a row at a time, unless the key is in memory.
func (t *TimedEntries) note(hash uint64, key []byte, at base.Time) {
	slot, fresh := t.k.addHollow(hash, key)
	if (fresh || t.k.isHollow(slot)) && t.events.Add(timers.Timer{At: at, Slot: slot, ID: keyDue}) {
		t.k.hold(slot)
	}
}

// readDue reads the rows of a key that are due, and those of other keys that are due soon.
func (t *TimedEntries) readDue(x timers.Timer, low base.Time) {
	t.k.readSoon(x.Slot, func(want func(slot uint32)) {
		t.events.Within(x.At, soonAfter(x.At, low), func(y timers.Timer, _ bool) {
			if y.ID == keyDue {
				want(y.Slot)
			}
		})
	})
}

// linked is called when a row has come into memory.
func (t *TimedEntries) linked(row, slot uint32) {
	at := t.Time(row)
	if t.k.partial {
		if was, _ := t.events.Remove(timers.Timer{At: at, Slot: slot, ID: keyDue}); was {
			t.k.release(slot)
		}
	}
	if at > t.passed {
		t.events.Add(timers.Timer{At: at, Slot: row, ID: rowDue})
	} else {
		t.events.Add(timers.Timer{At: t.end(at), Slot: row, ID: rowGone})
	}
}

// unlinked is called when a row is about to leave memory.
func (t *TimedEntries) unlinked(row uint32) {
	at := t.Time(row)
	if was, _ := t.events.Remove(timers.Timer{At: at, Slot: row, ID: rowDue}); !was {
		t.events.Remove(timers.Timer{At: t.end(at), Slot: row, ID: rowGone})
	}
}

// evicted is called when a row has been evicted.
func (t *TimedEntries) evicted(slot uint32, at base.Time) {
	if at > t.passed && at < t.reached && t.events.Add(timers.Timer{At: at, Slot: slot, ID: keyDue}) {
		t.k.hold(slot)
	}
}
