package timers

import (
	"container/heap"
	"slices"

	"github.com/sabot-stream/sabot/internal/base"
)

// Timer identifies a timer: Set holds each Timer at most once.
type Timer struct {
	At   base.Time
	Slot uint32 // the key's slot in memory
	ID   uint8  // distinguishes the timers of one key
}

// Set holds timers. It is not safe for concurrent use; create one with NewSet.
type Set struct {
	live      int
	intervals map[int64]*interval
	cache     [256]*interval // direct-mapped cache of intervals
	order     intervalHeap   // all intervals
	dirty     []*interval    // intervals with timers added since Changes; may include recycled intervals
	spare     []*interval    // pool of past intervals
	pooled    int            // entries of all spare intervals
	sorter    sorter
}

// NewSet returns an empty set.
func NewSet() *Set { return &Set{intervals: map[int64]*interval{}} }

// Len returns the number of timers that are set.
func (s *Set) Len() int { return s.live }

// intervalBytes estimates the memory of an interval with few timers.
const intervalBytes = 320

// Overhead estimates the bytes that the set needs in addition to a few for each timer. They dominate if the
// timers are seconds apart.
func (s *Set) Overhead() int64 { return intervalBytes * int64(min(len(s.order), s.live)) }

// Add sets a timer, which the next call to Changes will report. It returns false if the timer was
// already set.
func (s *Set) Add(t Timer) bool {
	v := s.ensure(intervalOf(t.At))
	i := itemOf(t)
	at, was := v.find(i)
	if was >= fresh {
		return false
	}
	s.insert(v, i, at, was, fresh)
	v.trackAdded(i)
	if !v.dirty {
		v.dirty = true
		s.dirty = append(s.dirty, v)
	}
	return true
}

// Load sets a timer and marks it as stored, so that Changes does not report it.
func (s *Set) Load(t Timer) {
	v := s.ensure(intervalOf(t.At))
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
	cache := &s.cache[uint64(number)%uint64(len(s.cache))]
	if v := *cache; v != nil && v.number == number {
		return v
	}
	v := s.intervals[number]
	if v != nil {
		*cache = v
	}
	return v
}

// ensure returns the interval with the given number, creating it if necessary.
func (s *Set) ensure(number int64) *interval {
	if v := s.interval(number); v != nil {
		return v
	}
	v := &interval{}
	if n := len(s.spare); n > 0 {
		v, s.spare = s.spare[n-1], s.spare[:n-1]
		s.pooled -= len(v.entries)
	}
	v.reset(number)
	s.intervals[number] = v
	heap.Push(&s.order, v)
	return v
}

// maxPooledEntries limits the pool of past intervals to 32 MiB.
const maxPooledEntries = 4 << 20

// removeFirst removes the earliest interval, which must have no live timers. It pools the interval
// unless its hash set was oversized.
func (s *Set) removeFirst() {
	v := heap.Pop(&s.order).(*interval)
	delete(s.intervals, v.number)
	if cache := &s.cache[uint64(v.number)%uint64(len(s.cache))]; *cache == v {
		*cache = nil
	}
	v.queue.clear(&s.sorter)
	if 8*v.used > len(v.entries) && s.pooled+len(v.entries) <= maxPooledEntries {
		s.pooled += len(v.entries)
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

// Within calls yield for each timer in the closed range [lo,hi], in no particular order. inStore
// reports whether the timer is stored. yield must not modify the set.
func (s *Set) Within(lo, hi base.Time, yield func(t Timer, inStore bool)) {
	s.order.visit(0, intervalOf(hi), func(v *interval) {
		if v.number < intervalOf(lo) {
			return
		}
		for _, e := range v.entries {
			if t := v.timer(e); e.set() && t.At >= lo && t.At <= hi {
				yield(t, e.state() == stored)
			}
		}
	})
}

// MarkUnstored undoes the effect of Load on a timer that was added since the last call to Changes.
// For any other timer, Changes might miss the update.
func (s *Set) MarkUnstored(t Timer) {
	if v, at, is := s.find(t); is == stored {
		v.entries[at] = itemOf(t) | item(fresh)
	}
}

// Remove cancels a timer. It reports whether the timer was set, and whether it was stored and
// therefore needs a tombstone.
func (s *Set) Remove(t Timer) (was, inStore bool) {
	v, at, is := s.find(t)
	if is < fresh {
		return false, false
	}
	s.live--
	v.drop(at)
	v.compact(&s.sorter)
	if len(s.order) > 2*s.live+maxEmptyIntervals {
		s.removeEmpty()
	}
	return true, is == stored
}

// maxEmptyIntervals keeps removeEmpty from running for small sets.
const maxEmptyIntervals = 1024

// removeEmpty frees the intervals of canceled timers, which the clock may not reach for months.
func (s *Set) removeEmpty() {
	s.order = slices.DeleteFunc(s.order, func(v *interval) bool { return v.live == 0 })
	heap.Init(&s.order)
	s.intervals = make(map[int64]*interval, len(s.order))
	for _, v := range s.order {
		s.intervals[v.number] = v
	}
	clear(s.cache[:])
}

// first returns the earliest interval with a timer that is set, or nil if there is none.
func (s *Set) first() *interval {
	for len(s.order) > 0 {
		if v := s.order[0]; v.live > 0 {
			return v
		}
		s.removeFirst()
	}
	return nil
}

// Pop removes and returns the earliest timer before w. If w is base.EndOfTime, every timer is due.
// Ties are broken by ID, so that a key's timers fire in the same order after a restart. The order
// between keys is unspecified.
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

// Peek calls yield for up to n timers that will fire soon, as a hint for read-ahead. It may omit
// timers, and may include canceled timers.
func (s *Set) Peek(n int, yield func(Timer)) {
	v := s.first()
	if v == nil {
		return
	}
	v.first(&s.sorter) // fills the queue
	q := &v.queue
	for _, i := range q.items[q.next:min(len(q.items), q.next+n)] {
		yield(v.timer(i))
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
		v.flush(put)
		v.dirty = false
	}
	clear(s.dirty)
	s.dirty = s.dirty[:0]
}

// Stored reports whether a timer is set and has been loaded or reported by Changes.
func (s *Set) Stored(t Timer) bool {
	_, _, is := s.find(t)
	return is == stored
}

// Has reports whether a timer is set.
func (s *Set) Has(t Timer) bool {
	_, _, is := s.find(t)
	return is >= fresh
}
