package rowstore

import (
	"math"
	"math/bits"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/sabot-stream/sabot/arrow/types"
)

// Hashes returns the hashes of the given rows of the bound batch, reusing the memory of dst. Equal
// rows have equal hashes. The hashes are stored, so this function must not change.
func (s *Rows) Hashes(rows []int32, dst []uint64) []uint64 {
	dst = slices.Grow(dst[:0], len(rows))[:len(rows)]
	clear(dst)
	for i := range s.in.fields {
		f := &s.in.fields[i]
		for k, row := range rows {
			v := uint64(nullHash)
			switch {
			case f.IsNull(int(row)):
			case f.Layout == types.Bytes:
				v = xxh3.Hash(f.Bytes(int(row)))
			case f.Layout == types.Decimal:
				v = mix(uint64(f.Decimals[row].HighBits()), f.Decimals[row].LowBits())
			default:
				w := &s.in.words[f.index]
				v = w.canonical(w.values[row])
			}
			dst[k] = mix(dst[k], v)
		}
	}
	return dst
}

const nullHash = 0x9ae16a3b2f90404f

// mix combines two words by a 128-bit multiplication, as wyhash does.
func mix(h, v uint64) uint64 {
	hi, lo := bits.Mul64(h^0xa0761d6478bd642f, v^0xe7037ed1a0b428db)
	return hi ^ lo
}

// floatBits returns the bits of a float, with one representation for all NaNs, which print alike.
func floatBits(v float64) uint64 {
	if v != v {
		return math.Float64bits(math.NaN())
	}
	return math.Float64bits(v)
}
