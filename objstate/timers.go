package objstate

import (
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/timers"
)

// Timers is the timers of keys by one clock. Stored timers are read in clusters of periods:
// when the clock reaches a cluster, or when a timer in it is cancelled.
type Timers struct {
	k       *Keys
	h       handle
	wall    bool                  // the clock is processing time
	set     *timers.Set           // in memory
	stored  []cluster             // not read yet, ascending
	ahead   map[timers.Timer]bool // while a cluster is read: timers set in it before, and whether a snapshot has them
	removed []removedTimer        // timers whose stored rows the next snapshot deletes

	front   *frontier // nil: timers stay in memory once they are read
	passed  base.Time // earlier timers of event time have fired
	firing  bool      // the last call of pop has returned a timer
	version any       // of the references from which periods is
	periods []Period
}

// removedTimer is a timer with its key, whose slot may be freed before the next snapshot.
type removedTimer struct {
	timers.Timer
	hash uint64
	key  []byte
}

// timerBase is the width of the narrowest period of timers, in microseconds.
const timerBase = 60_000_000

// Timers adds timers of event time or, if wall is set, of processing time.
//
// Event-time timers expire as soon as the watermark has passed them. Processing-time timers must
// not, because timers that came due while the job was stopped have yet to fire. Their periods
// expire once no earlier timer is set.
func (k *Keys) Timers(name string, wall bool) *Timers {
	t := &Timers{k: k, wall: wall, set: timers.NewSet()}
	spec := Spec{
		Name:        name,
		PeriodWidth: timerBase,
		Time:        func(suffix []byte) base.Time { return timerTime(SuffixTime(suffix)) },
	}
	if wall {
		spec.Earliest = t.earliest
	} else {
		spec.ExpiredBefore = func(low base.Time) base.Time { return low }
	}
	t.h = k.s.register(spec, (*timerRows)(t))
	t.passed = t.h.dead()
	k.timers = append(k.timers, t)
	return t
}

// timerTime returns the time that determines a timer's period. It keeps timers at
// base.EndOfTime within the last period, whose end is exclusive.
func timerTime(at base.Time) base.Time { return min(at, base.EndOfTime-1) }

// begin finds the stored clusters. It reads no rows.
func (t *Timers) begin() {
	if t.h.touch() {
		t.stored = clusters(t.h.periods())
	}
}

// Set sets a timer, and reports whether it was not set before.
func (t *Timers) Set(x timers.Timer) bool {
	if !t.set.Add(x) {
		return false
	}
	t.pin(x)
	t.k.hold(x.Slot)
	return true
}

// Cancel cancels a timer, and reports whether it was set.
func (t *Timers) Cancel(x timers.Timer) bool {
	// The timer may be stored but not in memory.
	i := slices.IndexFunc(t.stored, func(c cluster) bool { return c.Contains(timerTime(x.At)) })
	if i >= 0 {
		t.open(i)
	}
	return t.remove(x)
}

func (t *Timers) remove(x timers.Timer) bool {
	was, inStore := t.set.Remove(x)
	if !was {
		return false
	}
	if t.pin(x); inStore {
		t.removed = append(t.removed, t.remembered(x))
	}
	t.k.release(x.Slot)
	return true
}

// Undo takes back a Set that has reported true. If the timer has turned out to be stored since, it
// stays.
func (t *Timers) Undo(x timers.Timer) {
	if !t.set.Stored(x) {
		t.remove(x)
	}
}

// Next returns the earliest time at which a timer may be due; ok is false if none is set.
func (t *Timers) Next() (at base.Time, ok bool) {
	t.begin()
	at, ok = t.set.Next()
	if first, some := t.unread(); some && (!ok || first < at) {
		return first, true
	}
	return at, ok
}

// Unread reports whether some stored timers are not in memory yet.
func (t *Timers) Unread() bool { return len(t.stored) > 0 }

// Pop removes and returns the earliest timer that is due: set for a time before now or, if now is
// base.EndOfTime, for any time. The state of its key is in memory then.
func (t *Timers) Pop(now base.Time) (x timers.Timer, ok bool) {
	if !t.k.begun {
		t.k.begin()
	}
	if x, ok = t.pop(now); ok && t.k.isHollow(x.Slot) {
		t.readDue(x, now)
	}
	if ok {
		t.k.keep(x.Slot) // the caller may change it
	}
	return x, ok
}

func (t *Timers) pop(now base.Time) (x timers.Timer, ok bool) {
	for len(t.stored) > 0 && t.stored[0].Lo <= now {
		t.open(0)
	}
	if t.front != nil {
		t.advance(now)
	}
	x, inStore, ok := t.set.Pop(now)
	if t.firing = ok; !ok {
		if !t.wall {
			t.passed = max(t.passed, now)
		}
		return x, false
	}
	if (t.pin(x) || t.wall) && inStore {
		t.removed = append(t.removed, t.remembered(x))
	}
	t.k.release(x.Slot)
	return x, true
}

// readAhead is how far beyond a due timer the keys of others are read together with its own.
const readAhead = 1_000_000

// soonAfter returns the time up to which keys are read ahead. It does not overflow at the end of time.
func soonAfter(at, now base.Time) base.Time {
	return min(now, min(at, base.EndOfTime-readAhead)+readAhead)
}

// readDue reads the state of a due timer's key, and that of other keys whose timers are due soon.
func (t *Timers) readDue(x timers.Timer, now base.Time) {
	t.k.readSoon(x.Slot, func(want func(slot uint32)) {
		if t.front != nil { // in firing order, or keys would be evicted again before their turn
			t.set.Peek(maxAhead, func(y timers.Timer) {
				if y.At <= now {
					want(y.Slot)
				}
			})
			return
		}
		t.set.Within(x.At, soonAfter(x.At, now), func(y timers.Timer, _ bool) { want(y.Slot) })
	})
}

// Clear drops all timers, and returns their number.
func (t *Timers) Clear() (n int) {
	for {
		if _, ok := t.pop(base.EndOfTime); !ok {
			return n
		}
		n++
	}
}

// open reads a stored cluster.
func (t *Timers) open(i int) {
	c := t.stored[i]
	// Timers in this cluster may have been set before it was read. Load must know them: they are
	// newer than the stored rows.
	t.stored = slices.Delete(t.stored, i, i+1)
	t.set.Within(c.Lo, c.Hi, func(x timers.Timer, inStore bool) {
		if !c.Contains(timerTime(x.At)) {
			return
		}
		if t.ahead == nil {
			t.ahead = map[timers.Timer]bool{}
		}
		t.ahead[x] = inStore
	})
	t.h.load(c.Periods...)
	t.ahead = nil
}

// earliest returns a time before which no timer is set.
func (t *Timers) earliest() base.Time {
	at, ok := t.Next()
	if !ok {
		return base.EndOfTime
	}
	return timerTime(at)
}

func (t *Timers) remembered(x timers.Timer) removedTimer {
	return removedTimer{x, t.k.Hash(x.Slot), slices.Clone(t.k.Key(x.Slot))}
}

// suffixOfTimer returns the suffix of a timer's row: its time and its id.
func suffixOfTimer(x timers.Timer) []byte { return append(TimeSuffix(x.At), x.ID) }

// timerRows is Timers as a Part of the store.
type timerRows Timers

// Freeze implements Part.
func (r *timerRows) Freeze(f *Frame) {
	for _, g := range r.removed {
		if slot := r.k.lookup(g.hash, g.key); slot != NoSlot &&
			r.set.Has(timers.Timer{At: g.At, Slot: slot, ID: g.ID}) {
			continue // set again, so the put below replaces the row
		}
		f.Row(g.hash, g.key, suffixOfTimer(g.Timer), int64(timerTime(g.At)), segment.Delete)
	}
	r.removed = r.removed[:0]
	r.set.Changes(func(x timers.Timer) {
		f.Row(r.k.Hash(x.Slot), r.k.Key(x.Slot), suffixOfTimer(x), int64(timerTime(x.At)), segment.Put)
	})
}

// Load implements Part.
func (r *timerRows) Load(hash uint64, key, suffix []byte, rows *segment.Rows, i int) {
	x := timers.Timer{At: SuffixTime(suffix), ID: suffix[8]}
	deleted := rows.Ops[i] == segment.Delete
	if r.front != nil && r.front.covers(x.At, hash) {
		return
	}
	if len(r.ahead) > 0 {
		x.Slot = r.k.lookup(hash, key)
		if written, ok := r.ahead[x]; ok { // set since, so the row only decides whether the next snapshot must write the timer
			if !deleted {
				r.set.Load(x)
			} else if !written {
				r.set.MarkUnstored(x)
			}
			return
		}
	}
	if deleted {
		if x.Slot = r.k.lookup(hash, key); x.Slot != NoSlot {
			if was, _ := r.set.Remove(x); was {
				r.k.release(x.Slot)
			}
		}
		return
	}
	x.Slot, _ = r.k.addHollow(hash, key)
	(*Timers)(r).load(x)
}

// load sets a timer that has been read from segments.
func (t *Timers) load(x timers.Timer) {
	if !t.set.Has(x) {
		t.k.hold(x.Slot)
	}
	t.set.Load(x)
}
