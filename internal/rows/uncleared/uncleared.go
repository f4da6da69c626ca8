// Package uncleared allocates memory without zeroing it. Callers must write every byte before they
// read it.
//
// Zeroing a large buffer costs about as much as filling it, which adds up to a tenth of a job's CPU
// time. Untouched pages also never become resident, so reserving extra capacity is cheap.
package uncleared

import (
	"strings"
	"unsafe"
)

// smallBytes is the size up to which zeroing is negligible.
const smallBytes = 1 << 10

// Make returns n uninitialized bytes.
func Make(n int) []byte {
	if n <= smallBytes {
		return make([]byte, n)
	}
	// strings.Builder is the standard library's only allocator that skips zeroing. The builder is
	// discarded, so nothing else refers to its buffer.
	var b strings.Builder
	b.Grow(n)
	b.WriteByte(0) // an empty builder would return no pointer
	return unsafe.Slice(unsafe.StringData(b.String()), n)
}

// Value is a type without pointers.
type Value interface {
	~bool | ~int8 | ~uint8 | ~int32 | ~uint32 | ~int64 | ~uint64 | ~float64
}

// WithCap returns an empty slice with uninitialized capacity for n values.
func WithCap[T Value](n int) []T {
	var zero T
	b := Make(n * int(unsafe.Sizeof(zero)))
	return unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(b))), n)[:0]
}

// Buffer is a growable byte buffer that does not zero its spare capacity.
type Buffer struct{ data []byte }

// NewBuffer returns a Buffer that appends to data.
func NewBuffer(data []byte) *Buffer { return &Buffer{data} }

// Grow reserves capacity for n more bytes.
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

// Bytes returns the content without copying it.
func (b *Buffer) Bytes() []byte { return b.data }
