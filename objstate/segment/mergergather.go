package segment

import (
	"encoding/binary"
	"slices"

	"github.com/sabot-stream/sabot/internal/rows/uncleared"
)

// Gather replaces the rows of to with copies of the rows at some positions. All inputs must have the
// same columns as to, whose byte strings must be in Column.Bytes. It reuses the memory of to, or
// else allocates no more than it needs.
func (m *Merger) Gather(to *Rows, positions []Position) {
	to.Ops = gatherValues(m, to.Ops, positions, func(r *Rows) []Op { return r.Ops })
	keys := m.gatherBytes(keyList{to.KeyOffsets, to.KeyBytes}, positions, (*Rows).keyList)
	to.KeyOffsets, to.KeyBytes = keys.offsets, keys.bytes
	for k := range to.Cols {
		m.gatherColumn(&to.Cols[k], k, positions)
	}
	for i := 0; i < len(positions) && len(m.sums) > 0; i++ {
		if sum := positions[i].sum; sum > 0 {
			to.Ops[i], to.Cols[0].Ints[i] = m.sums[sum-1].op, m.sums[sum-1].count
		}
	}
}

// gatherColumn fills c from column k of the inputs.
func (m *Merger) gatherColumn(c *Column, k int, positions []Position) {
	c.Valid = m.gatherValidity(k, positions)
	switch {
	case c.Floats != nil:
		c.Floats = gatherValues(m, c.Floats, positions, func(r *Rows) []float64 { return r.Cols[k].Floats })
	case c.Bools != nil:
		c.Bools = gatherValues(m, c.Bools, positions, func(r *Rows) []bool { return r.Cols[k].Bools })
	case c.Offsets == nil:
		c.Ints = gatherValues(m, c.Ints, positions, func(r *Rows) []int64 { return r.Cols[k].Ints })
	case slices.ContainsFunc(m.blocks, func(r *Rows) bool { return r.Cols[k].Offsets == nil }):
		m.gatherStrings(c, k, positions)
	default:
		values := func(r *Rows) keyList { return keyList{r.Cols[k].Offsets, r.Cols[k].Bytes} }
		all := m.gatherBytes(keyList{c.Offsets, c.Bytes}, positions, values)
		c.Offsets, c.Bytes = all.offsets, all.bytes
	}
}

// gatherValidity returns nil if no value of column k is null.
func (m *Merger) gatherValidity(k int, positions []Position) (valid []bool) {
	if !slices.ContainsFunc(m.blocks, func(r *Rows) bool { return r.Cols[k].Valid != nil }) {
		return nil
	}
	for i, p := range positions {
		if !m.blocks[p.block].Cols[k].IsNull(int(p.Row)) {
			continue
		}
		if valid == nil {
			valid = slices.Repeat([]bool{true}, len(positions))
		}
		valid[i] = false
	}
	return valid
}

// usualInputs is the number of blocks up to which a gather lists its inputs on the stack.
const usualInputs = 16

// resized returns a slice of length n whose values are unspecified.
func resized[T uncleared.Value](s []T, n int) []T { return reserve(s[:0], n)[:n] }

func gatherValues[T uncleared.Value](m *Merger, to []T, positions []Position, values func(*Rows) []T) []T {
	from := make([][]T, 0, usualInputs)
	for _, rows := range m.blocks {
		from = append(from, values(rows))
	}
	to = resized(to, len(positions))
	for i, p := range positions {
		to[i] = from[p.block][p.Row]
	}
	return to
}

func (m *Merger) gatherBytes(to keyList, positions []Position, values func(*Rows) keyList) keyList {
	from := make([]keyList, 0, usualInputs)
	for _, rows := range m.blocks {
		from = append(from, values(rows))
	}
	offsets, size := resized(to.offsets, len(positions)+1), uint32(0)
	offsets[0] = 0
	for i, p := range positions {
		bounds := from[p.block].offsets[p.Row:]
		size += bounds[1] - bounds[0]
		offsets[i+1] = size
	}
	data := resized(to.bytes, int(size))
	for i := 0; i < len(positions) && size > 0; i++ {
		p, value := positions[i], data[offsets[i]:offsets[i+1]]
		source := from[p.block].bytes[from[p.block].offsets[p.Row]:]
		if n := len(value); n >= 8 && n <= 16 { // two overlapping stores are faster than a call
			binary.LittleEndian.PutUint64(value, binary.LittleEndian.Uint64(source))
			binary.LittleEndian.PutUint64(value[n-8:], binary.LittleEndian.Uint64(source[n-8:]))
		} else {
			copy(value, source)
		}
	}
	return keyList{offsets, data}
}

// gatherStrings is gatherBytes for inputs that may hold their values in Column.Strings.
func (m *Merger) gatherStrings(c *Column, k int, positions []Position) {
	c.Offsets = resized(c.Offsets, len(positions)+1)
	c.Offsets[0] = 0
	for i, p := range positions {
		c.Offsets[i+1] = c.Offsets[i] + uint32(len(m.blocks[p.block].Cols[k].String(int(p.Row))))
	}
	c.Bytes = resized(c.Bytes, int(c.Offsets[len(positions)]))
	for i := 0; i < len(positions) && len(c.Bytes) > 0; i++ {
		p := positions[i]
		copy(c.Bytes[c.Offsets[i]:], m.blocks[p.block].Cols[k].String(int(p.Row)))
	}
}
