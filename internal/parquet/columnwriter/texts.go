package columnwriter

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sort"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
)

// texts are strings and binary values. A plain value has its length in the first four bytes.
type texts struct {
	some        bool
	least, most []byte
}

// offsetsOf returns the offsets of rows, with that of the end, and the bytes they refer to.
func offsetsOf(a arrow.Array, at, n int) (offsets []int32, data []byte) {
	d := a.Data()
	if b := d.Buffers()[2]; b != nil {
		data = b.Bytes()
	}
	return valuesOf[int32](d.Buffers()[1].Bytes())[d.Offset()+at:][:n+1], data
}

func (v *texts) fit(a arrow.Array, at, n, room int) int {
	if a.Len() == 0 || a.NullN() == a.Len() {
		return n
	}
	offsets, _ := offsetsOf(a, at, n)
	size := func(n int) int { return int(offsets[n]-offsets[0]) + lengthBytes*n }
	if size(n) <= room {
		return n
	}
	return sort.Search(n, func(i int) bool { return size(i+1) > room })
}

// shortBytes is the length up to which a text is copied as two words, which is much faster than a call of copy.
const shortBytes = 16

func (v *texts) add(dst []byte, a arrow.Array, at, n int, valid []byte) []byte {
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

func (v *texts) note(plain []byte) {
	least, most := v.least, v.most // of plain, until they are copied
	if !v.some && len(plain) > 0 {
		n := binary.LittleEndian.Uint32(plain)
		least = plain[lengthBytes:][:n]
		most, v.some = least, true
	}
	for len(plain) > 0 {
		n := int(binary.LittleEndian.Uint32(plain))
		text := plain[lengthBytes:][:n]
		if bytes.Compare(text, least) < 0 {
			least = text
		} else if bytes.Compare(text, most) > 0 {
			most = text
		}
		plain = plain[lengthBytes+n:]
	}
	v.least, v.most = keep(v.least, least), keep(v.most, most)
}

// keep copies now into the memory of old, and returns the copy. If both are the same text, it returns old.
func keep(old, now []byte) []byte {
	if len(old) == len(now) && unsafe.SliceData(old) == unsafe.SliceData(now) {
		return old
	}
	return append(old[:0], now...)
}

func (v *texts) limits() (least, most []byte, ok bool) {
	return append([]byte{}, v.least...), append([]byte{}, v.most...), v.some // nil would mean "no limit"
}

func (v *texts) seal(page []byte) []byte { return page }
func (v *texts) reset()                  { v.some, v.least, v.most = false, v.least[:0], v.most[:0] }
func (v *texts) dictionary() dictionary  { return newTextIndex() }
