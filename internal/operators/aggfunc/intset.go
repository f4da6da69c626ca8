package aggfunc

import "math/bits"

// intSet maps integers to non-zero flags. It is an open-addressing hash table with linear probing
// and a maximum load factor of 3/4. A cell has one of two formats:
//
//	value << 8 | flags    narrow: values of up to 56 bits, up to 8 flags
//	value, flags          wide: two words
//
// Zero flags mark an empty cell. A set with a small value range is dense instead; see intdense.go.
type intSet struct {
	table []uint64
	first int64 // if dense, the start of the range divided by 8
	n     int32 // number of values
	wide  bool
	dense bool
}

const (
	narrowFlags = 8
	minCells    = 4
)

// localityCells is the capacity from which hashing keeps eight consecutive values in one cache
// line. IDs that arrive together tend to be close in value, so most rows then hit a few hot lines.
const localityCells = 1 << 10

// home returns the first cell and the stride of v's probe sequence. cells must be a power of two.
func home(v uint64, cells int) (at, step int) {
	if cells < localityCells {
		return scattered(v, cells), 1
	}
	hi, lo := bits.Mul64(v>>3, mixer)
	return int((hi^lo)<<3|v&7) & (cells - 1), 9
}

// scattered hashes all bits of v to a cell.
func scattered(v uint64, cells int) (at int) {
	hi, lo := bits.Mul64(v, mixer)
	return int(hi^lo) & (cells - 1)
}

const mixer = 0x9e3779b97f4a7c15

// homeCell returns v's home cell in a narrow table, or its flag word in a dense table. In all other
// cases it returns an empty cell.
func (s *intSet) homeCell(v int64) *uint64 {
	if s.dense {
		if at := uint64(v>>3 - s.first); at < uint64(len(s.table)) {
			return &s.table[at]
		}
		return &emptyCell
	}
	if len(s.table) == 0 || s.wide {
		return &emptyCell
	}
	i, _ := home(uint64(v), len(s.table))
	return &s.table[i&(len(s.table)-1)]
}

var emptyCell uint64 // read-only

// prefetch loads v's home cell in a wide table into the CPU cache.
func (s *intSet) prefetch(v int64) uint64 {
	return s.table[2*scattered(uint64(v), len(s.table)/2)]
}

// add sets flags on v, and returns its previous flags.
func (s *intSet) add(v int64, flags uint64) (was uint64) {
	if s.dense {
		at := uint64(v>>3 - s.first)
		if at < uint64(len(s.table)) && flags>>narrowFlags == 0 {
			return s.addDense(at, v, flags)
		}
		s.growDense(v, flags)
		return s.add(v, flags)
	}
	if s.wide {
		return s.addWide(uint64(v), flags)
	}
	// A narrow cell would drop the high bits of the value, so distinct values would compare equal.
	if v<<narrowFlags>>narrowFlags != v || flags>>narrowFlags != 0 {
		s.widen()
		return s.addWide(uint64(v), flags)
	}
	// Growing rehashes all values anyway, so it is the cheapest time to switch to the dense format.
	if int(s.n)*4 >= len(s.table)*3 {
		cells := nextCapacity(len(s.table))
		if cells >= minDense && s.tryDense(cells) {
			return s.add(v, flags)
		}
		s.resize(cells)
	}
	// The probe terminates: an odd stride visits every cell, and the load factor leaves some empty.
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
		s.resize(nextCapacity(len(s.table) / 2))
	}
	t, cells := s.table, len(s.table)/2
	for i := scattered(v, cells); ; i = (i + 1) & (cells - 1) {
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

// nextCapacity returns the capacity after growth. Small tables grow faster, because rehashing costs
// more than their memory.
func nextCapacity(cells int) int {
	if cells < 64 {
		return max(minCells, 4*cells)
	}
	return 2 * cells
}

// resize rehashes the set into the given number of cells, which must be a power of two.
func (s *intSet) resize(cells int) {
	was := *s
	if s.wide {
		s.n, s.table = 0, make([]uint64, 2*cells)
		was.each(func(v int64, flags uint64) { s.addWide(uint64(v), flags) })
		return
	}
	t := make([]uint64, cells)
	for _, e := range s.table {
		if e != 0 {
			i, step := home(uint64(int64(e)>>narrowFlags), cells)
			for t[i&(len(t)-1)] != 0 {
				i += step
			}
			t[i&(len(t)-1)] = e
		}
	}
	s.table = t
}

// widen converts a narrow table to a wide table.
func (s *intSet) widen() {
	was := *s
	*s = intSet{wide: true, table: make([]uint64, 2*max(minCells, len(was.table)))}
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
