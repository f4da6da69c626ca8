package rowkey

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/internal/rows/uncleared"
)

// Hash appends the hashes of c's keys to dst.
func Hash(c Column, dst []uint64) []uint64 {
	n := c.Len()
	if n == 0 {
		return dst
	}
	if len(dst) == 0 && cap(dst) < n {
		dst = uncleared.WithCap[uint64](n)
	}
	dst = slices.Grow(dst, n)
	if c.AllEqual() {
		h := xxh3.Hash(c.At(0))
		for range n {
			dst = append(dst, h)
		}
		return dst
	}
	at := len(dst)
	dst = dst[:at+n]
	hashAll(c, dst[at:])
	return dst
}

// HashOf returns the hash of one key.
func HashOf(key []byte) uint64 { return xxh3.Hash(key) }

// Hash32 returns the part of a hash that determines the partition.
func Hash32(h uint64) uint32 { return uint32(h >> 32) }

// The xxh3-64 constants for unseeded inputs of 4 to 32 bytes: words of the default secret, and the
// avalanche multipliers.
const (
	secret0 = 0xbe4ba423396cfeb8
	secret1 = 0x1cad21f72c81017c
	secret2 = 0xdb979083e96dd4de
	secret3 = 0x1f67b3b7a4a44072

	flip4  = secret1 ^ secret2
	flipLo = secret3 ^ 0x78e5c0cc4ee679cb
	flipHi = 0x2172ffcc7dd05a82 ^ 0x8e2443f7744608b8

	mix4      = 0x9fb21c651e98df25
	mix16     = 0x165667919e3779f9
	mixLength = 0x9e3779b185ebca87
)

// hashAll sets dst to the hashes of c's keys. It inlines the short-input cases of xxh3, because for
// typical keys the library's dispatch costs more than the hash.
func hashAll(c Column, dst []uint64) {
	from := c.Offsets[0]
	for i, to := range c.Offsets[1 : len(dst)+1] {
		key := c.Bytes[from:to]
		from = to
		switch n := len(key); {
		case n > 8 && n <= 16:
			lo, hi := binary.LittleEndian.Uint64(key)^flipLo, binary.LittleEndian.Uint64(key[n-8:])^flipHi
			h := uint64(n) + bits.ReverseBytes64(lo) + hi + mulMix(lo, hi)
			h = (h ^ h>>37) * mix16
			dst[i] = h ^ h>>32
		case n > 16 && n <= 32:
			end := key[n-16:]
			h := uint64(n)*mixLength +
				mulMix(binary.LittleEndian.Uint64(key)^secret0, binary.LittleEndian.Uint64(key[8:])^secret1) +
				mulMix(binary.LittleEndian.Uint64(end)^secret2, binary.LittleEndian.Uint64(end[8:])^secret3)
			h = (h ^ h>>37) * mix16
			dst[i] = h ^ h>>32
		case n >= 4 && n <= 8:
			first, last := binary.LittleEndian.Uint32(key), binary.LittleEndian.Uint32(key[n-4:])
			h := (uint64(last) + uint64(first)<<32) ^ flip4
			h = (h ^ bits.RotateLeft64(h, 49) ^ bits.RotateLeft64(h, 24)) * mix4
			h = (h ^ (h>>35 + uint64(n))) * mix4
			dst[i] = h ^ h>>28
		default:
			dst[i] = xxh3.Hash(key)
		}
	}
}

// mulMix returns the XOR of the two halves of a 128-bit product.
func mulMix(a, b uint64) uint64 {
	hi, lo := bits.Mul64(a, b)
	return hi ^ lo
}
