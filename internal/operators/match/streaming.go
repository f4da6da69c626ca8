package match

import (
	"slices"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
	"github.com/sabot-stream/sabot/timers"
)

// The columns of the keys table.
const (
	receivedCounter    = iota // rows since the key was last empty; 0 if it is empty
	contextCounter            // stored rows before the earliest undecided start, which only prev reads
	keptFromCounter           // no stored row is before this time; starting there skips the tombstones
	waitingFromCounter        // the search has seen the rows before this time
	dueCounter                // the time of the key's next timer, or base.EndOfTime
	matchesCounter            // search.accepted; only if the program is numbered
)

func counterFields() (fields []arrow.Field) {
	for _, name := range []string{"received", "context", "kept_from", "waiting_from", "due"} {
		fields = append(fields, arrow.Field{Name: name, Type: types.Int64})
	}
	return fields
}

// withMatches appends the column for search.accepted to a table's columns, if a measure needs it.
func (p *program) withMatches(fields []arrow.Field) []arrow.Field {
	if p.numbered {
		return append(fields, arrow.Field{Name: "matches", Type: types.Int64})
	}
	return fields
}

// streaming is the operator that emits append-only rows. Each key has a timer for the next time at
// which it can make progress. Earlier timers may remain, because firing a key again does no harm.
type streaming struct {
	*matcher
	store  *objstate.Store
	timers *objstate.Timers
	cache  []cachedSearch // by key slot
	bytes  int64          // of the cache
	page   int            // the number of rows that a key reads at a time, apart from ties

	watermark base.Time
	closed    base.Time // rows up to this time are late, because an earlier run's input ended there
	latest    base.Time // see operator.Finalizer

	// The keys that have more due rows. They are not slots, because state may be evicted between groups.
	unfinishedHashes []uint64
	unfinishedKeys   rowkey.Column

	// Scratch space.
	rows           []int32
	slots, entries []uint32
	searches       []*search
	suffix         []byte
}

// cachedSearch is the search of a key that has an undecided start. It can be rebuilt from the rows.
type cachedSearch struct {
	*search
	bytes int64
}

func newStreaming(m *matcher, name string, lane operator.Lane) *streaming {
	s := &streaming{
		matcher:   m,
		store:     lane.Store,
		timers:    m.keys.Timers(name+"."+operator.EventTimers, false),
		page:      chunkRows,
		watermark: lane.Store.Watermark(),
		closed:    lane.ClosedAt(),
		latest:    base.NoTime,
	}
	s.timers.FireByKey()
	m.keys.Values(objstate.Spec{Name: name + "." + keysPart, Schema: m.withMatches(counterFields())})
	m.keys.AddSidecar(s)
	return s
}

func (s *streaming) counter(slot uint32, column int) *int64 { return &s.keys.Cols[column].Ints[slot] }

// Batch implements Operator. It only stores the rows.
func (s *streaming) Batch(_ int, b *batch.Batch, out operator.Collector) (err error) {
	defer b.Release()
	if err := operator.RefuseRetractions(b); err != nil {
		return err
	}
	s.rows = operator.Selected(b, s.rows)
	s.slots = s.keys.Slots(b.Hashes, b.Keys, b.Sel, s.slots)
	var late []int32
	rows, slots := s.rows[:0], s.slots[:0]
	for k, i := range s.rows {
		if s.admit(s.slots[k], base.Time(b.Times[i])) {
			rows, slots = append(rows, i), append(slots, s.slots[k])
		} else {
			late = append(late, i)
		}
	}
	s.sorted.Bind(b, rows)
	if s.entries, err = s.sorted.Apply(slots, s.entries); err != nil || late == nil {
		return err
	}
	b.Retain()
	return out.Late(batch.Select(b, late))
}

// admit counts a row and schedules its key. It returns false if the row is late.
func (s *streaming) admit(slot uint32, at base.Time) bool {
	isNew := *s.counter(slot, receivedCounter) == 0
	// The search may be ahead of the watermark if the lane has resumed at a lower one.
	searched := !isNew && int64(at) < *s.counter(slot, waitingFromCounter)
	if searched || at < s.watermark || at <= s.closed || at >= operator.LastDue-1 {
		return false
	}
	s.keys.TouchOne(slot)
	if isNew {
		*s.counter(slot, keptFromCounter), *s.counter(slot, waitingFromCounter) = int64(s.watermark), int64(s.watermark)
	}
	if isNew || int64(at) < *s.counter(slot, dueCounter) {
		s.schedule(slot, at)
	}
	*s.counter(slot, receivedCounter)++
	s.latest = max(s.latest, at)
	return true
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
	for s.loadDue() {
		if err := s.fireGroup(out); err != nil {
			return err
		}
	}
	return nil
}

// FinishKeys implements operator.KeyFinisher.
func (s *streaming) FinishKeys(hashes []uint64, keys rowkey.Column, out operator.Collector) error {
	for _, slot := range s.keys.Slots(hashes, keys, nil, nil) {
		s.timers.Cancel(timers.Timer{At: base.EndOfTime, Slot: slot}) // any other timer fires in time
		if *s.counter(slot, receivedCounter) > 0 {
			s.postpone(slot)
		}
	}
	defer func(watermark base.Time) { s.watermark = watermark }(s.watermark)
	s.watermark = base.EndOfTime
	for len(s.unfinishedHashes) > 0 {
		s.loadDue()
		if err := s.fireGroup(out); err != nil {
			return err
		}
	}
	return nil
}

// fireGroup advances the searches of the keys in s.slots, or postpones them.
func (s *streaming) fireGroup(out operator.Collector) error {
	s.sorted.Prefetch(s.slots, func(i int) []byte { return s.unread(s.slots[i]) })
	s.searches = s.searches[:0]
	budget := min(s.store.RowBudget(), 16*chunkRows)
	for _, slot := range s.slots {
		if budget < 0 {
			s.postpone(slot)
			continue
		}
		search := s.read(slot)
		s.searches = append(s.searches, search)
		budget -= int64(search.end() - search.next)
	}
	if err := s.advance(s.searches, out); err != nil {
		return err
	}
	for _, search := range s.searches {
		s.settle(search)
	}
	return s.keys.Reclaim()
}

// postpone puts a key into the next group. A timer behind the watermark would be lost if the timers
// started paging.
func (s *streaming) postpone(slot uint32) {
	s.unfinishedHashes, s.unfinishedKeys = s.keys.AppendKey(slot, s.unfinishedHashes, s.unfinishedKeys)
}

// loadDue sets s.slots to the next group of due keys, and reports whether there is one.
func (s *streaming) loadDue() bool {
	s.slots = s.slots[:0]
	if len(s.unfinishedHashes) > 0 {
		s.slots = s.keys.Slots(s.unfinishedHashes, s.unfinishedKeys, nil, s.slots)
		s.keys.Touch(s.slots...)
		s.unfinishedHashes, s.unfinishedKeys = nil, rowkey.Column{}
		return true
	}
	for size := groupKeys(s.store); len(s.slots) < size; {
		t, ok := s.timers.Pop(s.watermark)
		if !ok {
			break
		}
		if *s.counter(t.Slot, receivedCounter) > 0 {
			s.keys.TouchOne(t.Slot)
			s.slots = append(s.slots, t.Slot)
		}
	}
	slices.Sort(s.slots)
	s.slots = slices.Compact(s.slots)
	return len(s.slots) > 0
}

func (s *streaming) isCached(slot uint32) bool {
	return s.keys.Cached(slot) && operator.Element(&s.cache, slot).search != nil
}

// unread returns the suffix from which a key's search lacks the rows. It is valid until the next call.
func (s *streaming) unread(slot uint32) []byte {
	from := keptFromCounter
	if s.isCached(slot) {
		from = waitingFromCounter
	}
	s.suffix = objstate.AppendTime(s.suffix[:0], rowstore.Due(*s.counter(slot, from)))
	return s.suffix
}

// read returns the search of a key, with the rows that the watermark has passed. If they fill a page, it
// stops early, as if the watermark had only reached the next row. That row's time becomes the due time.
func (s *streaming) read(slot uint32) *search {
	c := s.sorted.Seek(slot, s.unread(slot))
	if !s.isCached(slot) {
		s.Forget(slot)
		s.cache[slot].search = s.open(slot, 1, int(*s.counter(slot, contextCounter)))
		s.keys.MarkCached(slot)
		if s.numbered {
			s.cache[slot].accepted = *s.counter(slot, matchesCounter)
		}
	}
	search, waitingFrom := s.cache[slot].search, s.counter(slot, waitingFromCounter)
	next, searched := base.EndOfTime, *waitingFrom
	for added := 0; c.Valid(); c.Next() {
		at := s.time(c.Row())
		if int64(at) >= *waitingFrom {
			// More rows may arrive at exactly the watermark, and sort before this one.
			if at >= s.watermark || added >= s.page {
				next = at
				break
			}
			*waitingFrom = int64(at) + 1
		}
		if int64(at) >= searched { // rows that only rebuild the search do not count
			added++
		}
		s.add(search, c.Row(), s.sorted.Count(c.Row()))
	}
	search.watermark = min(s.watermark, next)
	*s.counter(slot, dueCounter) = int64(next)
	return search
}

// settle deletes the rows that a search no longer needs, stores where it resumes, and sets its timer.
func (s *streaming) settle(search *search) {
	slot, keep := search.slot, max(search.offset, search.from-s.behind)
	for _, r := range search.rows[:keep-search.offset] {
		if s.sorted.Count(r.entry) == 1 {
			s.sorted.Delete(r.entry)
		} else {
			s.sorted.Add(slot, s.sorted.Suffix(r.entry), -1)
		}
	}
	s.trim(search, keep)
	if s.numbered {
		*s.counter(slot, matchesCounter) = search.accepted
	}
	*s.counter(slot, contextCounter) = int64(search.from - keep)
	*s.counter(slot, keptFromCounter) = *s.counter(slot, waitingFromCounter)
	if len(search.rows) > 0 {
		*s.counter(slot, keptFromCounter) = int64(search.rows[0].time)
	}

	due, undecided := base.Time(*s.counter(slot, dueCounter)), search.from < search.end()
	if undecided && s.within > 0 {
		due = min(due, operator.AddSaturating(search.row(search.from).time, s.within-1))
	}
	switch {
	case search.watermark < s.watermark:
		s.postpone(slot)
	case undecided || due != base.EndOfTime: // at the latest, the end of input decides
		s.schedule(slot, due)
	case len(search.rows) == 0 && (!s.numbered || search.accepted == 0):
		if s.within == 0 { // this timer would outlive the key
			s.timers.Cancel(timers.Timer{At: base.EndOfTime, Slot: slot})
		}
		s.keys.Delete(slot)
	}
	if !undecided {
		s.Forget(slot)
		return
	}
	bytes := s.sizeOf(search)
	s.bytes += bytes - s.cache[slot].bytes
	s.cache[slot].bytes = bytes
}

// sizeOf estimates the memory of a search, assuming one label for each row.
func (p *program) sizeOf(s *search) int64 {
	perRow := int(unsafe.Sizeof(row{}) + unsafe.Sizeof(label{}))
	perThread := int(unsafe.Sizeof(thread{})+unsafe.Sizeof(registers{})) +
		8*len(p.empty.positions) + int(unsafe.Sizeof(runningTotal{}))*len(p.empty.totals)
	return int64(int(unsafe.Sizeof(*s)) + perRow*cap(s.rows) + perThread*cap(s.threads))
}

// Bytes implements objstate.Sidecar.
func (s *streaming) Bytes() int64 { return s.bytes }

// Forget implements objstate.Sidecar.
func (s *streaming) Forget(slot uint32) {
	if cached := operator.Element(&s.cache, slot); cached.search != nil {
		s.close(cached.search)
		s.bytes -= cached.bytes
		*cached = cachedSearch{}
	}
}

// Latest implements operator.Finalizer.
func (s *streaming) Latest() base.Time { return s.latest }
