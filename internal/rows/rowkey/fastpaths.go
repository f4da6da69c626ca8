package rowkey

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
)

// The fast paths cover the most common keys: integers and strings without nulls. Each reports
// whether it applied, and produces the same bytes as appendRow.

const (
	intWidth       = 9 // null marker and value
	stringOverhead = 3 // null marker and terminator
)

// isPlain reports whether v has the given layout, and neither nulls nor a dictionary.
func isPlain(v *vector.Vector, l types.Layout) bool {
	return v.Layout == l && v.Nulls == nil && v.Indices == nil
}

func (e *Encoder) allPlain(l types.Layout) bool {
	for i := range e.cols {
		if !isPlain(&e.cols[i], l) {
			return false
		}
	}
	return true
}

// encodeInts encodes integer keys, one column at a time.
func (e *Encoder) encodeInts(n int, dst *Column) bool {
	if !e.allPlain(types.Int) {
		return false
	}
	size := intWidth * len(e.cols)
	dst.resize(n, size)
	for i := range e.cols {
		putInts(dst.Bytes, intWidth*i, size, e.cols[i].Ints[:n])
	}
	return true
}

// putInts writes one field into consecutive keys of the given size, at offset at within each key.
func putInts(b []byte, at, size int, values []int64) {
	for _, v := range values {
		f := b[at : at+intWidth]
		f[0] = value
		binary.BigEndian.PutUint64(f[1:], uint64(v)^sign)
		at += size
	}
}

// encodeUniform encodes integers and equal-length strings, one column at a time.
func (e *Encoder) encodeUniform(n int, dst *Column) bool {
	if n == 0 {
		return false
	}
	widths, size := make([]int, 0, 4), 0
	for i := range e.cols {
		w, ok := uniformWidth(&e.cols[i], n)
		if !ok {
			return false
		}
		widths, size = append(widths, w), size+w
	}
	// Replicate the first key. That writes all markers and terminators, and constant strings such as
	// a formatted date.
	dst.resize(n, size)
	b := dst.Bytes
	if len(e.appendRow(b[:0], 0)) != size {
		return false // a zero byte was escaped
	}
	for done := size; done < len(b); done *= 2 {
		copy(b[done:], b[:done])
	}
	at := 0
	for i := range e.cols {
		if v := &e.cols[i]; v.Layout == types.Int {
			putInts(b, at, size, v.Ints[:n])
		} else if !putStrings(b, at, size, v.Data[v.Offsets[0]:v.Offsets[n]], widths[i]-stringOverhead) {
			return false
		}
		at += widths[i]
	}
	return true
}

// uniformWidth returns the encoded width that the first n values have in common, ignoring escapes.
func uniformWidth(v *vector.Vector, n int) (width int, uniform bool) {
	if isPlain(v, types.Bytes) {
		width, uniform = widthOf(v.Offsets[:n+1])
		return width + stringOverhead, uniform
	}
	return intWidth, isPlain(v, types.Int)
}

// widthOf returns the length of the first value, and whether all values have that length.
func widthOf(offs []int32) (width int, uniform bool) {
	w, differ := offs[1]-offs[0], int32(0)
	for i, to := range offs[1:] {
		differ |= to - offs[i] - w
	}
	return int(w), differ == 0
}

// putStrings is like putInts for concatenated strings of width w. Every key must already contain
// the first string. It returns false if a string needs escaping.
func putStrings(b []byte, at, size int, all []byte, w int) bool {
	if bytes.Equal(all[w:], all[:len(all)-w]) {
		return true
	}
	if bytes.IndexByte(all, 0) >= 0 {
		return false
	}
	for from := 0; from < len(all); from += w {
		copy(b[at+1:], all[from:from+w])
		at += size
	}
	return true
}

// encodeStrings encodes strings that need no escaping. dst must be empty.
func (e *Encoder) encodeStrings(n int, dst *Column) bool {
	if !e.allPlain(types.Bytes) {
		return false
	}
	size := 0
	for k := range e.cols {
		v := &e.cols[k]
		all := v.Data[v.Offsets[0]:v.Offsets[n]]
		if bytes.IndexByte(all, 0) >= 0 {
			return false
		}
		size += len(all) + stringOverhead*n
	}
	b, offs, at := slices.Grow(dst.Bytes, size)[:size], dst.Offsets, 0
	for i := range n {
		for k := range e.cols {
			b[at] = value
			at += 1 + copyString(b[at+1:], &e.cols[k], i)
			b[at], b[at+1] = 0, 1
			at += 2
		}
		offs = append(offs, int32(at))
	}
	dst.Bytes, dst.Offsets = b, offs
	return true
}

// copyString copies row i to b and returns its length. A fixed-size copy is faster for short
// strings, so it may overwrite up to 16 bytes.
func copyString(b []byte, v *vector.Vector, i int) int {
	from, to := int(v.Offsets[i]), int(v.Offsets[i+1])
	if n := to - from; n <= 16 && from+16 <= len(v.Data) && len(b) >= 16 {
		*(*[16]byte)(b) = [16]byte(v.Data[from:])
		return n
	}
	return copy(b, v.Data[from:to])
}
