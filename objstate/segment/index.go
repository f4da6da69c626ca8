package segment

import (
	"encoding/binary"
	"iter"
)

// BlockInfo is a block's entry in the index.
type BlockInfo struct {
	Offset      int64 // from the start of the segment
	Rows        int
	First, Last []byte // inclusive bounds of the keys; see the package documentation
	meta, body  uint32 // lengths in bytes
	crc         uint32
}

// Length returns the size of the block in bytes.
func (b BlockInfo) Length() int64 { return int64(b.meta) + int64(b.body) }

func (b BlockInfo) end() int64 { return b.Offset + b.Length() }

func (b BlockInfo) append(dst []byte) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, uint64(b.Offset))
	for _, v := range []uint32{b.meta, b.body, uint32(b.Rows), b.crc} {
		dst = binary.LittleEndian.AppendUint32(dst, v)
	}
	for _, k := range [][]byte{b.First, b.Last} {
		dst = binary.LittleEndian.AppendUint32(dst, uint32(len(k)))
		dst = append(dst, k...)
	}
	return dst
}

// entryHeader is the size in bytes of the fields that precede the bounds of an entry.
const entryHeader = 24

// Index lists consecutive blocks of a segment in key order. The indexes of a paged table stay in memory and grow
// with it, so the entries keep their stored form, which is small and has no pointers for the garbage collector.
type Index struct {
	stored []byte
	starts []uint32 // of the entries in stored
}

// Len returns the number of blocks.
func (x Index) Len() int { return len(x.starts) }

// Slice returns the blocks [from,to).
func (x Index) Slice(from, to int) Index { return Index{x.stored, x.starts[from:to]} }

// At returns block i. The caller must not modify its bounds.
func (x Index) At(i int) BlockInfo {
	b := (*[entryHeader]byte)(x.stored[x.starts[i]:])
	return BlockInfo{
		Offset: int64(binary.LittleEndian.Uint64(b[:])),
		meta:   binary.LittleEndian.Uint32(b[8:]),
		body:   binary.LittleEndian.Uint32(b[12:]),
		Rows:   int(binary.LittleEndian.Uint32(b[16:])),
		crc:    binary.LittleEndian.Uint32(b[20:]),
		First:  x.First(i),
		Last:   x.Last(i),
	}
}

// First is a faster At(i).First.
func (x Index) First(i int) []byte { return x.bound(x.starts[i] + entryHeader) }

// Last is a faster At(i).Last.
func (x Index) Last(i int) []byte {
	first := x.starts[i] + entryHeader
	return x.bound(first + 4 + binary.LittleEndian.Uint32(x.stored[first:]))
}

// bound returns the key that follows the length at an offset.
func (x Index) bound(at uint32) []byte {
	return x.stored[at+4 : at+4+binary.LittleEndian.Uint32(x.stored[at:])]
}

// All yields the blocks with their numbers.
func (x Index) All() iter.Seq2[int, BlockInfo] {
	return func(yield func(int, BlockInfo) bool) {
		for i := range x.Len() {
			if !yield(i, x.At(i)) {
				return
			}
		}
	}
}
