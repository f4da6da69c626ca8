package columnwriter

import (
	"encoding/binary"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
)

// decimalEncoder writes fixed-length, big-endian two's complement values.
type decimalEncoder struct {
	fixed
	size             int
	hasStats         bool
	minimum, maximum decimal128.Num
}

func (v *decimalEncoder) add(dst []byte, a arrow.Array, at, n int, valid []byte) []byte {
	offset := a.Data().Offset() + at
	in := arrow.Decimal128Traits.CastFromBytes(a.Data().Buffers()[1].Bytes())
	for i := offset; i < offset+n; i++ {
		if valid == nil || valid[i/8]>>(i%8)&1 == 1 {
			dst = v.encode(dst, in[i])
		}
	}
	return dst
}

func (v *decimalEncoder) encode(dst []byte, x decimal128.Num) []byte {
	var whole [16]byte
	binary.BigEndian.PutUint64(whole[:], uint64(x.HighBits()))
	binary.BigEndian.PutUint64(whole[8:], x.LowBits())
	return append(dst, whole[16-v.size:]...)
}

func (v *decimalEncoder) updateStats(plain []byte) {
	for ; len(plain) > 0; plain = plain[v.size:] {
		whole := [16]byte{}
		if plain[0] >= 0x80 { // sign-extend
			for i := range whole {
				whole[i] = 0xff
			}
		}
		copy(whole[16-v.size:], plain[:v.size])
		x := decimal128.New(int64(binary.BigEndian.Uint64(whole[:])), binary.BigEndian.Uint64(whole[8:]))
		if !v.hasStats || x.Less(v.minimum) {
			v.minimum = x
		}
		if !v.hasStats || v.maximum.Less(x) {
			v.maximum = x
		}
		v.hasStats = true
	}
}

func (v *decimalEncoder) stats() (minimum, maximum []byte, ok bool) {
	return v.encode(nil, v.minimum), v.encode(nil, v.maximum), v.hasStats
}

func (v *decimalEncoder) reset()                 { v.hasStats = false }
func (v *decimalEncoder) dictionary() dictionary { return nil }
