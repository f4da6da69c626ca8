package segment

import (
	"bytes"
	"math/bits"
	"slices"
	"unsafe"

	"github.com/sabot-stream/sabot/internal/arrow/uncleared"
)

const (
	// pieceRows is the number of rows that can be sorted and encoded within the CPU cache.
	pieceRows = 1 << 13
	// cachedRows is the number of rows up to which random access is too cheap for partitioning to
	// pay off.
	cachedRows = 8 * pieceRows
)

// partition groups rows into pieces with ascending ranges of hashes, and returns the end of each
// piece. This is one stable pass of an MSD radix sort. Sort and Encode then work on one piece at a
// time, whereas they would otherwise miss the CPU cache for each value.
//
// Each column moves into the memory of the one before, because a second copy of a large snapshot
// would set the peak memory of the process, and its page faults would cost more than the moves. The
// memory that is left over is returned as the Rows and keys of an Order.
func (r *Rows) partition(by radix) (ends []uint32, spare Order) {
	n := r.Len()
	spare.keys = r.keyList()
	r.KeyOffsets, r.KeyBytes = uncleared.WithCap[uint32](n + 1)[:n+1], uncleared.Make(len(r.KeyBytes))
	spare.Rows, ends = by.scatterKeys(r, spare.keys)
	m := mover{places: spare.Rows}
	r.Ops = move(r.Ops, new([]Op), m.places)
	for i := range r.Cols {
		m.moveColumn(&r.Cols[i])
	}
	return ends, spare
}

// radix maps keys to pieces by the leading bits of their hashes.
type radix struct {
	lowest uint32 // hash32
	shift  int
	pieces int
}

// radixOf divides the hashes of some rows. Strings that are not in Column.Strings cannot be moved
// one by one.
func radixOf(r *Rows) radix {
	n, keys := r.Len(), r.keyList()
	if n <= cachedRows || slices.ContainsFunc(r.Cols, func(c Column) bool { return c.Offsets != nil }) {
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

// scatterKeys fills the keys of out, and returns the new index of each row, and the end of each
// piece.
func (r radix) scatterKeys(out *Rows, keys keyList) (places, ends []uint32) {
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
	return places, nextRow
}

// mover moves value i of each column to places[i].
type mover struct {
	places []uint32

	// The memory that the last column of each type has left.
	ints    []int64
	floats  []float64
	bools   []bool
	strings []string
}

func (m *mover) moveColumn(c *Column) {
	switch {
	case c.Ints != nil:
		c.Ints = move(c.Ints, &m.ints, m.places)
	case c.Floats != nil:
		c.Floats = move(c.Floats, &m.floats, m.places)
	case c.Bools != nil:
		c.Bools = move(c.Bools, &m.bools, m.places)
	default:
		if m.strings == nil {
			m.strings = make([]string, len(m.places))
		}
		c.Strings, m.strings = scatter(m.strings, c.Strings, m.places), c.Strings
	}
	if slices.Contains(c.Valid, false) {
		c.Valid = move(c.Valid, &m.bools, m.places)
	} else {
		c.Valid = nil
	}
}

// move returns the values at their new places. It takes the memory of spare, and leaves it that of
// the values.
func move[T uncleared.Value](values []T, spare *[]T, places []uint32) []T {
	if isConstant(values) { // as counts and the upper halves of decimals often are
		return values
	}
	if *spare == nil {
		*spare = uncleared.WithCap[T](len(places))
	}
	moved := scatter(*spare, values, places)
	*spare = values
	return moved
}

// isConstant compares bytes, because the floats 0 and -0 are equal.
func isConstant[T uncleared.Value](values []T) bool {
	size := int(unsafe.Sizeof(values[0]))
	all := unsafe.Slice((*byte)(unsafe.Pointer(&values[0])), size*len(values))
	return bytes.Equal(all[size:], all[:len(all)-size])
}

// scatter fills the capacity of dst.
func scatter[T any](dst, values []T, places []uint32) []T {
	dst = dst[:len(places)]
	for row, v := range values {
		dst[places[row]] = v
	}
	return dst
}
