package window

import (
	"bytes"
	"math/bits"

	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// keyGroups groups the rows of a batch by key, so that overlapping windows need one lookup per key
// rather than per row.
type keyGroups struct {
	first   []int32  // first row of each group
	of      []uint32 // group of each row passed to build
	buckets []uint32 // linear-probing hash table of group numbers plus one; 0 is empty
}

func (g *keyGroups) build(hashes []uint64, keys rowkey.Column, rows []int32) {
	size := 1 << bits.Len(uint(2*len(rows)))
	if cap(g.buckets) < size {
		g.buckets = make([]uint32, size)
	}
	buckets, mask := g.buckets[:size], uint64(size-1)
	clear(buckets)
	g.first, g.of = g.first[:0], g.of[:0]
	for _, r := range rows {
		h := hashes[r]
		i := h & mask
		for ; buckets[i] != 0; i = (i + 1) & mask {
			if f := g.first[buckets[i]-1]; hashes[f] == h && bytes.Equal(keys.At(int(f)), keys.At(int(r))) {
				break
			}
		}
		if buckets[i] == 0 {
			g.first = append(g.first, r)
			buckets[i] = uint32(len(g.first))
		}
		g.of = append(g.of, buckets[i]-1)
	}
}

// groupSubset is the set of key groups that occur in one target. Generation stamps avoid clearing
// it between targets.
type groupSubset struct {
	groups []uint32
	index  []uint32 // index into groups, valid if the group's mark is current
	marks  []uint32 // generation in which each group was last seen
	mark   uint32
	rows   []int32
}

// build collects the distinct group numbers in of, which must all be less than n.
func (s *groupSubset) build(of []uint32, n int) {
	if len(s.marks) < n {
		s.marks, s.index = make([]uint32, n+n/2), make([]uint32, n+n/2)
		s.mark = 0
	}
	if s.mark++; s.mark == 0 { // the generation has wrapped around
		clear(s.marks)
		s.mark = 1
	}
	s.groups = s.groups[:0]
	for _, g := range of {
		if s.marks[g] != s.mark {
			s.marks[g], s.index[g] = s.mark, uint32(len(s.groups))
			s.groups = append(s.groups, g)
		}
	}
}

// firstRows returns one representative row for each group in the subset.
func (s *groupSubset) firstRows(first []int32) []int32 {
	s.rows = s.rows[:0]
	for _, g := range s.groups {
		s.rows = append(s.rows, first[g])
	}
	return s.rows
}

// expand turns one value per group of the subset into one value per row. It reuses dst.
func (s *groupSubset) expand(values, of, dst []uint32) []uint32 {
	dst = dst[:0]
	for _, g := range of {
		dst = append(dst, values[s.index[g]])
	}
	return dst
}
