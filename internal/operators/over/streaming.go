package over

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/timers"
)

// streaming is the operator that emits append-only rows. Each key has a timer for the next time at
// which it can make progress. Timers are never canceled, because firing a key again does no harm.
//
// The rows of a key are sorted by time. New rows are blind writes, and are read when the watermark passes
// them, so the waiting rows of a key may be larger than memory.
type streaming struct {
	*evaluator
	stored   *objstate.Ordered // the rows, by time and number
	timers   *objstate.Timers
	counters []objstate.Column // see counterNames
	cache    []*streamingKey   // by key slot; see cached
	bytes    int64             // of the cache

	watermark base.Time
	closed    base.Time // rows up to this time are late, because an earlier run's input ended there
	latest    base.Time // see operator.Finalizer

	// The keys that have more due rows than one group may read. They are not slots, because the state may
	// be evicted between groups.
	unfinishedHashes []uint64
	unfinishedKeys   rowkey.Column

	// Scratch space.
	onTime        []int32
	owners, added []uint32
	suffix        []byte
}

func newStreaming(e *evaluator, name string, lane operator.Lane) *streaming {
	s := &streaming{
		evaluator: e,
		stored:    e.keys.Ordered(e.rows.Spec(name, e.own...)),
		timers:    e.keys.Timers(name+"."+operator.EventTimers, false),
		watermark: lane.Store.Watermark(),
		closed:    lane.ClosedAt(),
		latest:    base.NoTime,
	}
	s.timers.FireByKey()
	e.cols = s.stored.Cols
	spec := objstate.Spec{Name: name + "." + keysPart, Schema: counterFields()}
	accumulates := e.running && len(e.aggregates) > 0
	if accumulates {
		spec.Schema = append(spec.Schema, e.aggregates[0].list.Schema...)
	}
	e.keys.Values(spec)
	s.counters = e.keys.Cols
	if accumulates {
		e.aggregates[0].acc, e.aggregates[0].buffer = e.keys.Cols[len(counterNames):], nil
	}
	e.keys.AddSidecar(s)
	return s
}

// Batch implements Operator. It only stores the rows.
func (s *streaming) Batch(_ int, b *batch.Batch, out operator.Collector) (err error) {
	defer func() { b.Release() }()
	if err := operator.RefuseRetractions(b); err != nil {
		return err
	}
	for _, g := range s.aggregates {
		if b, err = g.list.EvaluateFilters(b, out); err != nil {
			return err
		}
	}
	var late []int32
	s.onTime = slices.DeleteFunc(operator.Selected(b, s.onTime), func(row int32) bool {
		if t := base.Time(b.Times[row]); t >= s.watermark && t > s.closed && t != base.EndOfTime {
			return false
		}
		late = append(late, row)
		return true
	})
	if len(s.onTime) > 0 {
		s.insert(b, s.onTime)
	}
	if len(late) == 0 {
		return nil
	}
	b.Retain()
	return out.Late(batch.Select(b, late))
}

func (s *streaming) insert(b *batch.Batch, rows []int32) {
	s.owners, s.added = s.keys.Slots(b.Hashes, b.Keys, rows, s.owners), s.added[:0]
	s.keys.Touch(s.owners...)
	for k, slot := range s.owners {
		at, received := base.Time(b.Times[rows[k]]), s.counter(slot, receivedCounter)
		if *received == 0 {
			*s.counter(slot, keptFromCounter), *s.counter(slot, waitingFromCounter) = int64(s.watermark), int64(s.watermark)
		}
		if *received == 0 || at < base.Time(*s.counter(slot, dueCounter)) {
			s.schedule(slot, at)
		}
		// A row must sort among the waiting ones, even if the lane has resumed at a lower watermark.
		place := max(at, base.Time(*s.counter(slot, waitingFromCounter)))
		// The count of the key restarts when that expires, but a suffix must never be used for another row.
		s.suffix = binary.BigEndian.AppendUint64(s.suffixAt(place), s.stored.NextSerial())
		entry, _ := s.stored.Add(slot, s.suffix, 1)
		s.cols[rowstore.SortedTime].Ints[entry] = int64(at)
		if s.isPositioned() {
			operator.SetPosition(&s.cols[positionColumn], entry, b.Position(int(rows[k])))
		}
		*received++
		s.added = append(s.added, entry)
		s.latest = max(s.latest, at)
	}
	s.rows.Bind(b.Cols)
	s.rows.Put(s.cols, rows, s.added)
}

// suffixAt returns the least suffix of the rows with a time. It is valid until the next call.
func (s *streaming) suffixAt(at base.Time) []byte {
	s.suffix = objstate.AppendTime(s.suffix[:0], at)
	return s.suffix
}

// schedule makes a key fire once the watermark has passed a time.
func (s *streaming) schedule(slot uint32, at base.Time) {
	*s.counter(slot, dueCounter) = int64(at)
	if !s.ByArrival || at == base.EndOfTime { // see arriving
		s.timers.Set(timers.Timer{At: at, Slot: slot})
	}
}

// Watermark implements Operator. It fires the due keys in groups that fit into memory.
func (s *streaming) Watermark(watermark base.Time, out operator.Collector) error {
	s.watermark = watermark
	for more := true; more; {
		more = s.loadDue()
		if err := s.fireGroup(out); err != nil {
			return err
		}
		more = more || len(s.unfinishedHashes) > 0
		if more {
			if err := s.keys.Reclaim(); err != nil {
				return err
			}
		}
	}
	return s.out.Flush(out)
}

// FinishKeys implements operator.KeyFinisher.
func (s *streaming) FinishKeys(hashes []uint64, keys rowkey.Column, out operator.Collector) error {
	for _, slot := range s.keys.Slots(hashes, keys, nil, nil) {
		s.timers.Cancel(timers.Timer{At: base.EndOfTime, Slot: slot}) // any other timer fires in time
		if *s.counter(slot, emittedCounter) < *s.counter(slot, receivedCounter) {
			s.unfinishedHashes, s.unfinishedKeys = s.keys.AppendKey(slot, s.unfinishedHashes, s.unfinishedKeys)
		}
	}
	defer func(watermark base.Time) { s.watermark = watermark }(s.watermark)
	s.watermark = base.EndOfTime
	for len(s.unfinishedHashes) > 0 {
		s.loadDue()
		if err := s.fireGroup(out); err != nil {
			return err
		}
		if err := s.keys.Reclaim(); err != nil {
			return err
		}
	}
	return s.out.Flush(out)
}

// fireGroup fires and settles the keys in s.owners.
func (s *streaming) fireGroup(out operator.Collector) error {
	for _, slot := range s.owners {
		if err := s.fire(slot, out); err != nil {
			return err
		}
	}
	if err := s.drain(out); err != nil {
		return err
	}
	for _, slot := range s.owners {
		s.settle(slot)
	}
	return nil
}

// loadDue sets s.owners to the next group of due keys and prefetches their rows. It reports whether more
// keys may be due.
func (s *streaming) loadDue() (more bool) {
	s.owners = s.owners[:0]
	if len(s.unfinishedHashes) > 0 {
		s.owners = s.keys.Slots(s.unfinishedHashes, s.unfinishedKeys, nil, s.owners)
		s.keys.Touch(s.owners...)
		s.unfinishedHashes, s.unfinishedKeys = nil, rowkey.Column{}
		more = true
	} else {
		more = s.popDue()
	}
	s.stored.Prefetch(s.owners, func(i int) []byte {
		if slot := s.owners[i]; s.cached(slot) {
			return s.suffixAt(base.Time(*s.counter(slot, waitingFromCounter)))
		}
		return s.suffixAt(s.firstKept(s.owners[i]))
	})
	return more
}

// popDue appends the keys of the next timers to s.owners, and reports whether more may be due.
func (s *streaming) popDue() (more bool) {
	for rows, budget := int64(0), s.store.RowBudget(); len(s.owners) < operator.EvictEvery && rows <= budget; {
		var t timers.Timer
		if t, more = s.timers.Pop(s.watermark); !more {
			break
		}
		if received := *s.counter(t.Slot, receivedCounter); received > 0 {
			s.keys.TouchOne(t.Slot)
			s.owners, rows = append(s.owners, t.Slot), rows+received-*s.counter(t.Slot, droppedCounter)
		}
	}
	slices.Sort(s.owners)
	s.owners = slices.Compact(s.owners)
	return more
}

// fire moves the rows that the watermark has passed to the key's partition, and queues the results
// that have become final.
func (s *streaming) fire(slot uint32, out operator.Collector) error {
	if !s.cached(slot) {
		s.restore(slot, out)
	}
	key := s.cache[slot]
	if key.pages != nil {
		key.pages.out = out
	}
	s.pageOut(slot, key, out)
	s.readPassed(slot, key)
	to := key.next
	for to < key.end() && key.passed(s.finalAt(&key.partition, to)) {
		to++
		if key.pages != nil {
			key.pages.relax()
		}
	}
	if key.pages != nil && key.pages.err != nil {
		return key.pages.err
	}
	return s.evaluate(&key.partition, slot, key.next, to, 1, out)
}

// readPassed appends the waiting rows that the watermark has passed to a key's partition. If they fill a
// page, it stops early, and the key proceeds as if the watermark had only reached the next row.
func (s *streaming) readPassed(slot uint32, key *streamingKey) {
	key.watermark, key.nextWaiting = s.watermark, base.EndOfTime
	if int64(key.end()) == *s.counter(slot, receivedCounter) {
		return
	}
	waitingFrom, full := s.counter(slot, waitingFromCounter), key.rowBytes+s.pageBytes()
	c := s.stored.Seek(slot, s.suffixAt(base.Time(*waitingFrom)))
	for c.Valid() && key.passed(c.Time()) {
		if key.rowBytes >= full {
			key.watermark = c.Time()
			break
		}
		*waitingFrom = int64(c.Time()) + 1
		s.take(key, &c)
	}
	if c.Valid() {
		key.nextWaiting = c.Time()
	}
}

// appendTies appends the row at a cursor and all others with its time in order, and holds them.
func (s *streaming) appendTies(rows []uint32, c *objstate.Cursor) []uint32 {
	from := len(rows)
	for at := c.Time(); c.Valid() && c.Time() == at; c.Next() {
		s.stored.Hold(c.Row())
		rows = append(rows, c.Row())
	}
	if ties := rows[from:]; len(ties) > 1 {
		slices.SortFunc(ties, s.compare)
	}
	return rows
}

// finalAt returns the time that the watermark must pass to make the result of row i final, unless
// the partition grows before that.
func (s *streaming) finalAt(p *partition, i int) base.Time {
	wait := s.maxWait()
	if i+s.ahead < p.end() {
		wait = min(wait, s.after())
	}
	if wait == base.EndOfTime {
		return wait
	}
	return operator.AddSaturating(s.time(p.at(i)), wait)
}

// settle deletes the rows that a fired key no longer needs, stores its cursors and sets its timer.
func (s *streaming) settle(slot uint32) {
	key := s.cache[slot]
	due, waits := base.EndOfTime, false
	switch {
	case key.watermark == base.EndOfTime: // nothing expires, because a later run may find more input
	case key.next < key.end():
		due, waits = s.finalAt(&key.partition, key.next), true
	case s.fromStart || key.first() == key.end():
	case !s.ranged || key.passed(s.expiry(key)):
		if s.ranged || s.behind == 0 { // no later frame reaches these rows
			key.lo, key.hi = key.next, key.next
		}
	default:
		due, waits = s.expiry(key), true
	}
	if key.nextWaiting != base.EndOfTime {
		due, waits = min(due, key.nextWaiting), true
	}
	trimsMore := s.trim(key)
	s.save(slot)
	switch {
	case key.watermark < s.watermark || trimsMore:
		// A timer behind the watermark would be lost if the timers started paging.
		s.unfinishedHashes, s.unfinishedKeys = s.keys.AppendKey(slot, s.unfinishedHashes, s.unfinishedKeys)
	case waits:
		s.schedule(slot, due)
	case key.first() == key.end() && !s.running && !s.numbered:
		s.keys.Delete(slot)
		s.Forget(slot)
	}
}

// expiry returns a time after which no time range reaches back to a key's last row. It is rounded
// up, so that an active key keeps setting the same timer.
func (s *streaming) expiry(key *streamingKey) base.Time {
	last, step := s.time(key.at(key.end()-1)), s.before()/4+1
	return operator.AddSaturating(last/step*step, s.before()+step-1)
}

// compare is the total order of rows.
func (s *streaming) compare(a, b uint32) int {
	if d := cmp.Compare(s.time(a), s.time(b)); d != 0 {
		return d
	}
	return s.order.Compare(s.ref(a), s.ref(b))
}

// Latest implements operator.Finalizer.
func (s *streaming) Latest() base.Time { return s.latest }
