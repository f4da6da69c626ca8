package window

import "slices"

// timeIndex assigns consecutive numbers to timestamps, in order of first appearance.
type timeIndex struct {
	times []int64
	later map[int64]int // indexes times[maxLinearSearch:]
}

// maxLinearSearch is the size up to which a linear search beats a map.
const maxLinearSearch = 8

func (n *timeIndex) reset() {
	n.times = n.times[:0]
	clear(n.later)
}

// intern returns the number of t and reports whether it was just assigned.
func (n *timeIndex) intern(t int64) (i int, fresh bool) {
	if i = slices.Index(n.times[:min(len(n.times), maxLinearSearch)], t); i >= 0 {
		return i, false
	}
	if i, ok := n.later[t]; ok {
		return i, false
	}
	i = len(n.times)
	n.times = append(n.times, t)
	if i >= maxLinearSearch {
		if n.later == nil {
			n.later = map[int64]int{}
		}
		n.later[t] = i
	}
	return i, true
}
