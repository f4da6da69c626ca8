package columnwriter

import (
	"encoding/binary"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
)

// decimals have a fixed number of bytes, the highest one first.
type decimals struct {
	fixed
	size        int
	some        bool
	least, most decimal128.Num
}

func (v *decimals) add(dst []byte, a arrow.Array, at, n int, valid []byte) []byte {
	offset := a.Data().Offset() + at
	in := arrow.Decimal128Traits.CastFromBytes(a.Data().Buffers()[1].Bytes())
	for i := offset; i < offset+n; i++ {
		if valid == nil || valid[i/8]>>(i%8)&1 == 1 {
			dst = v.encode(dst, in[i])
		}
	}
	return dst
}

func (v *decimals) encode(dst []byte, x decimal128.Num) []byte {
	var whole [16]byte
	binary.BigEndian.PutUint64(whole[:], uint64(x.HighBits()))
	binary.BigEndian.PutUint64(whole[8:], x.LowBits())
	return append(dst, whole[16-v.size:]...)
}

func (v *decimals) note(plain []byte) {
	for ; len(plain) > 0; plain = plain[v.size:] {
		whole := [16]byte{}
		if plain[0] >= 0x80 { // negative
			for i := range whole {
				whole[i] = 0xff
			}
		}
		copy(whole[16-v.size:], plain[:v.size])
		x := decimal128.New(int64(binary.BigEndian.Uint64(whole[:])), binary.BigEndian.Uint64(whole[8:]))
		if !v.some || x.Less(v.least) {
			v.least = x
		}
		if !v.some || v.most.Less(x) {
			v.most = x
		}
		v.some = true
	}
}

func (v *decimals) limits() (least, most []byte, ok bool) {
	return v.encode(nil, v.least), v.encode(nil, v.most), v.some
}

func (v *decimals) reset()                 { v.some = false }
func (v *decimals) dictionary() dictionary { return nil }
