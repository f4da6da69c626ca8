package timers

import (
	"cmp"
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
)

// Timer identifies a timer: Set holds each Timer at most once.
type Timer struct {
	At   base.Time
	Slot uint32 // the key's slot in memory
	ID   uint8  // which of the operator's timers it is
}

// Set holds timers. It is not safe for concurrent use; create one with NewSet.
type Set struct {
	live      int
	intervals map[int64]*interval
	near      [256]*interval // cache of intervals, by the low bits of their numbers
	order     []*interval    // all intervals, ascending
	dirty     []*interval    // intervals with timers added since the last Changes; one may have been reused since
	spare     []*interval    // past intervals whose memory is reused
	kept      int            // entries of all spare intervals
	sorter    sorter
}

// NewSet returns an empty set.
func NewSet() *Set { return &Set{intervals: map[int64]*interval{}} }

// Len returns the number of timers that are set.
func (s *Set) Len() int { return s.live }

// Add sets a timer that the stored state does not have. It reports whether the timer was added:
// false means that it was set already.
func (s *Set) Add(t Timer) bool {
	v := s.make(intervalOf(t.At))
	i := itemOf(t)
	at, was := v.find(i)
	if was >= fresh {
		return false
	}
	s.insert(v, i, at, was, fresh)
	v.note(i)
	if !v.dirty {
		v.dirty = true
		s.dirty = append(s.dirty, v)
	}
	return true
}

// Load sets a timer that was read from the stored state.
func (s *Set) Load(t Timer) {
	v := s.make(intervalOf(t.At))
	i := itemOf(t)
	if at, was := v.find(i); was >= fresh {
		v.entries[at] = i | item(stored)
	} else {
		s.insert(v, i, at, was, stored)
	}
}

// insert adds a timer at the position that the interval's find returned.
func (s *Set) insert(v *interval, i item, at int, was, now state) {
	s.live++
	v.add(i, at, was, now)
	if v.queue.sorted {
		v.queue.add(i)
	}
}

// interval returns the interval with the given number, or nil if no timer has been set in it.
func (s *Set) interval(number int64) *interval {
	near := &s.near[uint64(number)%uint64(len(s.near))]
	if v := *near; v != nil && v.number == number {
		return v
	}
	v := s.intervals[number]
	if v != nil {
		*near = v
	}
	return v
}

// make returns the interval with the given number, and creates it if necessary.
func (s *Set) make(number int64) *interval {
	if v := s.interval(number); v != nil {
		return v
	}
	v := &interval{}
	if n := len(s.spare); n > 0 {
		v, s.spare = s.spare[n-1], s.spare[:n-1]
		s.kept -= len(v.entries)
	}
	v.reset(number)
	s.intervals[number] = v
	i, _ := slices.BinarySearchFunc(s.order, number, func(v *interval, n int64) int { return cmp.Compare(v.number, n) })
	s.order = slices.Insert(s.order, i, v)
	return v
}

// keptEntries bounds the memory of past intervals that is kept for new ones, to 32 MB.
const keptEntries = 4 << 20

// shut removes the earliest interval, which must hold no set timer. Its memory is kept for reuse if
// it was well filled.
func (s *Set) shut() {
	v := s.order[0]
	s.order[0] = nil
	s.order = s.order[1:] // there may be thousands, so the others do not move
	delete(s.intervals, v.number)
	if near := &s.near[uint64(v.number)%uint64(len(s.near))]; *near == v {
		*near = nil
	}
	v.queue.clear(&s.sorter)
	if 8*v.used > len(v.entries) && s.kept+len(v.entries) <= keptEntries {
		s.kept += len(v.entries)
		s.spare = append(s.spare, v)
	}
}

// find returns the interval of a timer, the index of its entry there, and its state.
func (s *Set) find(t Timer) (v *interval, at int, is state) {
	if v = s.interval(intervalOf(t.At)); v == nil {
		return nil, 0, absent
	}
	at, is = v.find(itemOf(t))
	return v, at, is
}

// Within calls visit for each timer that is set for a time from lo to hi, both included, and passes
// whether the stored state has it. visit must not change the set.
func (s *Set) Within(lo, hi base.Time, visit func(t Timer, inStore bool)) {
	for _, v := range s.order {
		if v.number < intervalOf(lo) || v.number > intervalOf(hi) {
			continue
		}
		for _, e := range v.entries {
			if t := v.timer(e); e.set() && t.At >= lo && t.At <= hi {
				visit(t, e.state() == stored)
			}
		}
	}
}

// MarkUnstored marks a timer as missing from the stored state again. It is for a timer that was added
// since the last Changes, and then marked as stored by Load; for other timers, the next Changes
// might miss it.
func (s *Set) MarkUnstored(t Timer) {
	if v, at, is := s.find(t); is == stored {
		v.entries[at] = itemOf(t) | item(fresh)
	}
}

// Remove cancels a timer. It reports whether the timer was set, and whether the stored state has it
// and so needs a delete.
func (s *Set) Remove(t Timer) (was, inStore bool) {
	v, at, is := s.find(t)
	if is < fresh {
		return false, false
	}
	s.live--
	v.drop(at)
	v.tidy(&s.sorter)
	return true, is == stored
}

// first returns the earliest interval with a timer that is set, or nil if there is none.
func (s *Set) first() *interval {
	for len(s.order) > 0 {
		if v := s.order[0]; v.live > 0 {
			return v
		}
		s.shut()
	}
	return nil
}

// Pop removes and returns the earliest timer that is due: set for a time before w or, if w is
// base.EndOfTime, for any time. Timers of equal time fire by id, so that the timers of a key fire
// in the same order after a restart. The order between keys is undefined.
func (s *Set) Pop(w base.Time) (t Timer, inStore, ok bool) {
	v := s.first()
	if v == nil || v.number > intervalOf(w) {
		return Timer{}, false, false
	}
	i, at := v.first(&s.sorter)
	if t = v.timer(i); t.At >= w && w != base.EndOfTime {
		return Timer{}, false, false
	}
	inStore = v.entries[at].state() == stored
	s.live--
	v.drop(at)
	v.queue.pop()
	return t, inStore, true
}

// Peek calls visit for up to n of the timers that Pop returns next, and perhaps for some that are no longer set. The
// caller can then load their data into the processor's cache.
func (s *Set) Peek(n int, visit func(Timer)) {
	v := s.first()
	if v == nil {
		return
	}
	v.first(&s.sorter) // fills the queue
	q := &v.queue
	for _, i := range q.items[q.next:min(len(q.items), q.next+n)] {
		visit(v.timer(i))
	}
}

// Next returns the time of the earliest timer, or false if no timer is set.
func (s *Set) Next() (at base.Time, ok bool) {
	v := s.first()
	if v == nil {
		return 0, false
	}
	i, _ := v.first(&s.sorter)
	return v.timer(i).At, true
}

// Changes calls put for each timer that was added since the last call and is still set, and marks
// it as stored.
func (s *Set) Changes(put func(Timer)) {
	for _, v := range s.dirty {
		v.settle(put)
		v.dirty = false
	}
	clear(s.dirty)
	s.dirty = s.dirty[:0]
}

// Stored reports whether a timer is set and the stored state has it.
func (s *Set) Stored(t Timer) bool {
	_, _, is := s.find(t)
	return is == stored
}

// Has reports whether a timer is set.
func (s *Set) Has(t Timer) bool {
	_, _, is := s.find(t)
	return is >= fresh
}
