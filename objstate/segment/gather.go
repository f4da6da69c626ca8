package segment

import (
	"encoding/binary"
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// The functions in this file gather the Arrow buffers of a block. Their rows argument is a
// selection vector; nil selects all rows and avoids the copy.

// addBuffer appends a buffer to the current block, compressed if that saves at least 1/divisor.
type addBuffer func(raw []byte, divisor int)

// keysAndOps adds the buffers of the columns key and op, and returns their null counts.
func (w *Writer) keysAndOps(r *Rows, rows []uint32, keys keyList, add addBuffer) (nulls []int, err error) {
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
		if r.retracts(i) {
			w.retractions++
		}
	}
	add(s, divisor)
	return []int{0, 0}, nil
}

// column adds the buffers of a value column and returns the number of nulls.
func (w *Writer) column(c *Column, k types.Layout, rows []uint32, add addBuffer) (nulls int) {
	divisor := w.minSaving(false)
	if nulls = c.nulls(rows); nulls > 0 {
		add(w.bits(c.Valid, rows), divisor)
	} else {
		add(nil, divisor)
	}
	switch k {
	case types.Int:
		add(w.ints(c.Ints, rows), divisor)
	case types.Float:
		add(w.ints(arrow.GetData[int64](arrow.GetBytes(c.Floats)), rows), divisor)
	case types.Bool:
		add(w.bits(c.Bools, rows), divisor)
	case types.Bytes:
		if c.Strings != nil {
			w.values = Gather(w.values[:0], c.Strings, rows)
			w.strings(w.values, 0, add)
			break
		}
		w.bytes(c, rows, add)
	}
	return nulls
}

// minSaving returns d such that a buffer is compressed only if that saves 1/d of it.
func (w *Writer) minSaving(stringData bool) int {
	switch {
	case !w.o.ShortLived:
		return 4
	case stringData: // string data dominates compression time
		return 2
	}
	return 3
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

// bytes adds the offset and data buffers for Column.Bytes.
func (w *Writer) bytes(c *Column, rows []uint32, add addBuffer) {
	if rows == nil {
		add(arrow.GetBytes(c.Offsets), w.minSaving(false))
		add(c.Bytes, w.minSaving(true))
		return
	}
	s, total := binary.LittleEndian.AppendUint32(w.buffer(4 * (len(rows) + 1))[:0], 0), uint32(0)
	for _, i := range rows {
		total += c.Offsets[i+1] - c.Offsets[i]
		s = binary.LittleEndian.AppendUint32(s, total)
	}
	add(s, w.minSaving(false))
	s = w.buffer(int(total))[:0]
	for _, i := range rows {
		s = append(s, c.String(int(i))...)
	}
	add(s, w.minSaving(true))
}

// strings adds the offset and data buffers for some values, without the first skip bytes of each.
func (w *Writer) strings(values []string, skip int, add addBuffer) {
	s, total := binary.LittleEndian.AppendUint32(w.buffer(4 * (len(values) + 1))[:0], 0), 0
	for _, v := range values {
		total += max(0, len(v)-skip)
		s = binary.LittleEndian.AppendUint32(s, uint32(total))
	}
	add(s, w.minSaving(false))
	s = w.buffer(total)[:0]
	for _, v := range values {
		s = append(s, v[min(skip, len(v)):]...)
	}
	add(s, w.minSaving(true))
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
