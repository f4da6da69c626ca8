package aggfunc

import "math/bits"

// A dense intSet is a direct-address table with one flag byte for each value in its range:
//
//	word w    flags of the values 8*(first+w) to 8*(first+w)+7, little-endian
//
// IDs tend to be nearly consecutive. They then need at most an eighth of the memory of a hash
// table, and no probing.

// minDense is the smallest capacity at which a set may become dense.
const minDense = 64

// flagsAt extracts the flags of v from its word in a dense table.
func flagsAt(word uint64, v int64) uint64 { return word >> (8 * uint(v&7)) & (1<<narrowFlags - 1) }

// addDense is add for a value whose flags are in word at.
func (s *intSet) addDense(at uint64, v int64, flags uint64) (was uint64) {
	e := &s.table[at]
	if was = flagsAt(*e, v); was == 0 {
		s.n++
	}
	*e |= flags << (8 * uint(v&7))
	return was
}

// probeDense is like intSets.probe for rows that all belong to one dense set.
func (s *intSet) probeDense(rows []int32, values []int64, masks []uint64, out *[probeBatch]uint8) (n int) {
	t, first := s.table, s.first
	for k, row := range rows {
		v, had := values[row], uint64(0)
		if at := uint64(v>>3 - first); at < uint64(len(t)) {
			had = flagsAt(t[at], v)
		}
		missing := masks[row] &^ had
		out[n&(probeBatch-1)] = uint8(k)
		n += int((missing | -missing) >> 63)
	}
	return n
}

// tryDense converts a narrow set to a dense set, if its range fits in maxWords.
func (s *intSet) tryDense(maxWords int) bool {
	lo, hi := int64(1)<<62, int64(-1)<<62
	for _, e := range s.table {
		if e != 0 {
			w := int64(e) >> (narrowFlags + 3)
			lo, hi = min(lo, w), max(hi, w)
		}
	}
	if hi-lo >= int64(maxWords) {
		return false
	}
	was := *s
	*s = intSet{dense: true, first: lo, table: make([]uint64, maxWords)} // leave the slack at the top, since IDs grow
	was.each(func(v int64, flags uint64) { s.addDense(uint64(v>>3-lo), v, flags) })
	return true
}

// growDense extends a dense set's range to include v. It converts the set back to a hash table if
// the range would be too sparse, or if flags does not fit in a byte.
func (s *intSet) growDense(v int64, flags uint64) {
	w, n := v>>3, int64(len(s.table))
	lo, hi := min(s.first, w), max(s.first+n-1, w)
	words := hi - lo + 1
	if words > max(minDense, 2*int64(s.n)) || flags>>narrowFlags != 0 {
		was := *s
		*s = intSet{table: make([]uint64, 1<<bits.Len(uint(s.n)*4/3+minCells))}
		was.each(func(v int64, flags uint64) { s.add(v, flags) })
		return
	}
	slack := words / 2
	if w < s.first {
		lo, words = lo-slack, words+slack
	} else {
		words += slack
	}
	t := make([]uint64, words)
	copy(t[s.first-lo:], s.table)
	s.first, s.table = lo, t
}

func (s *intSet) eachDense(f func(v int64, flags uint64)) {
	for w, e := range s.table {
		for v := (s.first + int64(w)) << 3; e != 0; v, e = v+1, e>>8 {
			if flags := e & (1<<narrowFlags - 1); flags != 0 {
				f(v, flags)
			}
		}
	}
}
