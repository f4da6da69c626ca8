package aggfunc

import "math/bits"

// A dense intSet has a byte of flags for each value between its least and its greatest one:
//
//	word w    the flags of the values 8*(first+w) to 8*(first+w)+7, the least one in the lowest byte
//
// Ids are mostly numbered without large gaps. Their flags then take an eighth of the memory of a hash table or less,
// and a value is found without a search.

// leastDense is the number of places from which a set may be dense.
const leastDense = 64

// flagsAt returns the flags of a value, given the word of a dense table that has them.
func flagsAt(word uint64, v int64) uint64 { return word >> (8 * uint(v&7)) & (1<<narrowFlags - 1) }

// addDense is add for a value that the table has a place for.
func (s *intSet) addDense(at uint64, v int64, flags uint64) (was uint64) {
	e := &s.table[at]
	if was = flagsAt(*e, v); was == 0 {
		s.n++
	}
	*e |= flags << (8 * uint(v&7))
	return was
}

// unseenDense is intSets.unseen for rows of one key whose set is dense.
func (s *intSet) unseenDense(rows []int32, values []int64, under []uint64, out *[seenTogether]uint8) (n int) {
	t, first := s.table, s.first
	for k, row := range rows {
		v, had := values[row], uint64(0)
		if at := uint64(v>>3 - first); at < uint64(len(t)) {
			had = flagsAt(t[at], v)
		}
		missing := under[row] &^ had
		out[n&(seenTogether-1)] = uint8(k)
		n += int((missing | -missing) >> 63)
	}
	return n
}

// condense makes a narrow set dense, unless that needs more than the given number of words.
func (s *intSet) condense(most int) bool {
	lo, hi := int64(1)<<62, int64(-1)<<62
	for _, e := range s.table {
		if e != 0 {
			w := int64(e) >> (narrowFlags + 3)
			lo, hi = min(lo, w), max(hi, w)
		}
	}
	if hi-lo >= int64(most) {
		return false
	}
	was := *s
	*s = intSet{dense: true, first: lo, table: make([]uint64, most)} // the next ids are mostly greater
	was.each(func(v int64, flags uint64) { s.addDense(uint64(v>>3-lo), v, flags) })
	return true
}

// reach gives a dense set a place for a value with some flags. If the values are too far apart, or the flags too many,
// the set becomes a hash table.
func (s *intSet) reach(v int64, flags uint64) {
	w, n := v>>3, int64(len(s.table))
	lo, hi := min(s.first, w), max(s.first+n-1, w)
	words := hi - lo + 1
	if words > max(leastDense, 2*int64(s.n)) || flags>>narrowFlags != 0 {
		was := *s
		*s = intSet{table: make([]uint64, 1<<bits.Len(uint(s.n)*4/3+firstPlaces))}
		was.each(func(v int64, flags uint64) { s.Add(v, flags) })
		return
	}
	if room := words / 2; w < s.first {
		lo, words = lo-room, words+room
	} else {
		words += room
	}
	t := make([]uint64, words)
	copy(t[s.first-lo:], s.table)
	s.first, s.table = lo, t
}

// eachDense calls f for each value.
func (s *intSet) eachDense(f func(v int64, flags uint64)) {
	for w, e := range s.table {
		for v := (s.first + int64(w)) << 3; e != 0; v, e = v+1, e>>8 {
			if flags := e & (1<<narrowFlags - 1); flags != 0 {
				f(v, flags)
			}
		}
	}
}
