package segment

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/apache/arrow-go/v18/arrow"
)

// The functions in this file gather the Arrow buffers of a block. Their rows argument is a
// selection vector; nil selects all rows and avoids the copy. The add callback receives each buffer
// and its minSaving.

// keysAndOps adds the buffers of the columns key and op, and returns their null counts.
func (w *Writer) keysAndOps(r *Rows, rows []uint32, keys keyList, add func(raw []byte, divisor int)) (nulls []int, err error) {
	n := len(keys.offsets) - 1
	from, to := keys.offsets[0], keys.offsets[n]
	if w.keyWidth > 0 && int(to-from) != w.keyWidth*n {
		return nil, fmt.Errorf("%d keys must have %d bytes each, but have %d in total", n, w.keyWidth, to-from)
	}
	divisor := w.minSaving(false)
	add(nil, divisor)
	if w.keyWidth == 0 {
		s := w.buffer(4 * (n + 1))
		for i, at := range keys.offsets {
			binary.LittleEndian.PutUint32(s[4*i:], at-from)
		}
		add(s, divisor)
	}
	add(keys.bytes[from:to], divisor)
	add(nil, divisor)
	s := w.buffer(n)
	for k := range s {
		i := k
		if rows != nil {
			i = int(rows[k])
		}
		s[k] = byte(r.Ops[i])
	}
	add(s, divisor)
	return []int{0, 0}, nil
}

// column adds the buffers of a value column and returns the number of nulls.
func (w *Writer) column(c *Column, k kind, rows []uint32, add func(raw []byte, divisor int)) (nulls int) {
	divisor := w.minSaving(false)
	if nulls = c.nulls(rows); nulls > 0 {
		add(w.bits(c.Valid, rows), divisor)
	} else {
		add(nil, divisor)
	}
	switch k {
	case kindInt:
		add(w.ints(c.Ints, rows), divisor)
	case kindFloat:
		add(w.floats(c.Floats, rows), divisor)
	case kindBool:
		add(w.bits(c.Bools, rows), divisor)
	case kindBytes:
		if c.Strings != nil {
			offsets, size := w.stringOffsets(c.Strings, rows)
			add(offsets, divisor)
			add(w.strings(c.Strings, rows, size), w.minSaving(true))
			break
		}
		offsets, size := w.offsets(c.Offsets, rows)
		add(offsets, divisor)
		add(w.bytes(c.Offsets, c.Bytes, rows, size), w.minSaving(true))
	}
	return nulls
}

// minSaving returns d such that a buffer is compressed only if that saves 1/d of it.
func (w *Writer) minSaving(text bool) int {
	switch {
	case !w.o.ShortLived:
		return 4
	case text: // string data dominates compression time
		return 2
	}
	return 3
}

func (c *Column) nulls(rows []uint32) (n int) {
	if rows == nil {
		for _, valid := range c.Valid {
			if !valid {
				n++
			}
		}
		return n
	}
	if c.Valid != nil {
		for _, i := range rows {
			if !c.Valid[i] {
				n++
			}
		}
	}
	return n
}

func (w *Writer) ints(from []int64, rows []uint32) []byte {
	if rows == nil {
		return arrow.Int64Traits.CastToBytes(from) // all supported machines are little-endian
	}
	s := w.buffer(8 * len(rows))
	for k, i := range rows {
		binary.LittleEndian.PutUint64(s[8*k:], uint64(from[i]))
	}
	return s
}

func (w *Writer) floats(from []float64, rows []uint32) []byte {
	if rows == nil {
		return arrow.Float64Traits.CastToBytes(from)
	}
	s := w.buffer(8 * len(rows))
	for k, i := range rows {
		binary.LittleEndian.PutUint64(s[8*k:], math.Float64bits(from[i]))
	}
	return s
}

// offsets returns the offsets of the rows' values in the result of bytes, and its size.
func (w *Writer) offsets(from []uint32, rows []uint32) (offsets []byte, size int) {
	if rows == nil {
		return arrow.Uint32Traits.CastToBytes(from), int(from[len(from)-1]) // offsets of Rows begin at 0
	}
	s := w.buffer(4 * (len(rows) + 1))
	total := uint32(0)
	binary.LittleEndian.PutUint32(s, 0)
	for k, i := range rows {
		total += from[i+1] - from[i]
		binary.LittleEndian.PutUint32(s[4*(k+1):], total)
	}
	return s, int(total)
}

// bytes returns the values of the rows, concatenated.
func (w *Writer) bytes(offsets []uint32, from []byte, rows []uint32, size int) []byte {
	if rows == nil {
		return from
	}
	s := w.buffer(size)[:0]
	for _, i := range rows {
		s = append(s, from[offsets[i]:offsets[i+1]]...)
	}
	return s
}

// stringOffsets is like offsets for Column.Strings.
func (w *Writer) stringOffsets(from []string, rows []uint32) (offsets []byte, size int) {
	s := w.buffer(4 * (len(rows) + 1))
	total := uint32(0)
	binary.LittleEndian.PutUint32(s, 0)
	for k, i := range rows {
		total += uint32(len(from[i]))
		binary.LittleEndian.PutUint32(s[4*(k+1):], total)
	}
	return s, int(total)
}

// strings is like bytes for Column.Strings.
func (w *Writer) strings(from []string, rows []uint32, size int) []byte {
	s := w.buffer(size)[:0]
	for _, i := range rows {
		s = append(s, from[i]...)
	}
	return s
}

func (w *Writer) bits(set []bool, rows []uint32) []byte {
	n := len(set)
	if rows != nil {
		n = len(rows)
	}
	s := w.buffer((n + 7) / 8)
	clear(s)
	for k := range n {
		i := k
		if rows != nil {
			i = int(rows[k])
		}
		if set[i] {
			s[k/8] |= 1 << (k % 8)
		}
	}
	return s
}
