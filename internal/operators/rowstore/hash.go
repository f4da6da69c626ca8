package rowstore

import (
	"math"
	"math/bits"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/apache/arrow-go/v18/arrow"
)

// Hashes returns hashes of the given rows of the bound columns, in the memory of dst. Rows that same
// and equal regard as equal have equal hashes. They are part of stored keys, so they must not change.
func (s *Rows) Hashes(rows []int32, dst []uint64) []uint64 {
	dst = slices.Grow(dst[:0], len(rows))[:len(rows)]
	for k := range dst {
		dst[k] = 0
	}
	for i, f := range s.Fields {
		x := &s.In[i]
		for k, row := range rows {
			v := uint64(nullHash)
			switch {
			case f.Type.ID() == arrow.NULL || x.null != nil && x.null.IsNull(int(row)):
			case x.IsText:
				v = xxh3.HashString(x.Text(int(row)))
			case x.floats != nil:
				v = floatBits(x.floats[row])
			case x.bools != nil:
				if v = 0; x.bools.Value(int(row)) {
					v = 1
				}
			case x.decs != nil:
				v = mix(uint64(x.decs[row].HighBits()), x.decs[row].LowBits())
			default:
				v = uint64(x.ints[row])
			}
			dst[k] = mix(dst[k], v)
		}
	}
	return dst
}

// nullHash is the hash of null.
const nullHash = 0x9ae16a3b2f90404f

// mix combines a hash with that of the next value.
func mix(h, v uint64) uint64 {
	hi, lo := bits.Mul64(h^0xa0761d6478bd642f, v^0xe7037ed1a0b428db)
	return hi ^ lo
}

// floatBits returns the bits of a float, which are the same for 0 and -0, and for all NaNs.
func floatBits(v float64) uint64 {
	switch {
	case v == 0:
		return 0
	case v != v:
		return math.Float64bits(math.NaN())
	}
	return math.Float64bits(v)
}

// Equal reports whether two rows of the bound columns are equal. Nulls are equal, and so are NaNs.
func (s *Rows) Equal(a, b int32) bool {
	for i, f := range s.Fields {
		x := &s.In[i]
		if f.Type.ID() == arrow.NULL {
			continue
		}
		if x.null != nil {
			null := x.null.IsNull(int(a))
			if null != x.null.IsNull(int(b)) {
				return false
			}
			if null {
				continue
			}
		}
		equal := true
		switch {
		case x.IsText:
			equal = x.Text(int(a)) == x.Text(int(b))
		case x.floats != nil:
			equal = floatBits(x.floats[a]) == floatBits(x.floats[b])
		case x.bools != nil:
			equal = x.bools.Value(int(a)) == x.bools.Value(int(b))
		case x.decs != nil:
			equal = x.decs[a] == x.decs[b]
		default:
			equal = x.ints[a] == x.ints[b]
		}
		if !equal {
			return false
		}
	}
	return true
}
