package window

import (
	"bytes"
	"math/bits"

	"github.com/sabot-stream/sabot/arrow/rowkey"
)

// keyGroups divides rows of a batch by their keys. An operator that needs the same keys in several tables
// then looks up each key once for each table, and not each row.
type keyGroups struct {
	first []int32  // by group: its first row
	of    []uint32 // by row, in the order of the rows given: its group
	cells []uint32 // open addressing: a group plus one, or 0
}

// divide divides the given rows.
func (g *keyGroups) divide(hashes []uint64, keys rowkey.Column, rows []int32) {
	size := 1 << bits.Len(uint(2*len(rows)))
	if cap(g.cells) < size {
		g.cells = make([]uint32, size)
	}
	cells, mask := g.cells[:size], uint64(size-1)
	clear(cells)
	g.first, g.of = g.first[:0], g.of[:0]
	for _, r := range rows {
		h := hashes[r]
		i := h & mask
		for ; cells[i] != 0; i = (i + 1) & mask {
			if f := g.first[cells[i]-1]; hashes[f] == h && bytes.Equal(keys.At(int(f)), keys.At(int(r))) {
				break
			}
		}
		if cells[i] == 0 {
			g.first = append(g.first, r)
			cells[i] = uint32(len(g.first))
		}
		g.of = append(g.of, cells[i]-1)
	}
}

// someGroups is the groups that some of the rows belong to.
type someGroups struct {
	groups []uint32
	place  []uint32 // by group: its place among them, if marks says so
	marks  []uint32 // by group: the last call of find that has found it
	mark   uint32
	rows   []int32
}

// Find finds the groups in a list with a group for each row. All groups are below n.
func (s *someGroups) Find(of []uint32, n int) {
	if len(s.marks) < n {
		s.marks, s.place = make([]uint32, n+n/2), make([]uint32, n+n/2)
		s.mark = 0
	}
	if s.mark++; s.mark == 0 { // the number has wrapped around
		clear(s.marks)
		s.mark = 1
	}
	s.groups = s.groups[:0]
	for _, g := range of {
		if s.marks[g] != s.mark {
			s.marks[g], s.place[g] = s.mark, uint32(len(s.groups))
			s.groups = append(s.groups, g)
		}
	}
}

// firstOf returns a row of each group found, given the first rows of all groups.
func (s *someGroups) firstOf(first []int32) []int32 {
	s.rows = s.rows[:0]
	for _, g := range s.groups {
		s.rows = append(s.rows, first[g])
	}
	return s.rows
}

// spread sets dst to a value for each row, given one for each group found.
func (s *someGroups) spread(values, of, dst []uint32) []uint32 {
	dst = dst[:0]
	for _, g := range of {
		dst = append(dst, values[s.place[g]])
	}
	return dst
}
