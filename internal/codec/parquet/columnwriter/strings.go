package columnwriter

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sort"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
)

// stringEncoder writes strings and binary values.
type stringEncoder struct {
	hasStats         bool
	minimum, maximum []byte
}

// offsetsOf returns the n+1 offsets starting at row at, and the data buffer.
func offsetsOf(a arrow.Array, at, n int) (offsets []int32, data []byte) {
	d := a.Data()
	if b := d.Buffers()[2]; b != nil {
		data = b.Bytes()
	}
	return arrow.GetData[int32](d.Buffers()[1].Bytes())[d.Offset()+at:][:n+1], data
}

func (v *stringEncoder) fit(a arrow.Array, at, n, free int) int {
	if a.Len() == 0 || a.NullN() == a.Len() {
		return n
	}
	offsets, _ := offsetsOf(a, at, n)
	size := func(n int) int { return int(offsets[n]-offsets[0]) + lengthBytes*n }
	if size(n) <= free {
		return n
	}
	return sort.Search(n, func(i int) bool { return size(i+1) > free })
}

// shortBytes is the length up to which a string is copied as two words instead of by memmove.
const shortBytes = 16

func (v *stringEncoder) add(dst []byte, a arrow.Array, at, n int, valid []byte) []byte {
	offsets, data := offsetsOf(a, at, n)
	end := len(dst)
	size := int(offsets[n]-offsets[0]) + lengthBytes*n + shortBytes
	dst = slices.Grow(dst, size)[:end+size]
	first := a.Data().Offset() + at
	from := int(offsets[0])
	for i, next := range offsets[1:] {
		to := int(next)
		if valid != nil && valid[(first+i)/8]>>((first+i)%8)&1 == 0 {
			from = to
			continue
		}
		binary.LittleEndian.PutUint32(dst[end:], uint32(to-from))
		end += lengthBytes
		if to-from <= shortBytes && from+shortBytes <= len(data) {
			binary.LittleEndian.PutUint64(dst[end:], binary.LittleEndian.Uint64(data[from:]))
			binary.LittleEndian.PutUint64(dst[end+8:], binary.LittleEndian.Uint64(data[from+8:]))
		} else {
			copy(dst[end:], data[from:to])
		}
		end += to - from
		from = to
	}
	return dst[:end]
}

func (v *stringEncoder) updateStats(plain []byte) {
	minimum, maximum := v.minimum, v.maximum // may alias plain until copied below
	if !v.hasStats && len(plain) > 0 {
		n := binary.LittleEndian.Uint32(plain)
		minimum = plain[lengthBytes:][:n]
		maximum, v.hasStats = minimum, true
	}
	for len(plain) > 0 {
		n := int(binary.LittleEndian.Uint32(plain))
		text := plain[lengthBytes:][:n]
		if bytes.Compare(text, minimum) < 0 {
			minimum = text
		} else if bytes.Compare(text, maximum) > 0 {
			maximum = text
		}
		plain = plain[lengthBytes+n:]
	}
	v.minimum, v.maximum = keep(v.minimum, minimum), keep(v.maximum, maximum)
}

// keep copies now into old's memory, unless they are the same slice.
func keep(old, now []byte) []byte {
	if len(old) == len(now) && unsafe.SliceData(old) == unsafe.SliceData(now) {
		return old
	}
	return append(old[:0], now...)
}

func (v *stringEncoder) stats() (minimum, maximum []byte, ok bool) {
	return append([]byte{}, v.minimum...), append([]byte{}, v.maximum...), v.hasStats // nil would mean no statistics
}

func (v *stringEncoder) seal(page []byte) []byte { return page }
func (v *stringEncoder) reset() {
	v.hasStats, v.minimum, v.maximum = false, v.minimum[:0], v.maximum[:0]
}
func (v *stringEncoder) dictionary() dictionary { return newStringDictionary() }
