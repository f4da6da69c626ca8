package timers

import (
	"math/bits"

	"github.com/sabot-stream/sabot/internal/base"
)

// Wheel is a priority queue of rows by time: a hierarchical timing wheel (Varghese and Lauck,
// 1987). Unlike Set, it cannot find or cancel an event, so it only appends to and scans slices.
// Callers cancel lazily, by ignoring events that no longer apply. The zero value is empty.
type Wheel struct {
	// An event is in the level of the highest digit in which its key differs from the cursor, and
	// in the bucket for its value of that digit. No key is below the cursor.
	cursor uint64
	levels [wheelLevels]wheelLevel
	size   int
	pool   *wheelChunk
}

const (
	wheelBits   = 6
	wheelSlots  = 1 << wheelBits
	wheelLevels = (64 + wheelBits - 1) / wheelBits
)

type wheelLevel struct {
	occupied uint64 // bitmap of the buckets with events
	buckets  [wheelSlots]struct{ first, last *wheelChunk }
}

// wheelChunk is a link in a bucket. All buckets share a pool of chunks, so nothing is copied to
// grow, and a burst leaves no oversized bucket behind.
type wheelChunk struct {
	next     *wheelChunk
	from, to int32 // the events that have not been popped
	events   [31]wheelEvent
}

type wheelEvent struct {
	key uint64 // the time with its sign bit flipped
	row uint32
}

// Len returns the number of events.
func (w *Wheel) Len() int { return w.size }

// Add schedules a row. It takes constant time, unless at is before the bound of an earlier Pop.
func (w *Wheel) Add(at base.Time, row uint32) {
	key := uint64(at) ^ 1<<63
	if key < w.cursor {
		later := *w
		*w = Wheel{}
		w.AddAll(&later)
	}
	w.size++
	w.place(wheelEvent{key, row})
}

// AddAll moves the events of other to w.
func (w *Wheel) AddAll(other *Wheel) {
	for at, row, ok := other.Pop(base.EndOfTime); ok; at, row, ok = other.Pop(base.EndOfTime) {
		w.Add(at, row)
	}
}

func (w *Wheel) place(e wheelEvent) {
	level := uint(bits.Len64(e.key^w.cursor|1)-1) / wheelBits
	l, slot := &w.levels[level], e.key>>(level*wheelBits)%wheelSlots
	b := &l.buckets[slot]
	if b.first == nil {
		b.first = w.newChunk()
		b.last = b.first
		l.occupied |= 1 << slot
	} else if int(b.last.to) == len(b.last.events) {
		b.last.next = w.newChunk()
		b.last = b.last.next
	}
	b.last.events[b.last.to] = e
	b.last.to++
}

func (w *Wheel) newChunk() *wheelChunk {
	c := w.pool
	if c == nil {
		return &wheelChunk{}
	}
	w.pool, c.next, c.from, c.to = c.next, nil, 0, 0
	return c
}

// Pop removes the earliest event whose time is at most until. Events with equal times are popped in
// the order in which they were added.
func (w *Wheel) Pop(until base.Time) (at base.Time, row uint32, ok bool) {
	for level := 0; w.size > 0; {
		l := &w.levels[level]
		if l.occupied == 0 {
			level++
			continue
		}
		slot, shift := bits.TrailingZeros64(l.occupied), level*wheelBits
		c := l.buckets[slot].first
		e := c.events[c.from]
		// A bucket whose events have a single time needs no cascade.
		start, ordered := e.key, level == 0 || c.to == 1
		if !ordered {
			start = e.key >> shift << shift
		}
		if start > uint64(until)^1<<63 {
			break
		}
		w.cursor = start
		if ordered {
			if c.from++; c.from == c.to {
				w.dropChunk(l, slot)
			}
			w.size--
			return base.Time(start ^ 1<<63), e.row, true
		}
		for level = 0; c != nil; c = l.buckets[slot].first { // cascade to the lower levels
			for _, e := range c.events[:c.to] {
				w.place(e)
			}
			w.dropChunk(l, slot)
		}
	}
	return 0, 0, false
}

// dropChunk returns the first chunk of a bucket to the pool.
func (w *Wheel) dropChunk(l *wheelLevel, slot int) {
	c := l.buckets[slot].first
	l.buckets[slot].first = c.next
	if c.next == nil {
		l.occupied &^= 1 << slot
	}
	c.next, w.pool = w.pool, c
}
