package timers

// intervalHeap is a min-heap by number, for package heap. Timers that are spread over weeks make
// millions of intervals, in any order.
type intervalHeap []*interval

func (h intervalHeap) Len() int           { return len(h) }
func (h intervalHeap) Less(i, j int) bool { return h[i].number < h[j].number }
func (h intervalHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }

func (h *intervalHeap) Push(v any) { *h = append(*h, v.(*interval)) }

func (h *intervalHeap) Pop() any {
	last := len(*h) - 1
	v := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return v
}

// visit calls f for the intervals in the subtree at index i whose number is at most highest.
func (h intervalHeap) visit(i int, highest int64, f func(*interval)) {
	if i < len(h) && h[i].number <= highest {
		f(h[i])
		h.visit(2*i+1, highest, f)
		h.visit(2*i+2, highest, f)
	}
}
