package batch

import (
	"encoding/binary"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/rows/uncleared"
)

// Take gathers the rows idx of a column, which must have a canonical type or be a dictionary. The
// caller must release the result.
func Take(c arrow.Array, idx []int32) arrow.Array {
	return gather(c, idx, nil)
}

// TakeOrNull is like Take, but returns null for a negative index. c must not be a dictionary.
func TakeOrNull(c arrow.Array, rows []int32) arrow.Array {
	null := Nulls(c.DataType(), 1)
	defer null.Release()
	all, err := array.Concatenate([]arrow.Array{c, null}, memory.DefaultAllocator)
	if err != nil { // unreachable: the types are equal
		panic(err)
	}
	defer all.Release()
	idx := slices.Clone(rows)
	for i, r := range idx {
		if r < 0 {
			idx[i] = int32(c.Len())
		}
	}
	return Take(all, idx)
}

// SplitSelection splits a selection vector before row n, and rebases rest to n in place.
func SplitSelection(rows []int32, n int) (first, rest []int32) {
	k, _ := slices.BinarySearch(rows, int32(n))
	first, rest = rows[:k:k], rows[k:]
	for i := range rest {
		rest[i] -= int32(n)
	}
	return first, rest
}

// arena allocates the buffers of one batch and reuses them for later batches. A nil arena allocates
// from the heap.
type arena struct {
	free [][]byte
	used [][]byte
}

// bytes returns n uninitialized bytes.
func (m *arena) bytes(n int) []byte {
	if m == nil {
		return make([]byte, n)
	}
	// A much larger buffer would be wasted on a small column.
	for i, b := range m.free {
		if cap(b) >= n && cap(b) <= 4*n+1024 {
			m.free[i] = m.free[len(m.free)-1]
			m.free = m.free[:len(m.free)-1]
			m.used = append(m.used, b)
			return b[:n]
		}
	}
	b := uncleared.Make(n + n/4)[:n]
	m.used = append(m.used, b)
	return b
}

// reset frees all buffers for reuse, and keeps the 64 most recently used.
func (m *arena) reset() {
	m.free = append(m.free, m.used...)
	m.used = m.used[:0]
	if extra := len(m.free) - 64; extra > 0 {
		m.free = append(m.free[:0], m.free[extra:]...)
	}
}

// alloc returns n uninitialized values.
func alloc[T any](m *arena, n int) []T {
	var zero [1]T
	size := len(vector.AsBytes(zero[:]))
	return vector.FromBytes[T](m.bytes(n * size))
}

// gather returns the rows idx of a column, in buffers from m.
func gather(c arrow.Array, idx []int32, m *arena) arrow.Array {
	if types.IsNested(c.DataType()) {
		return gatherNested(c, idx, m)
	}
	d := c.Data()
	n := len(idx)
	var buffers []*memory.Buffer
	nulls := 0
	var valid *memory.Buffer
	if c.NullN() > 0 {
		valid, nulls = gatherValid(c, idx, m)
	}
	switch t := c.DataType().(type) {
	case *arrow.NullType:
		return array.NewNull(n)
	case *arrow.BooleanType:
		buffers = []*memory.Buffer{valid, gatherBits(c.(*array.Boolean), idx, m)}
	case *arrow.StringType, *arrow.BinaryType, arrow.ExtensionType:
		offs, bytes := gatherVar(d, idx, m)
		buffers = []*memory.Buffer{valid, offs, bytes}
	case *arrow.DictionaryType:
		width := t.IndexType.(arrow.FixedWidthDataType).Bytes()
		buffers = []*memory.Buffer{valid, gatherFixed(d, width, idx, m)}
		data := array.NewDataWithDictionary(t, n, buffers, nulls, 0, d.Dictionary().(*array.Data))
		defer data.Release()
		return array.MakeFromData(data)
	case arrow.FixedWidthDataType:
		buffers = []*memory.Buffer{valid, gatherFixed(d, t.Bytes(), idx, m)}
	default:
		panic("batch: column of type " + c.DataType().String() + " is not canonical")
	}
	data := array.NewData(c.DataType(), n, buffers, nil, nulls, 0)
	defer data.Release()
	return array.MakeFromData(data)
}

func gatherValid(c arrow.Array, idx []int32, m *arena) (*memory.Buffer, int) {
	b := m.bytes((len(idx) + 7) / 8)
	clear(b)
	nulls := 0
	for k, i := range idx {
		if c.IsValid(int(i)) {
			bitutil.SetBit(b, k)
		} else {
			nulls++
		}
	}
	return memory.NewBufferBytes(b), nulls
}

func gatherBits(c *array.Boolean, idx []int32, m *arena) *memory.Buffer {
	b := m.bytes((len(idx) + 7) / 8)
	clear(b)
	for k, i := range idx {
		if c.Value(int(i)) {
			bitutil.SetBit(b, k)
		}
	}
	return memory.NewBufferBytes(b)
}

func gatherFixed(d arrow.ArrayData, width int, idx []int32, m *arena) *memory.Buffer {
	switch width {
	case 1:
		return gatherWidth[uint8](d, idx, m)
	case 2:
		return gatherWidth[uint16](d, idx, m)
	case 4:
		return gatherWidth[uint32](d, idx, m)
	case 8:
		return gatherWidth[uint64](d, idx, m)
	}
	return gatherWidth[[2]uint64](d, idx, m)
}

func gatherWidth[T any](d arrow.ArrayData, idx []int32, m *arena) *memory.Buffer {
	in := vector.Values[T](d)
	out := alloc[T](m, len(idx))
	for k, i := range idx {
		out[k] = in[i]
	}
	return memory.NewBufferBytes(vector.AsBytes(out))
}

func gatherVar(d arrow.ArrayData, idx []int32, m *arena) (offsets, bytes *memory.Buffer) {
	in, src := vector.Strings(d)
	offs := alloc[int32](m, len(idx)+1)
	total := int32(0)
	offs[0] = 0
	for k, i := range idx {
		total += in[i+1] - in[i]
		offs[k+1] = total
	}
	dst := m.bytes(int(total))
	for k, i := range idx {
		copyShort(dst[offs[k]:offs[k+1]], src[in[i]:in[i+1]])
	}
	return memory.NewBufferBytes(vector.AsBytes(offs)), memory.NewBufferBytes(dst)
}

// copyShort copies src to dst, which must have the same length. Up to 16 bytes are copied as two
// words that may overlap, which is faster than a call of copy.
func copyShort(dst, src []byte) {
	n := len(src)
	dst = dst[:n]
	switch {
	case n > 16:
		copy(dst, src)
	case n >= 8:
		first, last := binary.LittleEndian.Uint64(src), binary.LittleEndian.Uint64(src[n-8:])
		binary.LittleEndian.PutUint64(dst, first)
		binary.LittleEndian.PutUint64(dst[n-8:], last)
	case n >= 4:
		first, last := binary.LittleEndian.Uint32(src), binary.LittleEndian.Uint32(src[n-4:])
		binary.LittleEndian.PutUint32(dst, first)
		binary.LittleEndian.PutUint32(dst[n-4:], last)
	default:
		for i := 0; i < n; i++ { // an index loop, because the compiler turns a range loop into a call
			c := src[i]
			dst[i] = c
		}
	}
}
