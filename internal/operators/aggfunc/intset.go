package aggfunc

import "math/bits"

// intSet is a set of integers with some flags for each, of which at least one is set. It is a hash table with
// linear probing, at most three quarters full. Most sets need one word for a place:
//
//	value << 8 | flags    narrow: values of up to 56 bits, with up to 8 flags
//	value, flags          wide: large values are mostly random, so neighbours need not be together
//
// Flags of 0 mark an empty place. A set whose values are near each other is dense instead; see addDense.
type intSet struct {
	table []uint64
	first int64 // of a dense table: the least value that has a place, divided by 8
	n     int32 // number of values
	wide  bool
	dense bool
}

const (
	narrowFlags = 8
	firstPlaces = 4
)

// nearPlaces is the size from which eight neighbouring values share a cache line. Ids that are near in time are mostly
// near in value, so a few lines of a large table take most rows. Smaller tables are scattered, because ids are seldom
// neighbours there, and the next place is in the same line.
const nearPlaces = 1 << 10

// home returns the first place to look for a value in a table, and the distance to the next ones. The number of places
// is a power of two.
func home(v uint64, places int) (at, step int) {
	if places < nearPlaces {
		return scattered(v, places), 1
	}
	hi, lo := bits.Mul64(v>>3, mixer)
	return int((hi^lo)<<3|v&7) & (places - 1), 9
}

// scattered returns a place that depends on all bits of a value. The next one to look at is its neighbour.
func scattered(v uint64, places int) (at int) {
	hi, lo := bits.Mul64(v, mixer)
	return int(hi^lo) & (places - 1)
}

const mixer = 0x9e3779b97f4a7c15

// place returns the first place to look for a value in a narrow table, the word with its flags in a dense one, and an
// empty place for others.
func (s *intSet) place(v int64) *uint64 {
	if s.dense {
		if at := uint64(v>>3 - s.first); at < uint64(len(s.table)) {
			return &s.table[at]
		}
		return &noPlace
	}
	if len(s.table) == 0 || s.wide {
		return &noPlace
	}
	i, _ := home(uint64(v), len(s.table))
	return &s.table[i&(len(s.table)-1)]
}

var noPlace uint64 // is never written

// touch reads the first place for a value in a wide table.
func (s *intSet) touch(v int64) uint64 {
	return s.table[2*scattered(uint64(v), len(s.table)/2)]
}

// Add adds a value with some flags, and returns the flags that the value had before.
func (s *intSet) Add(v int64, flags uint64) (was uint64) {
	if s.dense {
		at := uint64(v>>3 - s.first)
		if at < uint64(len(s.table)) && flags>>narrowFlags == 0 {
			return s.addDense(at, v, flags)
		}
		s.reach(v, flags)
		return s.Add(v, flags)
	}
	if s.wide {
		return s.addWide(uint64(v), flags)
	}
	if v<<narrowFlags>>narrowFlags != v || flags>>narrowFlags != 0 {
		s.widen()
		return s.addWide(uint64(v), flags)
	}
	if int(s.n)*4 >= len(s.table)*3 {
		places := more(len(s.table))
		if places >= leastDense && s.condense(places) {
			return s.Add(v, flags)
		}
		s.resize(places)
	}
	t, key := s.table, uint64(v)<<narrowFlags
	for i, step := home(uint64(v), len(t)); ; i = (i + step) & (len(t) - 1) {
		e := t[i]
		if e == 0 {
			t[i] = key | flags
			s.n++
			return 0
		}
		if (e^key)>>narrowFlags == 0 {
			t[i] = e | flags
			return e & (1<<narrowFlags - 1)
		}
	}
}

func (s *intSet) addWide(v, flags uint64) (was uint64) {
	if int(s.n)*8 >= len(s.table)*3 {
		s.resize(more(len(s.table) / 2))
	}
	t, places := s.table, len(s.table)/2
	for i := scattered(v, places); ; i = (i + 1) & (places - 1) {
		e := t[2*i : 2*i+2]
		if e[1] == 0 {
			e[0], e[1] = v, flags
			s.n++
			return 0
		}
		if e[0] == v {
			was, e[1] = e[1], e[1]|flags
			return was
		}
	}
}

// more returns the next larger number of places. Small tables grow faster, because moving their values costs more
// than the memory.
func more(places int) int {
	if places < 64 {
		return max(firstPlaces, 4*places)
	}
	return 2 * places
}

// resize moves all values to a table with the given number of places, which must be a power of two.
func (s *intSet) resize(places int) {
	was := *s
	if s.wide {
		s.n, s.table = 0, make([]uint64, 2*places)
		was.each(func(v int64, flags uint64) { s.addWide(uint64(v), flags) })
		return
	}
	t := make([]uint64, places)
	for _, e := range s.table {
		if e != 0 {
			i, step := home(uint64(int64(e)>>narrowFlags), places)
			for t[i&(len(t)-1)] != 0 {
				i += step
			}
			t[i&(len(t)-1)] = e
		}
	}
	s.table = t
}

// widen gives each place two words.
func (s *intSet) widen() {
	was := *s
	*s = intSet{wide: true, table: make([]uint64, 2*max(firstPlaces, len(was.table)))}
	was.each(func(v int64, flags uint64) { s.addWide(uint64(v), flags) })
}

// each calls f for each value.
func (s *intSet) each(f func(v int64, flags uint64)) {
	if s.dense {
		s.eachDense(f)
		return
	}
	if s.wide {
		for i := 0; i < len(s.table); i += 2 {
			if flags := s.table[i+1]; flags != 0 {
				f(int64(s.table[i]), flags)
			}
		}
		return
	}
	for _, e := range s.table {
		if e != 0 {
			f(int64(e)>>narrowFlags, e&(1<<narrowFlags-1))
		}
	}
}
