package objstate

import (
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/timers"
)

// frontier is the paging boundary for timers under memory pressure. Timers before it are in memory
// or have fired. Later timers are loaded and evicted with their keys. The frontier advances in
// (time, hash32) order, by about one row budget at a time.
//
// Segments are sorted by key, so a large period is scanned repeatedly as time passes through it.
type frontier struct {
	at   base.Time
	hash uint64 // timers of time at are before the frontier if their hash32 is lower
}

func (f *frontier) covers(at base.Time, hash uint64) bool {
	at = timerTime(at)
	return at < f.at || (at == f.at && uint64(rowkey.Hash32(hash)) < f.hash)
}

// startPaging drops all timers from memory, and reports whether the caller must evict all keys. All
// changes must have been flushed. It does nothing while timers are firing, because segments do not
// record which have fired.
func (t *Timers) startPaging() bool {
	if t.front != nil || t.firing {
		return false
	}
	t.set.Within(base.NoTime, base.EndOfTime, func(x timers.Timer, _ bool) { t.k.unref(x.Slot) })
	t.set, t.stored, t.front = timers.NewSet(), nil, &frontier{at: t.passed}
	return true
}

// pin pins the key of a modified timer beyond the frontier, and reports whether it did. Otherwise,
// evicting and reloading the key before the commit would undo the change.
func (t *Timers) pin(x timers.Timer) bool {
	if t.front == nil || t.front.covers(x.At, t.k.Hash(x.Slot)) {
		return false
	}
	t.k.pin(x.Slot)
	return true
}

// purge drops the timers beyond the frontier whose keys have been evicted.
func (t *Timers) purge() {
	if t.front == nil {
		return
	}
	var evicted []timers.Timer
	t.set.Within(t.front.at, base.EndOfTime, func(x timers.Timer, _ bool) {
		if t.k.isUnloaded(x.Slot) && !t.front.covers(x.At, t.k.Hash(x.Slot)) {
			evicted = append(evicted, x)
		}
	})
	for _, x := range evicted {
		t.set.Remove(x)
		t.k.unref(x.Slot)
	}
}

// unread returns a lower bound on the times of stored timers that are not in memory, if any.
func (t *Timers) unread() (at base.Time, ok bool) {
	if t.front != nil {
		if v := t.k.s.o.Refs().ID; v != t.version { // cached, because the lane calls this after every event
			t.version, t.periods = v, t.h.periods()
		}
		for _, b := range t.periods {
			if b.Hi > t.front.at {
				return max(b.Lo, t.front.at), true
			}
		}
	} else if len(t.stored) > 0 {
		return t.stored[0].Lo, true
	}
	return base.EndOfTime, false
}

// advance moves the frontier until the earliest timer that is due is in memory.
func (t *Timers) advance(now base.Time) {
	for f := t.front; f.at < now; {
		if at, ok := t.set.Next(); ok && f.covers(at, 0) {
			return
		}
		if first, _ := t.unread(); first > f.at {
			*f = frontier{at: min(first, now)}
			continue
		}
		until, rows := t.h.periodsEnd(f.at, f.at+1)
		if f.hash > 0 {
			until = f.at
		} else if rows > t.k.s.RowBudget() {
			until = t.h.horizon(t.h.scanTimes, f.at, until)
		}
		*f = t.readUntil(until)
	}
}

// readUntil loads the timers from the frontier up to a time, and returns the new frontier. If until
// is the frontier's own time, it loads one row budget of the timers with that time.
func (t *Timers) readUntil(until base.Time) (next frontier) {
	from, left, last := *t.front, t.k.s.RowBudget(), uint64(0)
	next = frontier{at: max(until, from.at+1)}
	yield := func(hash uint64, key, suffix []byte, _ *segment.Rows, _ int) error {
		x, h := timers.Timer{At: SuffixTime(suffix), ID: suffix[8]}, uint64(rowkey.Hash32(hash))
		if from.covers(x.At, hash) || !next.covers(x.At, hash) {
			return nil
		}
		if until == from.at && left <= 0 && h != last {
			next = frontier{from.at, h}
			return errStopScan
		}
		left, last = left-1, h
		if x.Slot, _ = t.k.addUnloaded(hash, key); t.k.isUnloaded(x.Slot) { // otherwise memory is newer
			t.load(x)
		}
		return nil
	}
	_ = t.h.scanFrom(from.hash, from.at, next.at-1, yield) // fails only with errStopScan
	return next
}

// FireByKey declares that the operator does not depend on the order of the due timers of different
// keys. If their state is paged, Pop then returns them in hash order, so that reading that state makes one
// pass over the segments. In time order, each group of keys would make its own.
//
// The operator must call Pop until no timer is due, and must not cancel a timer meanwhile.
func (t *Timers) FireByKey() { t.byKey = true }

// isPaged reports whether some state of the keys is read from segments.
func (k *Keys) isPaged() bool {
	return k.partial || slices.ContainsFunc(k.ordered, func(o *Ordered) bool { return !o.IsResident() })
}

// popByKey is Pop in hash order.
func (t *Timers) popByKey(now base.Time) (x timers.Timer, ok bool) {
	if len(t.due) == 0 {
		t.due = t.takeDue(now)
	}
	if t.firing = len(t.due) > 0; !t.firing {
		return x, false
	}
	slotOf := func(y removedTimer) uint32 {
		slot, _ := t.k.addUnloaded(y.hash, y.key)
		return slot
	}
	x = t.due[0].Timer
	x.Slot, t.due = slotOf(t.due[0]), t.due[1:]
	if t.k.isUnloaded(x.Slot) {
		t.k.readAhead(x.Slot, func(want func(slot uint32)) {
			for _, y := range t.due[:min(len(t.due), maxReadAhead-1)] {
				want(slotOf(y))
			}
		})
	}
	t.k.beforeWrite(x.Slot)
	return x, true
}

// takeDue removes the earliest timers before now, as many as one step may hold, and sorts them by hash.
// It copies their keys, because the operator may evict these between two calls of Pop.
func (t *Timers) takeDue(now base.Time) (due []removedTimer) {
	for most := min(stepRows, t.k.s.RowBudget()); int64(len(due)) < most; {
		x, ok := t.pop(now)
		if !ok {
			break
		}
		due = append(due, t.withKey(x))
	}
	slices.SortStableFunc(due, func(a, b removedTimer) int { return cmp.Compare(a.hash, b.hash) })
	return due
}

// Reclaim calls Store.Reclaim if the store can spill. Operators call it while firing many timers.
func (k *Keys) Reclaim() error {
	if k.s.spill == nil {
		return nil
	}
	return k.s.Reclaim()
}
