package columnwriter

import "github.com/apache/arrow-go/v18/arrow"

// boolEncoder buffers one byte per value, and bit-packs the page when it is sealed.
type boolEncoder struct {
	fixed
	no, yes bool // whether false and true have occurred
}

func (v *boolEncoder) add(dst []byte, a arrow.Array, at, n int, valid []byte) []byte {
	in, offset := a.Data().Buffers()[1].Bytes(), a.Data().Offset()+at
	for i := offset; i < offset+n; i++ {
		if valid == nil || valid[i/8]>>(i%8)&1 == 1 {
			dst = append(dst, in[i/8]>>(i%8)&1)
		}
	}
	return dst
}

func (v *boolEncoder) seal(page []byte) []byte {
	plain := page[headroom:]
	packed := plain[:0] // in place: writes never overtake reads
	for len(plain) > 0 {
		var b byte
		n := min(8, len(plain))
		for i, x := range plain[:n] {
			b |= x << i
		}
		packed, plain = append(packed, b), plain[n:]
	}
	return page[:headroom+len(packed)]
}

func (v *boolEncoder) updateStats(plain []byte) {
	for _, x := range plain {
		v.yes, v.no = v.yes || x == 1, v.no || x == 0
	}
}

func (v *boolEncoder) stats() (minimum, maximum []byte, ok bool) {
	minimum, maximum = []byte{1}, []byte{0}
	if v.no {
		minimum[0] = 0
	}
	if v.yes {
		maximum[0] = 1
	}
	return minimum, maximum, v.no || v.yes
}

func (v *boolEncoder) reset()                 { v.no, v.yes = false, false }
func (v *boolEncoder) dictionary() dictionary { return nil }
