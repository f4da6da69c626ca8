package columnwriter

import (
	"math"
	"slices"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
)

// numberEncoder writes integers, floats and temporal values. From is the Arrow type, To the Parquet
// type.
type numberEncoder[From, To arrow.NumericType] struct {
	fixed
	hasStats         bool
	minimum, maximum To
}

func (v *numberEncoder[From, To]) add(dst []byte, a arrow.Array, at, n int, valid []byte) []byte {
	offset := a.Data().Offset() + at
	in := arrow.GetData[From](a.Data().Buffers()[1].Bytes())[offset:][:n]
	size := int(unsafe.Sizeof(To(0)))
	before := len(dst)
	dst = slices.Grow(dst, n*size)[:before+n*size]
	out := arrow.GetData[To](dst[before:])
	if valid != nil {
		k := 0
		for i, x := range in {
			out[k] = To(x) // branch-free: the next value overwrites a null
			k += int(valid[(offset+i)/8] >> ((offset + i) % 8) & 1)
		}
		return dst[:before+k*size]
	}
	out = out[:len(in)]
	for i, x := range in {
		out[i] = To(x)
	}
	return dst
}

func (v *numberEncoder[From, To]) updateStats(plain []byte) {
	all := arrow.GetData[To](plain)
	if !v.hasStats {
		i := slices.IndexFunc(all, func(x To) bool { return x == x }) // statistics exclude NaN
		if i < 0 {
			return
		}
		v.minimum, v.maximum, v.hasStats, all = all[i], all[i], true, all[i:]
	}
	minimum, maximum := v.minimum, v.maximum
	for _, x := range all {
		if x < minimum {
			minimum = x
		}
		if x > maximum {
			maximum = x
		}
	}
	v.minimum, v.maximum = minimum, maximum
}

func (v *numberEncoder[From, To]) stats() (minimum, maximum []byte, ok bool) {
	if !v.hasStats {
		return nil, nil, false
	}
	lo, hi := v.minimum, v.maximum
	negative := To(math.Copysign(0, -1))
	if lo == 0 { // Parquet requires -0 as min and +0 as max
		lo = negative
	}
	if hi == 0 {
		hi = 0
	}
	return slices.Clone(arrow.GetBytes([]To{lo})), slices.Clone(arrow.GetBytes([]To{hi})), true
}

func (v *numberEncoder[From, To]) reset() { v.hasStats = false }

func (v *numberEncoder[From, To]) dictionary() dictionary {
	if unsafe.Sizeof(To(0)) == 4 {
		return newFixedDictionary[uint32]()
	}
	return newFixedDictionary[uint64]()
}
