package segment

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// Filter is a split-block bloom filter over the hash32 values of a segment, in its stored form. A
// probe reads one cache line. At ten bits per hash, the false positive rate is about 1%. A nil
// Filter matches everything.
type Filter []byte

const (
	filterBlock = 32 // in bytes
	filterBits  = 10 // per hash
)

// newFilter returns an empty filter for n hashes.
func newFilter(n int) Filter {
	blocks := (n*filterBits + 8*filterBlock - 1) / (8 * filterBlock)
	return make(Filter, filterBlock*max(1, blocks))
}

// locate maps a hash32 to a block, and to two bits in each of the block's four words.
func (f Filter) locate(hash uint32) (block uint64, m [4]uint64) {
	h := uint64(hash) * 0x9e3779b97f4a7c15
	h ^= h >> 29
	h *= 0xbf58476d1ce4e5b9
	block, _ = bits.Mul64(h, uint64(len(f)/filterBlock))
	h ^= h >> 32
	for i := range m {
		m[i] = 1<<(h&63) | 1<<(h>>6&63)
		h >>= 12
	}
	return block, m
}

func (f Filter) add(hash uint32) {
	block, m := f.locate(hash)
	b := f[block*filterBlock : (block+1)*filterBlock]
	for i, v := range m {
		binary.LittleEndian.PutUint64(b[8*i:], binary.LittleEndian.Uint64(b[8*i:])|v)
	}
}

// Has reports whether the segment may contain the hash.
func (f Filter) Has(hash uint32) bool { return f == nil || f.missing(hash) == 0 }

// missing returns a nonzero value if any of the hash's bits is unset.
func (f Filter) missing(hash uint32) uint64 {
	block, m := f.locate(hash)
	b := f[block*filterBlock : (block+1)*filterBlock]
	return m[0]&^binary.LittleEndian.Uint64(b) | m[1]&^binary.LittleEndian.Uint64(b[8:]) |
		m[2]&^binary.LittleEndian.Uint64(b[16:]) | m[3]&^binary.LittleEndian.Uint64(b[24:])
}

// Select appends first+i to dst for each hashes[i] that the segment may contain. The loop does not
// branch on the filter's content, so that its cache misses overlap.
func (f Filter) Select(hashes []uint32, first int, dst []int32) []int32 {
	n := len(dst)
	dst = slices.Grow(dst, len(hashes))[:n+len(hashes)]
	for i, h := range hashes {
		dst[n] = int32(first + i)
		v := uint64(0)
		if f != nil {
			v = f.missing(h)
		}
		n += int(1 - (v|-v)>>63) // advances only if v is 0
	}
	return dst[:n]
}
