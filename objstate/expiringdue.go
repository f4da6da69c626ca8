package objstate

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/timers"
)

// dueKeys lists the keys of an Expiring table that have due rows. Runs are sorted by key, so without it
// each watermark would scan them.
//
// A key has at most one event, which holds a reference to the key.
type dueKeys struct {
	// Each key with a row before this time has an event that is no later than the row. Advance finds the other
	// keys by a scan. A table that never advances has no events.
	discovered base.Time
	eventAt    []base.Time  // by key slot; NoTime if it has no event; may be shorter than Keys
	events     timers.Wheel // key slots; an element applies only if it agrees with eventAt
	advancing  bool

	partner *Expiring // see ReadAlong; may be nil
	queued  []uint32  // the keys that are fired next
}

// ReadAlong declares that the callback of Advance reads the same key of another table, near the time of
// its row. Advance then prefetches these rows too, and bounds their memory.
func (e *Expiring) ReadAlong(other *Expiring) { e.partner = other }

// Advance raises the watermark, and calls due for each row whose time it has reached, before the row
// expires. The arguments of due are valid only during the call, and due must not change the table.
//
// Rows arrive in time order. If the table is paged or exceeds the row budget, that holds only within each key.
// Advance evicts and spills state as it goes, so the operator must not hold any slot or row.
func (e *Expiring) Advance(watermark base.Time, due func(slot, row uint32) error) (err error) {
	e.k.begin()
	e.EndStep()
	e.seal()
	e.advancing = true
	defer func() { e.advancing = false }()
	if e.runs.resident && e.discovered != base.EndOfTime {
		e.scheduleFromMemory(max(e.discovered, e.passed+1), base.EndOfTime)
		e.discovered = base.EndOfTime
	}
	if rows, _ := e.runs.size(); e.runs.resident && int64(rows) <= e.k.s.RowBudget() {
		err = e.fireInOrder(watermark, due)
	} else {
		err = e.fireByKey(watermark, due)
	}
	if err == nil {
		e.expireUntil(ExpiredAt(watermark, 0))
	}
	return err
}

// noteRow records that a key has gained a row with a time.
func (e *Expiring) noteRow(slot uint32, at base.Time) {
	if e.needsEvent(at) {
		e.schedule(slot, at)
	}
}

// needsEvent reports whether no scan will find a new row with a time.
func (e *Expiring) needsEvent(at base.Time) bool {
	return at < e.discovered || e.discovered == base.EndOfTime
}

// schedule ensures that a key has an event by a time.
func (e *Expiring) schedule(slot uint32, at base.Time) {
	if !e.lowerEvent(slot, at) {
		return
	}
	if e.events.Len() < 2*len(e.eventAt)+growSlots {
		e.events.Add(at, slot)
		return
	}
	// Most of the wheel has been canceled.
	e.events = timers.Wheel{}
	for slot, at := range e.eventAt {
		if at != base.NoTime {
			e.events.Add(at, uint32(slot))
		}
	}
}

// lowerEvent is schedule without the wheel, and reports whether the event has changed.
func (e *Expiring) lowerEvent(slot uint32, at base.Time) bool {
	for int(slot) >= len(e.eventAt) {
		e.eventAt = append(e.eventAt, base.NoTime)
	}
	switch was := e.eventAt[slot]; {
	case was == base.NoTime:
		e.k.ref(slot)
	case was <= at:
		return false
	}
	e.eventAt[slot] = at
	return true
}

func (e *Expiring) cancel(slot uint32) {
	if e.eventAt[slot] != base.NoTime {
		e.eventAt[slot] = base.NoTime
		e.k.unref(slot)
	}
}

// forgetEvents frees the keys of a table that is about to be paged. It reports false if Advance needs them.
func (e *Expiring) forgetEvents() bool {
	if e.advancing {
		return false
	}
	for slot := range e.eventAt {
		e.cancel(uint32(slot))
	}
	e.discovered, e.eventAt, e.events = base.NoTime, nil, timers.Wheel{}
	return true
}

// popEvent returns the key with the earliest event up to a time, or NoSlot. The caller must move or cancel
// that event.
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

// scheduleFromMemory schedules the keys whose runs in memory have rows in [from,until].
func (e *Expiring) scheduleFromMemory(from, until base.Time) {
	timeAt := func(b *block, i int) base.Time { return base.Time(b.rows.Cols[len(b.rows.Cols)-1].Ints[i]) }
	isWithin := func(b *block, i int) bool { return timeAt(b, i) >= from && timeAt(b, i) <= until }
	e.runs.eachKey(0, 1<<32, isWithin, func(key []byte, b *block, i int) {
		slot, _ := e.k.addUnloaded(rowkey.HashOf(key), key)
		e.schedule(slot, timeAt(b, i))
	})
}

// dueRow is a row that waits for its turn.
type dueRow struct {
	hit
	at   base.Time
	slot uint32
}

// fireInOrder is Advance for a table that fits into memory easily. It reads the keys of many events together,
// and sorts their rows up to the time of the last event.
func (e *Expiring) fireInOrder(watermark base.Time, due func(slot, row uint32) error) error {
	var rows []dueRow
	for {
		until := watermark
		for slot := e.popEvent(until); slot != NoSlot; slot = e.popEvent(until) {
			if e.queued = append(e.queued, slot); int64(len(e.queued)) >= min(stepKeys, e.k.s.RowBudget()) {
				until = e.eventAt[slot]
				break
			}
		}
		if len(e.queued) == 0 {
			return nil
		}
		slots := e.takeQueued()
		e.Prefetch(slots, nil)
		if p := e.partner; p != nil {
			p.Prefetch(slots, func(i int) []byte { return p.Start(e.eventAt[slots[i]]) })
		}
		rows = rows[:0]
		for _, slot := range slots {
			if !e.isDue(slot, until) { // the wheel had its event twice
				continue
			}
			c := e.From(slot, e.eventAt[slot])
			for ; c.Valid() && c.Time() <= until; c.Next() {
				rows = append(rows, dueRow{c.current, c.Time(), slot})
			}
			e.moveEvent(slot, &c)
		}
		slices.SortStableFunc(rows, func(a, b dueRow) int { return cmp.Compare(a.at, b.at) })
		for i := range rows {
			x := &rows[i]
			if err := due(x.slot, e.checkOutNew(x.slot, x.key()[4+len(e.k.Key(x.slot)):], &x.hit)); err != nil {
				return err
			}
			e.shedBoth()
		}
		if e.k.partial { // takeQueued has loaded the other state of the keys
			if err := e.k.s.Reclaim(); err != nil {
				return err
			}
		}
	}
}

func (e *Expiring) isDue(slot uint32, until base.Time) bool {
	return e.eventAt[slot] != base.NoTime && e.eventAt[slot] <= until
}

// moveEvent moves the event of a key to the row at a cursor, which follows the rows that have fired.
func (e *Expiring) moveEvent(slot uint32, c *Cursor) {
	e.cancel(slot)
	if c.Valid() {
		e.noteRow(slot, c.Time())
	}
}

func (e *Expiring) shedBoth() {
	e.Shed()
	if e.partner != nil {
		e.partner.Shed()
	}
}

// takeQueued empties the queue, and loads the other state of its keys. The result is valid until the next
// key is queued.
func (e *Expiring) takeQueued() (slots []uint32) {
	slots, e.queued = e.queued, e.queued[:0]
	for _, slot := range slots {
		e.k.request(slot)
	}
	if len(e.k.missing) > 0 {
		e.k.read()
	}
	return slots
}

// fireByKey is Advance for any table.
func (e *Expiring) fireByKey(watermark base.Time, due func(slot, row uint32) error) error {
	if err := e.discover(watermark, due); err != nil {
		return err
	}
	for slot := e.popEvent(watermark); slot != NoSlot; slot = e.popEvent(watermark) {
		if err := e.queueKey(slot, watermark, due); err != nil {
			return err
		}
	}
	return e.fireQueued(watermark, due)
}

// discover scans the periods that the watermark has entered. It fires the keys that have due rows there,
// and schedules those that come next, as many as the row budget allows.
func (e *Expiring) discover(watermark base.Time, due func(slot, row uint32) error) error {
	h := e.runs.h
	from, next := max(e.discovered, e.passed+1), ExpiredAt(watermark, 0)+1
	if from >= next {
		return nil
	}
	// Even if no period is stored yet, the runs in memory must not be scanned at every watermark.
	ahead := min(next, base.EndOfTime-base.Time(h.p.PeriodWidth)) + base.Time(h.p.PeriodWidth)
	until, rows := h.periodsEnd(from, ahead)
	if until > next && rows > e.k.s.RowBudget() {
		until = h.horizon(h.scanFirstTimes, next, until)
	}
	e.discovered = until
	// The runs come first, because a commit may move their rows to the segments.
	if until == base.EndOfTime {
		e.scheduleFromMemory(from, until)
	} else {
		e.scheduleFromMemory(from, until-1)
	}
	if rows == 0 {
		return nil
	}
	err := h.scanFirstTimes(from, until, func(hash uint64, key []byte, at base.Time) error {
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
	e.queued = append(e.queued, slot)
	if int64(len(e.queued)) < min(maxReadAhead, e.k.s.RowBudget()) {
		return nil
	}
	if err := e.fireQueued(watermark, due); err != nil {
		return err
	}
	return e.k.s.Reclaim()
}

// fireQueued fetches the queued keys and fires their rows up to the watermark.
func (e *Expiring) fireQueued(watermark base.Time, due func(slot, row uint32) error) error {
	queued := e.takeQueued()
	for from, to := range e.Steps(queued, func(i int) []byte { return e.Start(e.eventAt[queued[i]]) }) {
		if err := e.fireKeys(queued[from:to], watermark, due); err != nil {
			return err
		}
		e.Shed()
	}
	return nil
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

// fireKey calls due for the rows of a key up to a time. The wheel may have queued the key twice.
func (e *Expiring) fireKey(slot uint32, until base.Time, due func(slot, row uint32) error) error {
	if !e.isDue(slot, until) {
		return nil
	}
	c := e.From(slot, e.eventAt[slot])
	for ; c.Valid() && c.Time() <= until; c.Next() {
		if err := due(slot, c.Row()); err != nil {
			return err
		}
		c.Shed()
		if e.partner != nil {
			e.partner.Shed()
		}
	}
	e.moveEvent(slot, &c)
	return nil
}

// countEvents adds the references of the events to refs, which is indexed by key slot.
func (e *Expiring) countEvents(refs []uint32) {
	for slot, at := range e.eventAt {
		if at != base.NoTime {
			refs[slot]++
		}
	}
}

// usage returns the memory of the events.
func (e *Expiring) usage() usage {
	const eventBytes = 16
	n := int64(8*cap(e.eventAt) + eventBytes*e.events.Len())
	return usage{allocated: n, live: n}
}
