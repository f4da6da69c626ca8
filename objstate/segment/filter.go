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
	// wideRowBytes is the stored size of a row from which a segment gets a double filter, with a false positive
	// rate of about 0.05%. A false positive costs a whole block, for each new key and in each level, whereas the
	// additional bits cost such a row a quarter of a percent.
	wideRowBytes = 512
)

// hasWideRows reports whether a segment has a double filter, given the offset of that filter.
func hasWideRows(filterOffset int64, rows int) bool { return filterOffset/wideRowBytes >= int64(rows) }

// newFilter returns an empty filter for n hashes.
func newFilter(n int) Filter {
	blocks := (n*filterBits + 8*filterBlock - 1) / (8 * filterBlock)
	return make(Filter, filterBlock*max(1, blocks))
}

// halved returns a filter of half the size, as if the same hashes had been added to it. That works because locate
// scales a hash to the number of blocks, which must be even.
func (f Filter) halved() Filter {
	half := make(Filter, len(f)/2)
	for i := range half {
		at := i + i/filterBlock*filterBlock
		half[i] = f[at] | f[at+filterBlock]
	}
	return half
}

// locate maps a hash32 to the offset of a block, and to a pattern: two bits in each of the block's four words.
func (f Filter) locate(hash uint32) (offset, pattern uint64) {
	h := uint64(hash) * 0x9e3779b97f4a7c15
	h ^= h >> 29
	h *= 0xbf58476d1ce4e5b9
	block, _ := bits.Mul64(h, uint64(len(f)/filterBlock))
	return block * filterBlock, h ^ h>>32
}

// mask returns the bits of a pattern in one word of its block.
func mask(pattern uint64, word int) uint64 {
	pattern >>= 12 * word
	return 1<<(pattern&63) | 1<<(pattern>>6&63)
}

// filterGroup is the number of hashes whose cache misses overlap.
const filterGroup = 64

// filterProbe is a located hash, with the first word of its block.
type filterProbe struct{ offset, pattern, first uint64 }

// probe locates up to filterGroup hashes. It reads their blocks in a loop of its own, which is short
// enough for the CPU to overlap many cache misses.
func (f Filter) probe(hashes []uint32, group *[filterGroup]filterProbe) []filterProbe {
	probes := group[:len(hashes)]
	for i, h := range hashes {
		probes[i].offset, probes[i].pattern = f.locate(h)
	}
	for i := range probes {
		probes[i].first = binary.LittleEndian.Uint64(f[probes[i].offset:])
	}
	return probes
}

func (f Filter) addAll(hashes []uint32) {
	var group [filterGroup]filterProbe
	for some := range slices.Chunk(hashes, filterGroup) {
		for _, p := range f.probe(some, &group) {
			b := (*[filterBlock]byte)(f[p.offset:])
			for word := range 4 {
				binary.LittleEndian.PutUint64(b[8*word:], binary.LittleEndian.Uint64(b[8*word:])|mask(p.pattern, word))
			}
		}
	}
}

// Has reports whether the segment may contain the hash.
func (f Filter) Has(hash uint32) bool { return f == nil || f.hasPattern(f.locate(hash)) }

func (f Filter) hasPattern(offset, pattern uint64) bool {
	b := (*[filterBlock]byte)(f[offset:])
	missing := mask(pattern, 0)&^binary.LittleEndian.Uint64(b[:]) | mask(pattern, 1)&^binary.LittleEndian.Uint64(b[8:]) |
		mask(pattern, 2)&^binary.LittleEndian.Uint64(b[16:]) | mask(pattern, 3)&^binary.LittleEndian.Uint64(b[24:])
	return missing == 0
}

// Select appends first+i to dst for each hashes[i] that the segment may contain.
func (f Filter) Select(hashes []uint32, first int, dst []int32) []int32 {
	if f == nil {
		for i := range hashes {
			dst = append(dst, int32(first+i))
		}
		return dst
	}
	var group [filterGroup]filterProbe
	for some := range slices.Chunk(hashes, filterGroup) {
		for i, p := range f.probe(some, &group) {
			if f.hasPattern(p.offset, p.pattern) {
				dst = append(dst, int32(first+i))
			}
		}
		first += len(some)
	}
	return dst
}
