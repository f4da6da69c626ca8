package objstate

import (
	"bytes"
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/objstate/segment"
	"github.com/sabot-stream/sabot/timers"
)

// Advance raises the watermark, calls due for each row whose time it has reached, and drops expired
// rows. due may modify the rows of its key; its arguments are valid only during the call. Rows
// arrive in time order. If the due rows do not fit in memory, that order holds only within each
// key.
func (t *TimedEntries) Advance(watermark base.Time, due func(slot, row uint32) error) error {
	return t.AdvanceHolding(watermark, due, func() error { return nil })
}

// AdvanceHolding is like Advance, for an operator that keeps using key slots until release is
// called. If release is nil, rows always arrive in time order, so all due keys must fit in memory.
func (t *TimedEntries) AdvanceHolding(
	watermark base.Time, due func(slot, row uint32) error, release func() error,
) error {
	t.k.begin()
	if t.discovered <= watermark && t.k.partial {
		if err := t.discover(watermark, due, release); err != nil {
			return err
		}
	}
	return t.fire(watermark, due)
}

// discover scans the periods that the watermark has entered, and schedules a load for each
// row of an unloaded key. If the due rows alone exceed the row budget, it falls back to sweep.
func (t *TimedEntries) discover(watermark base.Time, due func(slot, row uint32) error, release func() error) error {
	from, next := max(t.discovered, min(t.passed, base.EndOfTime-1)+1), min(watermark, base.EndOfTime-1)+1
	until, rows := t.h.periodsEnd(from, next)
	if release != nil && rows > t.k.s.RowBudget() {
		until = t.h.horizon(t.h.scanTimes, from, until)
	}
	t.discovered = max(until, next)
	if rows == 0 {
		return nil
	}
	if until < next {
		return t.sweep(from, watermark, due, release)
	}
	return t.h.scanTimes(from, until, func(hash uint64, key []byte, at base.Time) error {
		t.scheduleLoad(hash, key, at)
		return t.k.s.check()
	})
}

// periodsEnd returns the end of the last period that overlaps [from,to), but at least to, and the
// number of rows in the overlapping periods.
func (h handle) periodsEnd(from, to base.Time) (until base.Time, rows int64) {
	until = to
	for _, c := range clusters(h.periods()) {
		if c.Lo < to && c.Hi > from {
			until = max(until, c.Hi)
			for _, b := range c.Periods {
				rows += max(1, h.stored(b).rows)
			}
		}
	}
	return until, rows
}

// scanTimes yields the key and time of each stored row in [from,until). A key's rows are adjacent.
func (h handle) scanTimes(from, until base.Time, yield func(hash uint64, key []byte, at base.Time) error) error {
	return h.scanFrom(0, from, until-1, func(hash uint64, key, suffix []byte, _ *segment.Rows, _ int) error {
		if at := h.p.Time(suffix); at >= from && at < until {
			return yield(hash, key, at)
		}
		return nil
	})
}

// timeScan is the signature of scanTimes.
type timeScan func(from, until base.Time, yield func(hash uint64, key []byte, at base.Time) error) error

// horizon returns the latest time, at most until, for which the rows that scan yields from that start up
// to it fit the row budget. It is a top-k selection that buffers at most twice the budget.
func (h handle) horizon(scan timeScan, from, until base.Time) base.Time {
	most := int(h.s.RowBudget())
	var times []base.Time
	narrow := func() {
		if len(times) > most {
			slices.Sort(times)
			until, times = times[most], times[:most]
		}
	}
	_ = scan(from, until, func(_ uint64, _ []byte, at base.Time) error {
		if at < until {
			if times = append(times, at); len(times) == 2*most {
				narrow()
			}
		}
		return nil // the scan fails only if this function does
	})
	narrow()
	return until
}

// sweep loads, fires and evicts the due keys that have no slot, a bounded number at a time. Keys
// that have a slot are left to the caller. Firing writes no tombstones, so a key that fired and was
// evicted before the scan reached it would fire twice.
func (t *TimedEntries) sweep(from, watermark base.Time, due func(slot, row uint32) error, release func() error) error {
	k, passed := t.k, t.passed
	var swept []uint32 // keys that have fired and are still in memory
	var last []byte
	rows := int64(0)
	step := func() (err error) {
		swept, rows = append(swept, k.missing...), 0
		if err = t.fireMissing(watermark, due); err == nil {
			err = release()
		}
		if err == nil {
			swept, err = k.evictAll(swept)
		}
		// The next group of keys fires over the same time range.
		t.passed = passed
		return err
	}
	err := t.h.scanTimes(from, t.discovered, func(hash uint64, key []byte, at base.Time) error {
		// Stop only between keys, because a key is loaded with all its rows.
		if rows >= min(maxLookupKeys, k.s.RowBudget()) && !bytes.Equal(key, last) {
			if err := step(); err != nil {
				return err
			}
		}
		last = append(last[:0], key...)
		if slot, fresh := k.addUnloaded(hash, key); fresh || k.flags[slot]&flagQueued != 0 {
			k.request(slot)
			rows++
		} else {
			t.scheduleLoad(hash, key, at)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return step()
}

// fireMissing loads the queued keys and fires their events up to the watermark. Events of other
// keys are set aside meanwhile.
func (t *TimedEntries) fireMissing(watermark base.Time, due func(slot, row uint32) error) error {
	others := t.events
	t.events = newSchedule(timers.NewSet())
	t.events.partial = true
	t.k.read()
	err := t.fire(watermark, due)
	t.events.loads.Within(base.NoTime, base.EndOfTime, func(x timers.Timer, _ bool) { others.loads.Add(x) })
	others.rows[rowDue].AddAll(t.events.rows[rowDue])
	others.rows[rowExpired].AddAll(t.events.rows[rowExpired])
	t.events = others
	return err
}

// evictAll evicts the given keys and returns the keys that are pinned by uncommitted changes. If
// the changes exceed the store's quota, it spills them first.
func (k *Keys) evictAll(slots []uint32) (left []uint32, err error) {
	s := k.s
	s.measure()
	if s.spill != nil && s.reported.uncommitted > max(minSpill, s.quota()) {
		if err := s.spillNow(); err != nil {
			return nil, err
		}
	}
	k.freeEmpty()
	return slices.DeleteFunc(slots, func(slot uint32) bool {
		if k.inUse(slot) && k.evictable(slot) {
			k.evictKey(slot)
			s.stats.Evicted++
		}
		return !k.inUse(slot) || k.isUnloaded(slot)
	}), s.check()
}
