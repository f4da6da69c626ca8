package objstate

import (
	"bytes"
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
)

// ReadAlong declares that the callback of Advance reads the same key of another table, near the time of
// its row. Advance then prefetches these rows too, and bounds their memory.
func (e *Expiring) ReadAlong(other *Expiring) { e.partner = other }

// Advance raises the watermark, and calls due for each row whose time it has reached, before the row
// expires. The arguments of due are valid only during the call, and due must not change the table.
//
// Rows arrive in time order. In a partial table that holds only within each key, and Advance evicts and
// spills state as it goes, so the operator must not hold any slot.
func (e *Expiring) Advance(watermark base.Time, due func(slot, row uint32) error) error {
	e.k.begin()
	if e.k.partial {
		if err := e.discover(watermark, due); err != nil {
			return err
		}
	}
	for slot := e.popEvent(watermark); slot != NoSlot; slot = e.popEvent(watermark) {
		var err error
		if e.k.partial {
			err = e.queueKey(slot, watermark, due)
		} else {
			err = e.fireKey(slot, e.eventAt[slot], due)
		}
		if err != nil {
			return err
		}
	}
	if err := e.fireQueued(watermark, due); err != nil {
		return err
	}
	e.passed = ExpiredAt(watermark, 0)
	return nil
}

// discover scans the periods that the watermark has entered. It fires the keys that have due rows there,
// and schedules those that come next, as many as the row budget allows.
func (e *Expiring) discover(watermark base.Time, due func(slot, row uint32) error) error {
	from, next := max(e.discovered, e.passed+1), ExpiredAt(watermark, 0)+1
	if from >= next {
		return nil
	}
	until, rows := e.h.periodsEnd(from, next)
	if until > next && rows > e.k.s.RowBudget() {
		until = e.h.horizon(e.h.scanFirstTimes, next, until)
	}
	e.discovered = until
	if rows == 0 {
		return nil
	}
	err := e.h.scanFirstTimes(from, until, func(hash uint64, key []byte, at base.Time) error {
		slot, _ := e.k.addUnloaded(hash, key)
		if at > watermark {
			e.schedule(slot, at)
			return nil
		}
		e.lowerEvent(slot, at)
		return e.queueKey(slot, watermark, due)
	})
	if err != nil {
		return err
	}
	return e.fireQueued(watermark, due)
}

// scanFirstTimes is like scanTimes, but yields only the earliest row of each key.
func (h handle) scanFirstTimes(from, until base.Time, yield func(hash uint64, key []byte, at base.Time) error) error {
	var last []byte
	return h.scanTimes(from, until, func(hash uint64, key []byte, at base.Time) error {
		if last != nil && bytes.Equal(key, last) {
			return nil
		}
		last = append(make([]byte, 0, len(key)), key...)
		return yield(hash, key, at)
	})
}

// queueKey queues a due key, so that one round of requests serves many. It fires a full queue.
func (e *Expiring) queueKey(slot uint32, watermark base.Time, due func(slot, row uint32) error) error {
	e.dueKeys = append(e.dueKeys, slot)
	if int64(len(e.dueKeys)) < min(maxReadAhead, e.k.s.RowBudget()) {
		return nil
	}
	if err := e.fireQueued(watermark, due); err != nil {
		return err
	}
	return e.k.s.Reclaim()
}

// fireQueued loads the queued keys and fires their rows up to the watermark.
func (e *Expiring) fireQueued(watermark base.Time, due func(slot, row uint32) error) error {
	// The wheel may hold an event twice. A second prefetch of its key would bring back the rows that have
	// just fired, because e.passed hides them only when Advance returns.
	queued := withoutRepeats(e.dueKeys)
	if len(queued) == 0 {
		return nil
	}
	e.dueKeys = e.dueKeys[:0]
	for _, slot := range queued {
		e.k.request(slot)
	}
	if len(e.k.missing) > 0 {
		e.k.read()
	}
	for from, to := range e.Steps(queued, func(i int) []byte { return e.Start(e.eventAt[queued[i]]) }) {
		if err := e.fireKeys(queued[from:to], watermark, due); err != nil {
			return err
		}
		e.Shed()
	}
	return nil
}

// withoutRepeats keeps the first occurrence of each slot, in place.
func withoutRepeats(slots []uint32) []uint32 {
	seen := make(map[uint32]bool, len(slots))
	return slices.DeleteFunc(slots, func(slot uint32) bool {
		repeated := seen[slot]
		seen[slot] = true
		return repeated
	})
}

// fireKeys fires keys whose first rows have been prefetched.
func (e *Expiring) fireKeys(slots []uint32, watermark base.Time, due func(slot, row uint32) error) error {
	steps := func(yield func(from, to int) bool) { yield(0, len(slots)) }
	if p := e.partner; p != nil {
		steps = p.Steps(slots, func(i int) []byte { return p.Start(e.eventAt[slots[i]]) })
	}
	for from, to := range steps {
		for _, slot := range slots[from:to] {
			if err := e.fireKey(slot, watermark, due); err != nil {
				return err
			}
		}
	}
	return nil
}

// fireKey calls due for the rows of a key up to a time, and drops them.
func (e *Expiring) fireKey(slot uint32, until base.Time, due func(slot, row uint32) error) error {
	if at := e.eventAt[slot]; at == base.NoTime || at > until {
		return nil
	}
	for c := e.From(slot, e.eventAt[slot]); c.Valid() && c.Time() <= until; c.Next() {
		if err := due(slot, c.Row()); err != nil {
			return err
		}
		c.Shed()
		if e.partner != nil {
			e.partner.Shed()
		}
	}
	e.dropUntil(slot, until)
	return nil
}
