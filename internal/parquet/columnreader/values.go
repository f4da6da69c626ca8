package columnreader

import (
	"encoding/binary"
	"errors"
	"math"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow/memory"
)

var (
	errIndex = errors.New("a page refers to a value that is not in its dictionary")
	errLong  = errors.New("the texts of a batch have more than 2 GiB")
)

// numbers decodes values of fixed width.
type numbers[T uint32 | uint64] struct {
	dict  []T
	plain []byte
	out   []T
	rows  int
}

func (v *numbers[T]) dictionary(data []byte, n int) error {
	if len(data) < n*int(unsafe.Sizeof(T(0))) {
		return errTruncated
	}
	v.dict = make([]T, n)
	copy(bytesOf(v.dict), data)
	return nil
}

func (v *numbers[T]) page(data []byte) { v.plain = data }

func (v *numbers[T]) begin(mem memory.Allocator, n int) {
	b := mem.Allocate(n * int(unsafe.Sizeof(T(0))))
	v.out, v.rows = unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(b))), n), 0
}

func (v *numbers[T]) look(indexes []int32) error {
	out, dict := v.out[v.rows:][:len(indexes)], v.dict
	for i, x := range indexes {
		if uint(uint32(x)) >= uint(len(dict)) {
			return errIndex
		}
		out[i] = dict[uint32(x)]
	}
	v.rows += len(indexes)
	return nil
}

func (v *numbers[T]) copy(n int) error {
	size := n * int(unsafe.Sizeof(T(0)))
	if size > len(v.plain) {
		return errTruncated
	}
	copy(bytesOf(v.out[v.rows:][:n]), v.plain[:size])
	v.plain = v.plain[size:]
	v.rows += n
	return nil
}

// A number is found as fast as its row.
func (v *numbers[T]) lookSome(indexes, _ []int32) error { return v.look(indexes) }
func (v *numbers[T]) copySome(n int, _ []int32) error   { return v.copy(n) }

func (v *numbers[T]) spread(valid []int32, values int) {
	spread(v.out[v.rows-values:][:len(valid)], valid, values)
	v.rows += len(valid) - values
}

// spread moves the first values of all to their rows, and sets those of the others to 0.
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

func (v *numbers[T]) skip(n int) error {
	size := n * int(unsafe.Sizeof(T(0)))
	if size > len(v.plain) {
		return errTruncated
	}
	v.plain = v.plain[size:]
	return nil
}

func (v *numbers[T]) end() []*memory.Buffer {
	b := memory.NewBufferBytes(bytesOf(v.out[:v.rows]))
	v.out = nil
	return []*memory.Buffer{b}
}

// bytesOf returns the memory of a slice.
func bytesOf[T any](v []T) []byte {
	var zero T
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(v))), len(v)*int(unsafe.Sizeof(zero)))
}

// padding is the number of bytes behind texts that may be read or written along with them. Short texts
// are copied as two whole words, which is much faster than a call of copy.
const padding = 16

// texts decodes values of variable width.
type texts struct {
	dict    []byte // the texts of the dictionary, and padding
	ends    []int32
	plain   []byte
	mem     memory.Allocator
	offsets []int32 // of the array; one more than rows
	rows    int
	out     []byte
	used    int
	before  int // bytes of the last array, since the next one is likely to have about as many
}

func (v *texts) dictionary(data []byte, n int) error {
	if n > len(data)/4 {
		return errTruncated
	}
	v.dict, v.ends = make([]byte, 0, len(data)+padding), make([]int32, 1, n+1)
	for range n {
		text, rest, err := cut(data)
		if err != nil {
			return err
		}
		v.dict, data = append(v.dict, text...), rest
		v.ends = append(v.ends, int32(len(v.dict)))
	}
	v.dict = v.dict[:len(v.dict)+padding]
	return nil
}

// cut returns the first plain text of a page, and the data behind it.
func cut(data []byte) (text, rest []byte, err error) {
	if len(data) < 4 {
		return nil, nil, errTruncated
	}
	n := int(binary.LittleEndian.Uint32(data))
	if n > len(data)-4 {
		return nil, nil, errTruncated
	}
	return data[4 : 4+n], data[4+n:], nil
}

func (v *texts) page(data []byte) { v.plain = data }

func (v *texts) begin(mem memory.Allocator, n int) {
	b := mem.Allocate(4 * (n + 1))
	v.mem, v.offsets, v.rows = mem, unsafe.Slice((*int32)(unsafe.Pointer(unsafe.SliceData(b))), n+1), 0
	v.offsets[0] = 0
	v.out, v.used = nil, 0
}

// room makes room for more bytes, and padding behind them.
func (v *texts) room(n int64) error {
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

func (v *texts) look(indexes []int32) error {
	offsets, ends := v.offsets[v.rows+1:][:len(indexes)], v.ends
	total := int64(v.used)
	for i, x := range indexes {
		if uint(uint32(x))+1 >= uint(len(ends)) {
			return errIndex
		}
		total += int64(ends[x+1] - ends[x])
		offsets[i] = int32(total)
	}
	if err := v.room(total - int64(v.used)); err != nil {
		return err
	}
	out, dict, at := v.out, v.dict, v.used
	for i, x := range indexes {
		from, end := int(ends[x]), int(offsets[i])
		if end-at <= padding {
			binary.LittleEndian.PutUint64(out[at:], binary.LittleEndian.Uint64(dict[from:]))
			binary.LittleEndian.PutUint64(out[at+8:], binary.LittleEndian.Uint64(dict[from+8:]))
		} else {
			copy(out[at:end], dict[from:])
		}
		at = end
	}
	v.used, v.rows = at, v.rows+len(indexes)
	return nil
}

func (v *texts) copy(n int) error {
	data, total := v.plain, int64(0)
	for range n {
		text, rest, err := cut(data)
		if err != nil {
			return err
		}
		total, data = total+int64(len(text)), rest
	}
	if err := v.room(total); err != nil {
		return err
	}
	for i := range n {
		text, rest, _ := cut(v.plain) // checked above
		v.used += copy(v.out[v.used:], text)
		v.plain = rest
		v.offsets[v.rows+1+i] = int32(v.used)
	}
	v.rows += n
	return nil
}

func (v *texts) lookSome(indexes, rows []int32) error {
	offsets, next := v.offsets[v.rows+1:][:len(indexes)], 0
	for _, row := range rows {
		x := indexes[row]
		if uint(uint32(x))+1 >= uint(len(v.ends)) {
			return errIndex
		}
		text := v.dict[v.ends[x]:v.ends[x+1]]
		if err := v.room(int64(len(text))); err != nil {
			return err
		}
		next = v.fill(offsets, next, int(row))
		v.used += copy(v.out[v.used:], text)
	}
	v.fill(offsets, next, len(offsets))
	v.rows += len(indexes)
	return nil
}

// fill ends the rows from one to another where the texts so far end.
func (v *texts) fill(offsets []int32, from, to int) int {
	for i := from; i < to; i++ {
		offsets[i] = int32(v.used)
	}
	return to
}

func (v *texts) copySome(n int, rows []int32) error {
	offsets := v.offsets[v.rows+1:][:n]
	for i := range offsets {
		text, rest, err := cut(v.plain)
		if err != nil {
			return err
		}
		if len(rows) > 0 && int(rows[0]) == i {
			if err := v.room(int64(len(text))); err != nil {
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

func (v *texts) spread(valid []int32, values int) {
	first := v.rows - values
	from := values // index of the value before which a row ends
	for i := len(valid) - 1; i >= 0; i-- {
		v.offsets[first+i+1] = v.offsets[first+from]
		from -= int(valid[i])
	}
	v.rows += len(valid) - values
}

func (v *texts) skip(n int) error {
	for range n {
		_, rest, err := cut(v.plain)
		if err != nil {
			return err
		}
		v.plain = rest
	}
	return nil
}

func (v *texts) end() []*memory.Buffer {
	b := []*memory.Buffer{memory.NewBufferBytes(bytesOf(v.offsets[:v.rows+1])), memory.NewBufferBytes(v.out[:v.used])}
	v.before = v.used
	v.offsets, v.out = nil, nil
	return b
}
