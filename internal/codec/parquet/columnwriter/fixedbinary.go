package columnwriter

import (
	"bytes"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
)

// fixedBinaryEncoder writes binary values of one size, such as UUIDs.
type fixedBinaryEncoder struct {
	size             int
	minimum, maximum []byte // empty until there is a value
}

func (v *fixedBinaryEncoder) fit(_ arrow.Array, _, n, free int) int {
	return min(n, max(free, 0)/v.size)
}

func (v *fixedBinaryEncoder) add(dst []byte, a arrow.Array, at, n int, valid []byte) []byte {
	offset := a.Data().Offset() + at
	for i := offset; i < offset+n; i++ {
		if valid == nil || valid[i/8]>>(i%8)&1 == 1 {
			dst = append(dst, a.Data().Buffers()[1].Bytes()[i*v.size:][:v.size]...)
		}
	}
	return dst
}

func (v *fixedBinaryEncoder) updateStats(plain []byte) {
	for value := range slices.Chunk(plain, v.size) {
		if len(v.minimum) == 0 || bytes.Compare(value, v.minimum) < 0 {
			v.minimum = append(v.minimum[:0], value...)
		}
		if bytes.Compare(value, v.maximum) > 0 {
			v.maximum = append(v.maximum[:0], value...)
		}
	}
}

func (v *fixedBinaryEncoder) stats() (minimum, maximum []byte, ok bool) {
	return slices.Clone(v.minimum), slices.Clone(v.maximum), len(v.minimum) > 0
}

func (v *fixedBinaryEncoder) seal(page []byte) []byte { return page }
func (v *fixedBinaryEncoder) reset()                  { v.minimum, v.maximum = v.minimum[:0], v.maximum[:0] }
func (v *fixedBinaryEncoder) dictionary() dictionary  { return nil }
