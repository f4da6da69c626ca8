package columnreader

import (
	"encoding/binary"
	"errors"
	"math"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

var (
	errIndex = errors.New("a page refers to a value that is not in its dictionary")
	errLong  = errors.New("the strings in a batch exceed 2 GiB")
)

// fixedDecoder decodes fixed-width values.
type fixedDecoder[T uint32 | uint64] struct {
	dict  []T
	plain []byte
	out   []T
	rows  int
}

func (v *fixedDecoder[T]) dictionary(data []byte, n int) error {
	if len(data) < n*int(unsafe.Sizeof(T(0))) {
		return errTruncated
	}
	v.dict = make([]T, n)
	copy(arrow.GetBytes(v.dict), data)
	return nil
}

func (v *fixedDecoder[T]) page(data []byte) { v.plain = data }

func (v *fixedDecoder[T]) begin(mem memory.Allocator, n int) {
	b := mem.Allocate(n * int(unsafe.Sizeof(T(0))))
	v.out, v.rows = arrow.GetData[T](b), 0
}

func (v *fixedDecoder[T]) gather(indices []int32) error {
	out, dict := v.out[v.rows:][:len(indices)], v.dict
	for i, x := range indices {
		if uint(uint32(x)) >= uint(len(dict)) {
			return errIndex
		}
		out[i] = dict[uint32(x)]
	}
	v.rows += len(indices)
	return nil
}

func (v *fixedDecoder[T]) copy(n int) error {
	size := n * int(unsafe.Sizeof(T(0)))
	if size > len(v.plain) {
		return errTruncated
	}
	copy(arrow.GetBytes(v.out[v.rows:][:n]), v.plain[:size])
	v.plain = v.plain[size:]
	v.rows += n
	return nil
}

// Skipping a fixed-width value is no cheaper than decoding it.
func (v *fixedDecoder[T]) gatherSelected(indices, _ []int32) error { return v.gather(indices) }
func (v *fixedDecoder[T]) copySelected(n int, _ []int32) error     { return v.copy(n) }

func (v *fixedDecoder[T]) spread(valid []int32, values int) {
	spread(v.out[v.rows-values:][:len(valid)], valid, values)
	v.rows += len(valid) - values
}

// spread moves densely packed values to their rows, back to front, and zeroes the null rows.
func spread[T int32 | uint32 | uint64](all []T, valid []int32, values int) {
	from := values - 1
	for i := len(valid) - 1; i >= 0; i-- {
		if valid[i] == 0 {
			all[i] = 0
			continue
		}
		all[i] = all[from]
		from--
	}
}

func (v *fixedDecoder[T]) skip(n int) error {
	size := n * int(unsafe.Sizeof(T(0)))
	if size > len(v.plain) {
		return errTruncated
	}
	v.plain = v.plain[size:]
	return nil
}

func (v *fixedDecoder[T]) end() []*memory.Buffer {
	b := memory.NewBufferBytes(arrow.GetBytes(v.out[:v.rows]))
	v.out = nil
	return []*memory.Buffer{b}
}

// padding is the slack at the end of string buffers. It allows copying a short string as two 64-bit
// words, which is much faster than calling memmove.
const padding = 16

// stringDecoder decodes byte arrays.
type stringDecoder struct {
	dict    []byte // concatenated dictionary values, plus padding
	ends    []int32
	plain   []byte
	mem     memory.Allocator
	offsets []int32 // rows+1 offsets into out
	rows    int
	out     []byte
	used    int
	before  int // size of the previous array, as an allocation hint
}

func (v *stringDecoder) dictionary(data []byte, n int) error {
	if n > len(data)/4 {
		return errTruncated
	}
	v.dict, v.ends = make([]byte, 0, len(data)+padding), make([]int32, 1, n+1)
	for range n {
		text, rest, err := nextString(data)
		if err != nil {
			return err
		}
		v.dict, data = append(v.dict, text...), rest
		v.ends = append(v.ends, int32(len(v.dict)))
	}
	v.dict = v.dict[:len(v.dict)+padding]
	return nil
}

// nextString splits a length-prefixed value off the start of data.
func nextString(data []byte) (text, rest []byte, err error) {
	if len(data) < 4 {
		return nil, nil, errTruncated
	}
	n := int(binary.LittleEndian.Uint32(data))
	if n > len(data)-4 {
		return nil, nil, errTruncated
	}
	return data[4 : 4+n], data[4+n:], nil
}

func (v *stringDecoder) page(data []byte) { v.plain = data }

func (v *stringDecoder) begin(mem memory.Allocator, n int) {
	b := mem.Allocate(4 * (n + 1))
	v.mem, v.offsets, v.rows = mem, arrow.GetData[int32](b), 0
	v.offsets[0] = 0
	v.out, v.used = nil, 0
}

// reserve ensures capacity for n more bytes plus padding.
func (v *stringDecoder) reserve(n int64) error {
	used := int64(v.used)
	if used+n > math.MaxInt32 {
		return errLong
	}
	if used+n+padding > int64(len(v.out)) {
		grown := v.mem.Allocate(int(max(used+n, 2*used, int64(v.before+v.before/8))) + padding)
		copy(grown, v.out[:used])
		v.out = grown
	}
	return nil
}

func (v *stringDecoder) gather(indices []int32) error {
	offsets, ends := v.offsets[v.rows+1:][:len(indices)], v.ends
	total := int64(v.used)
	for i, x := range indices {
		if uint(uint32(x))+1 >= uint(len(ends)) {
			return errIndex
		}
		total += int64(ends[x+1] - ends[x])
		offsets[i] = int32(total)
	}
	if err := v.reserve(total - int64(v.used)); err != nil {
		return err
	}
	out, dict, at := v.out, v.dict, v.used
	for i, x := range indices {
		from, end := int(ends[x]), int(offsets[i])
		if end-at <= padding {
			binary.LittleEndian.PutUint64(out[at:], binary.LittleEndian.Uint64(dict[from:]))
			binary.LittleEndian.PutUint64(out[at+8:], binary.LittleEndian.Uint64(dict[from+8:]))
		} else {
			copy(out[at:end], dict[from:])
		}
		at = end
	}
	v.used, v.rows = at, v.rows+len(indices)
	return nil
}

func (v *stringDecoder) copy(n int) error {
	data, total := v.plain, int64(0)
	for range n {
		text, rest, err := nextString(data)
		if err != nil {
			return err
		}
		total, data = total+int64(len(text)), rest
	}
	if err := v.reserve(total); err != nil {
		return err
	}
	for i := range n {
		text, rest, _ := nextString(v.plain) // checked above
		v.used += copy(v.out[v.used:], text)
		v.plain = rest
		v.offsets[v.rows+1+i] = int32(v.used)
	}
	v.rows += n
	return nil
}

func (v *stringDecoder) gatherSelected(indices, rows []int32) error {
	offsets, next := v.offsets[v.rows+1:][:len(indices)], 0
	for _, row := range rows {
		x := indices[row]
		if uint(uint32(x))+1 >= uint(len(v.ends)) {
			return errIndex
		}
		text := v.dict[v.ends[x]:v.ends[x+1]]
		if err := v.reserve(int64(len(text))); err != nil {
			return err
		}
		next = v.fill(offsets, next, int(row))
		v.used += copy(v.out[v.used:], text)
	}
	v.fill(offsets, next, len(offsets))
	v.rows += len(indices)
	return nil
}

// fill sets the end offsets of rows [from, to) to the current end of the data.
func (v *stringDecoder) fill(offsets []int32, from, to int) int {
	for i := from; i < to; i++ {
		offsets[i] = int32(v.used)
	}
	return to
}

func (v *stringDecoder) copySelected(n int, rows []int32) error {
	offsets := v.offsets[v.rows+1:][:n]
	for i := range offsets {
		text, rest, err := nextString(v.plain)
		if err != nil {
			return err
		}
		if len(rows) > 0 && int(rows[0]) == i {
			if err := v.reserve(int64(len(text))); err != nil {
				return err
			}
			v.used += copy(v.out[v.used:], text)
			rows = rows[1:]
		}
		v.plain, offsets[i] = rest, int32(v.used)
	}
	v.rows += n
	return nil
}

func (v *stringDecoder) spread(valid []int32, values int) {
	first := v.rows - values
	from := values // number of values up to and including row i
	for i := len(valid) - 1; i >= 0; i-- {
		v.offsets[first+i+1] = v.offsets[first+from]
		from -= int(valid[i])
	}
	v.rows += len(valid) - values
}

func (v *stringDecoder) skip(n int) error {
	for range n {
		_, rest, err := nextString(v.plain)
		if err != nil {
			return err
		}
		v.plain = rest
	}
	return nil
}

func (v *stringDecoder) end() []*memory.Buffer {
	b := []*memory.Buffer{memory.NewBufferBytes(arrow.GetBytes(v.offsets[:v.rows+1])),
		memory.NewBufferBytes(v.out[:v.used])}
	v.before = v.used
	v.offsets, v.out = nil, nil
	return b
}
