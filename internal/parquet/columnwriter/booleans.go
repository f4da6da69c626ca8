package columnwriter

import "github.com/apache/arrow-go/v18/arrow"

// booleans have a byte each until their page is full, and then a bit.
type booleans struct {
	fixed
	no, yes bool // these values occur
}

func (v *booleans) add(dst []byte, a arrow.Array, at, n int, valid []byte) []byte {
	in, offset := a.Data().Buffers()[1].Bytes(), a.Data().Offset()+at
	for i := offset; i < offset+n; i++ {
		if valid == nil || valid[i/8]>>(i%8)&1 == 1 {
			dst = append(dst, in[i/8]>>(i%8)&1)
		}
	}
	return dst
}

func (v *booleans) seal(page []byte) []byte {
	plain := page[headroom:]
	packed := plain[:0] // never ahead of the values that are left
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

func (v *booleans) note(plain []byte) {
	for _, x := range plain {
		v.yes, v.no = v.yes || x == 1, v.no || x == 0
	}
}

func (v *booleans) limits() (least, most []byte, ok bool) {
	least, most = []byte{1}, []byte{0}
	if v.no {
		least[0] = 0
	}
	if v.yes {
		most[0] = 1
	}
	return least, most, v.no || v.yes
}

func (v *booleans) reset()                 { v.no, v.yes = false, false }
func (v *booleans) dictionary() dictionary { return nil }
