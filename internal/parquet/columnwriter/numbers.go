package columnwriter

import (
	"math"
	"slices"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
)

// numbers are integers, floating-point numbers and times. From is their type in Arrow, and To the one in the file.
type numbers[From, To number] struct {
	fixed
	some        bool
	least, most To
}

func (v *numbers[From, To]) add(dst []byte, a arrow.Array, at, n int, valid []byte) []byte {
	offset := a.Data().Offset() + at
	in := valuesOf[From](a.Data().Buffers()[1].Bytes())[offset:][:n]
	size := int(unsafe.Sizeof(To(0)))
	before := len(dst)
	dst = slices.Grow(dst, n*size)[:before+n*size]
	out := valuesOf[To](dst[before:])
	if valid != nil {
		k := 0
		for i, x := range in {
			out[k] = To(x) // the next value replaces that of a null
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

func (v *numbers[From, To]) note(plain []byte) {
	all := valuesOf[To](plain)
	if !v.some {
		i := slices.IndexFunc(all, func(x To) bool { return x == x }) // NaN has no place in the order
		if i < 0 {
			return
		}
		v.least, v.most, v.some, all = all[i], all[i], true, all[i:]
	}
	least, most := v.least, v.most
	for _, x := range all {
		if x < least {
			least = x
		}
		if x > most {
			most = x
		}
	}
	v.least, v.most = least, most
}

func (v *numbers[From, To]) limits() (least, most []byte, ok bool) {
	if !v.some {
		return nil, nil, false
	}
	low, high := v.least, v.most
	if negative := To(math.Copysign(0, -1)); low == 0 { // -0 and 0 are equal: the limits include both
		low = negative
	}
	if high == 0 {
		high = 0
	}
	return slices.Clone(bytesOf([]To{low})), slices.Clone(bytesOf([]To{high})), true
}

func (v *numbers[From, To]) reset() { v.some = false }

func (v *numbers[From, To]) dictionary() dictionary {
	if unsafe.Sizeof(To(0)) == 4 {
		return newNumberIndex[uint32]()
	}
	return newNumberIndex[uint64]()
}
