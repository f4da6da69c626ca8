package segment

import (
	"encoding/binary"
	"math/bits"
)

// lz4HashBits is log2 of the size of the match table.
const lz4HashBits = 10

// End-of-block restrictions and minimum match length of the LZ4 block format.
const (
	lz4LastLiterals = 5
	lz4LastMatch    = 12
	lz4MinMatch     = 4
)

// appendLZ4Block compresses src, which has at most lz4Block bytes, with greedy matching. The output
// may be longer than src.
//
// General-purpose encoders clear a match table for a 64 KiB window before each block. For blocks
// this small, that costs more than the compression.
func appendLZ4Block(dst, src []byte) []byte {
	var seen [1 << lz4HashBits]uint16 // last position of each hash; candidates are verified below
	literals := 0                     // start of the pending literals
	for i := 1; i <= len(src)-lz4LastMatch; {
		next := binary.LittleEndian.Uint64(src[i:])
		h := next << 16 * 0x9e3779b97f4a7c15 >> (64 - lz4HashBits) // hash six bytes: shorter matches save little
		from := int(seen[h])
		seen[h] = uint16(i)
		if binary.LittleEndian.Uint32(src[from:]) != uint32(next) {
			i += 1 + (i-literals)>>5 // accelerate through incompressible data
			continue
		}
		for i > literals && from > 0 && src[i-1] == src[from-1] {
			i, from = i-1, from-1
		}
		n := lz4MinMatch + commonPrefix(src[from+lz4MinMatch:], src[i+lz4MinMatch:len(src)-lz4LastLiterals])
		dst = appendLZ4Sequence(dst, src[literals:i], n-lz4MinMatch)
		dst = binary.LittleEndian.AppendUint16(dst, uint16(i-from))
		dst = appendLZ4Length(dst, n-lz4MinMatch)
		i += n
		literals = i
	}
	return appendLZ4Sequence(dst, src[literals:], 0)
}

// appendLZ4Sequence appends the token and literals of a sequence whose match has lz4MinMatch+more
// bytes.
func appendLZ4Sequence(dst, literals []byte, more int) []byte {
	dst = append(dst, byte(min(len(literals), 15)<<4|min(more, 15)))
	return append(appendLZ4Length(dst, len(literals)), literals...)
}

// appendLZ4Length appends the part of a length that does not fit into the token.
func appendLZ4Length(dst []byte, n int) []byte {
	if n < 15 {
		return dst
	}
	for n -= 15; n >= 255; n -= 255 {
		dst = append(dst, 255)
	}
	return append(dst, byte(n))
}

// commonPrefix returns the length of the common prefix of a and b. a must be at least as long as b.
func commonPrefix(a, b []byte) (n int) {
	for ; n+8 <= len(b); n += 8 {
		if x := binary.LittleEndian.Uint64(a[n:]) ^ binary.LittleEndian.Uint64(b[n:]); x != 0 {
			return n + bits.TrailingZeros64(x)/8
		}
	}
	for n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}
