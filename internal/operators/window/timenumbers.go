package window

import "slices"

// timeNumbers numbers some times, such as those of the windows in a batch, in the order in which they are
// first asked for.
type timeNumbers struct {
	times []int64
	later map[int64]int // those behind the first searched
}

// searched is the number of times up to which a search is faster than a map.
const searched = 8

func (n *timeNumbers) reset() {
	n.times = n.times[:0]
	clear(n.later)
}

// of returns the number of a time, and whether it is new.
func (n *timeNumbers) of(t int64) (i int, fresh bool) {
	if i = slices.Index(n.times[:min(len(n.times), searched)], t); i >= 0 {
		return i, false
	}
	if i, ok := n.later[t]; ok {
		return i, false
	}
	i = len(n.times)
	n.times = append(n.times, t)
	if i >= searched {
		if n.later == nil {
			n.later = map[int64]int{}
		}
		n.later[t] = i
	}
	return i, true
}
