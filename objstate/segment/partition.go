package segment

import (
	"math/bits"
	"slices"

	"github.com/sabot-stream/sabot/internal/rows/uncleared"
)

const (
	// pieceRows is the number of rows that can be sorted and encoded within the CPU cache.
	pieceRows = 1 << 13
	// cachedRows is the number of rows up to which random access is too cheap for Partition to pay off.
	cachedRows = 8 * pieceRows
)

// Partition groups rows into pieces with ascending ranges of hashes. This is one stable pass of an MSD
// radix sort. Sort and Encode then work on one piece at a time, whereas they would otherwise miss the CPU
// cache for each value.
//
// The rows must hold byte strings in Column.Strings, and must not be empty. They are not modified, but the
// result may share their memory.
func Partition(rows *Rows) *Rows {
	n, by := rows.Len(), radixOf(rows.keyList())
	if by.pieces == 1 {
		return rows
	}
	out := &Rows{
		KeyOffsets: uncleared.WithCap[uint32](n + 1)[:n+1],
		KeyBytes:   uncleared.Make(len(rows.KeyBytes)),
		Packing:    rows.Packing,
	}
	places := by.scatterKeys(out, rows.keyList())
	out.Ops = scatter(uncleared.WithCap[Op](n), rows.Ops, places)
	for i := range rows.Cols {
		out.Cols = append(out.Cols, rows.Cols[i].scatter(places))
	}
	return out
}

// radix maps keys to pieces by the leading bits of their hashes.
type radix struct {
	lowest uint32 // hash32
	shift  int
	pieces int
}

// radixOf divides the hashes of some keys.
func radixOf(keys keyList) radix {
	n := keys.len()
	if n <= cachedRows {
		return radix{shift: 32, pieces: 1}
	}
	const maxDigit = 9 // each piece needs a few cache lines and TLB entries for its writes
	lowest, width := hashRange(keys)
	digit := min(maxDigit, width, bits.Len(uint(n/pieceRows)))
	return radix{lowest, width - digit, 1 << digit}
}

func (r radix) piece(key []byte) uint32 { return (hash32(key) - r.lowest) >> r.shift }

// hashRange returns the lowest hash32 of the keys, and the number of bits in the distance to the highest.
func hashRange(keys keyList) (lowest uint32, width int) {
	lowest, highest := ^uint32(0), uint32(0)
	for _, at := range keys.offsets[:keys.len()] {
		h := hash32(keys.bytes[at:])
		lowest, highest = min(lowest, h), max(highest, h)
	}
	return lowest, bits.Len32(highest - lowest)
}

// scatterKeys fills the keys of out, and returns the new index of each row.
func (r radix) scatterKeys(out *Rows, keys keyList) (places []uint32) {
	nextRow, nextByte := make([]uint32, r.pieces), make([]uint32, r.pieces)
	for i := range keys.len() {
		key := keys.at(i)
		d := r.piece(key)
		nextRow[d]++
		nextByte[d] += uint32(len(key))
	}
	prefixSum(nextRow)
	prefixSum(nextByte)
	places = uncleared.WithCap[uint32](len(out.KeyOffsets))
	out.KeyOffsets[0] = 0
	for i := range keys.len() {
		key := keys.at(i)
		d := r.piece(key)
		row, at := nextRow[d], nextByte[d]
		at += uint32(copy(out.KeyBytes[at:], key))
		out.KeyOffsets[row+1] = at
		nextRow[d], nextByte[d] = row+1, at
		places = append(places, row)
	}
	return places
}

// pieceEnds returns the end of each piece if the keys come from Partition. Other keys are a single piece.
func (l keyList) pieceEnds() (ends []int) {
	by, last := radixOf(l), uint32(0)
	for i := 0; i < l.len() && by.pieces > 1; i++ {
		d := by.piece(l.at(i))
		if d < last {
			return []int{l.len()}
		}
		if d > last {
			ends = append(ends, i)
		}
		last = d
	}
	return append(ends, l.len())
}

// scatter returns a column in which value i has moved to places[i].
func (c *Column) scatter(places []uint32) (out Column) {
	n := len(places)
	switch {
	case c.Ints != nil && !slices.ContainsFunc(c.Ints, func(v int64) bool { return v != c.Ints[0] }):
		// Counts and the upper halves of decimals are often constant, so they need not move.
		out.Ints = c.Ints
	case c.Ints != nil:
		out.Ints = scatter(uncleared.WithCap[int64](n), c.Ints, places)
	case c.Floats != nil:
		out.Floats = scatter(uncleared.WithCap[float64](n), c.Floats, places)
	case c.Bools != nil:
		out.Bools = scatter(uncleared.WithCap[bool](n), c.Bools, places)
	default:
		out.Strings = scatter(make([]string, n), c.Strings, places)
	}
	if slices.Contains(c.Valid, false) {
		out.Valid = scatter(uncleared.WithCap[bool](n), c.Valid, places)
	}
	return out
}

// scatter fills the capacity of dst.
func scatter[T any](dst, values []T, places []uint32) []T {
	dst = dst[:len(places)]
	for row, v := range values {
		dst[places[row]] = v
	}
	return dst
}
