package join

import (
	"bytes"

	"github.com/sabot-stream/sabot/objstate"
)

// An interval index finds the stored intervals that overlap a given one. It groups them by length,
// and sorts each group by its low ends. In a group whose intervals are at most d long, those that
// overlap [p, q] begin in [p-d, q], which is one range of the table. HINT (Christodoulou et al.,
// SIGMOD 2022) has similar levels, but copies an interval into several of them.
//
// Sort keys are read as binary fractions, so this works for any type. Level n divides them into
// cells that share their first levelBits*n bits. An interval belongs to the finest level at which
// it lies within two adjacent cells. Its suffix is:
//
//	1 + level | sort key of the low end | fingerprint

const (
	// levelBits trades seeks for rows that are read in vain. It must divide 8.
	levelBits = 2
	// finestLevel has the intervals whose ends agree in 32 bytes, and those that end before they
	// begin.
	finestLevel = 32 * 8 / levelBits
	levelMask   = 1<<levelBits - 1
)

// digitAt returns the bits of a sort key that distinguish the cells of level n+1 within a cell of
// level n.
func digitAt(key []byte, n int) int {
	bit := n * levelBits
	if bit/8 >= len(key) {
		return 0
	}
	return int(key[bit/8]>>(8-levelBits-bit%8)) & levelMask
}

// levelOf returns the level of an interval.
func levelOf(low, high []byte) int {
	if bytes.Compare(low, high) >= 0 {
		return finestLevel
	}
	cells := 0 // from the cell of low to the cell of high
	for level := range finestLevel {
		if cells = cells<<levelBits + digitAt(high, level) - digitAt(low, level); cells > 1 {
			return level
		}
	}
	return finestLevel
}

// appendInterval appends the part of a suffix that precedes the fingerprint.
func appendInterval(dst, low, high []byte) []byte {
	return append(append(dst, byte(1+levelOf(low, high))), low...)
}

// appendEarliestLow appends a lower bound on the low ends of those intervals of a level that reach
// a sort key. That is the start of the cell before the key's.
func appendEarliestLow(dst []byte, level int, key []byte) []byte {
	start, bits := len(dst), level*levelBits
	for i := range (bits + 7) / 8 {
		dst = append(dst, 0)
		if i < len(key) {
			dst[start+i] = key[i]
		}
	}
	cell := dst[start:]
	unit := byte(1) << (len(cell)*8 - bits)
	for i := len(cell) - 1; i >= 0; i-- {
		digits := cell[i] &^ (unit - 1)
		cell[i] = digits - unit
		if digits != 0 {
			// A trailing zero would put the bound after a shorter key that is equal as a fraction.
			return dst[:start+len(bytes.TrimRight(cell, "\x00"))]
		}
		unit = 1 // borrow from the previous byte
	}
	return dst[:start] // the key is in the first cell
}

// appendLevels appends the levels at which a key of an interval index has rows.
func appendLevels(dst []int, table *objstate.Ordered, slot uint32) []int {
	for next := byte(1); ; {
		c := table.Seek(slot, []byte{next})
		if !c.Valid() {
			return dst
		}
		first := c.Suffix()[0]
		if first == failedRow {
			return dst
		}
		dst, next = append(dst, int(first)-1), first+1
	}
}
