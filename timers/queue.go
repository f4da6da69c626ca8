package timers

import "slices"

// queue is a priority queue made of a sorted run and a min-heap. The initial items are sorted once.
// A later item extends the run if it is in order, and goes to the heap otherwise. Deletion is lazy:
// canceled timers stay until they are popped, so an item may occur more than once.
type queue struct {
	sorted bool   // whether the queue has been filled
	items  []item // sorted; items[:next] have been popped
	next   int
	heap   []item
}

// len returns the number of items, including canceled timers and duplicates.
func (q *queue) len() int { return len(q.items) - q.next + len(q.heap) }

// fill initializes the queue from the live entries of a hash set.
func (q *queue) fill(entries []item, s *sorter) { q.items, q.sorted = s.order(entries), true }

// clear empties the queue and returns its memory to the sorter. The queue must be filled again
// before its next use.
func (q *queue) clear(s *sorter) {
	if q.sorted {
		s.put(q.items)
	}
	*q = queue{}
}

// add inserts an item. Most timers are set in the order in which they fire and need no heap.
func (q *queue) add(i item) {
	if len(q.items) == q.next || q.items[len(q.items)-1] <= i {
		q.items = append(q.items, i)
		return
	}
	q.heap = append(q.heap, i)
	for k := len(q.heap) - 1; k > 0; {
		up := (k - 1) / 2
		if q.heap[up] <= q.heap[k] {
			break
		}
		q.heap[up], q.heap[k] = q.heap[k], q.heap[up]
		k = up
	}
}

// first returns the earliest item. The queue must not be empty.
func (q *queue) first() item {
	if len(q.heap) > 0 && (q.next == len(q.items) || q.heap[0] < q.items[q.next]) {
		return q.heap[0]
	}
	return q.items[q.next]
}

// pop removes the earliest item.
func (q *queue) pop() {
	if len(q.heap) == 0 || (q.next < len(q.items) && q.items[q.next] <= q.heap[0]) {
		q.next++
		return
	}
	last := len(q.heap) - 1
	q.heap[0], q.heap = q.heap[last], q.heap[:last]
	for k := 0; 2*k+1 < last; {
		c := 2*k + 1
		if c+1 < last && q.heap[c+1] < q.heap[c] {
			c++
		}
		if q.heap[k] <= q.heap[c] {
			break
		}
		q.heap[k], q.heap[c] = q.heap[c], q.heap[k]
		k = c
	}
}

// sorter sorts items, and pools up to two buffers.
type sorter struct{ spare [][]item }

// get returns an empty buffer, from the pool if possible.
func (s *sorter) get() []item {
	n := len(s.spare)
	if n == 0 {
		return nil
	}
	items := s.spare[n-1]
	s.spare = s.spare[:n-1]
	return items
}

// put returns a buffer to the pool.
func (s *sorter) put(items []item) {
	if len(s.spare) < 2 {
		s.spare = append(s.spare, items[:0])
	}
}

// The radix digits of an item are its ID and the two halves of its time. Slots are not sorted,
// because timers with equal time and ID may fire in any order.
const (
	digitBits = 11
	digits    = 1 << digitBits
	fewItems  = 256 // fewer items are sorted faster by comparison
)

// digitShifts locates the digits in an item, the least significant one first.
var digitShifts = [...]uint{32 + stateBits, 64 - 2*digitBits, 64 - digitBits}

// order returns the live entries in firing order, with their state bits cleared.
func (s *sorter) order(entries []item) []item {
	a := s.get()
	for _, e := range entries {
		if e.set() {
			a = append(a, e&^stateMask)
		}
	}
	if len(a) < fewItems {
		slices.Sort(a)
		return a
	}
	// LSD radix sort, with one stable pass per digit.
	b := slices.Grow(s.get(), len(a))[:len(a)]
	for k, shift := range digitShifts {
		width := uint(digitBits)
		if k == 0 {
			width = 8
		}
		var count [digits]uint32
		for _, i := range a {
			count[uint64(i)>>shift&(1<<width-1)]++
		}
		if count[uint64(a[0])>>shift&(1<<width-1)] == uint32(len(a)) {
			continue // all items have the same digit
		}
		// Turn the counts into the position at which each digit's items start.
		sum := uint32(0)
		for d, c := range count {
			count[d] = sum
			sum += c
		}
		for _, i := range a {
			d := uint64(i) >> shift & (1<<width - 1)
			b[count[d]] = i
			count[d]++
		}
		a, b = b, a
	}
	s.put(b)
	return a
}
