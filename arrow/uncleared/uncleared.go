// Package uncleared allocates memory whose content is undefined.
//
//	b := uncleared.Make(n) // all bytes must be written before they are read
//
// make clears memory first, which takes as long as filling it. That was up to a tenth of a job's processor time for large
// buffers that are filled at once, such as encoded rows. Memory that is never written costs nothing either, so a buffer
// may be larger than necessary.
package uncleared

import (
	"strings"
	"unsafe"
)

// smallBytes is the size up to which the runtime gets cleared memory at hardly any cost.
const smallBytes = 1 << 10

// Make returns n bytes with any content.
func Make(n int) []byte {
	if n <= smallBytes {
		return make([]byte, n)
	}
	// A strings.Builder is the only way in the standard library to such memory. Nothing else refers to it once the
	// builder is gone, so it may be written.
	var b strings.Builder
	b.Grow(n)
	b.WriteByte(0) // an empty builder would return no pointer
	return unsafe.Slice(unsafe.StringData(b.String()), n)
}

// Value is a type without pointers.
type Value interface {
	~bool | ~int8 | ~uint8 | ~int32 | ~uint32 | ~int64 | ~uint64 | ~float64
}

// WithCap returns an empty slice with room for n values.
func WithCap[T Value](n int) []T {
	var zero T
	b := Make(n * int(unsafe.Sizeof(zero)))
	return unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(b))), n)[:0]
}

// Buffer is a sequence of bytes that grows.
type Buffer struct{ data []byte }

// NewBuffer returns a Buffer that appends to data.
func NewBuffer(data []byte) *Buffer { return &Buffer{data} }

// Grow makes room for n more bytes.
func (b *Buffer) Grow(n int) {
	if n <= cap(b.data)-len(b.data) {
		return
	}
	size := len(b.data) + n
	if len(b.data) > 0 {
		size = max(size, cap(b.data)*3/2)
	}
	grown := Make(size)
	b.data = grown[:copy(grown, b.data)]
}

// Write implements io.Writer.
func (b *Buffer) Write(p []byte) (int, error) {
	b.Grow(len(p))
	b.data = append(b.data, p...)
	return len(p), nil
}

// Bytes returns all bytes.
func (b *Buffer) Bytes() []byte { return b.data }
