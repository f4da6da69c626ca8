package columnreader

import (
	"encoding/binary"
	"errors"
)

var errTruncated = errors.New("a page is truncated")

// hybrid decodes Parquet's RLE/bit-packing hybrid encoding.
type hybrid struct {
	data  []byte
	width int // bits per value, at most 32

	repeated int // values left in the current RLE run
	value    int32
	packed   int // values left in the current bit-packed run
	groups   []byte
	bit      int // position in groups
}

func newHybrid(data []byte, width int) hybrid { return hybrid{data: data, width: width} }

// run parses the next run header. Its low bit distinguishes bit-packed from RLE runs.
func (h *hybrid) run() error {
	header, n := binary.Uvarint(h.data)
	if n <= 0 {
		return errTruncated
	}
	h.data = h.data[n:]
	count := header >> 1
	if count == 0 || count > 1<<31 {
		return errTruncated
	}
	if header&1 == 0 {
		size := (h.width + 7) / 8
		if size > len(h.data) {
			return errTruncated
		}
		var v uint32
		for i, b := range h.data[:size] {
			v |= uint32(b) << (8 * i)
		}
		h.data = h.data[size:]
		h.repeated, h.value = int(count), int32(v)
		return nil
	}
	// Some writers omit the padding after the last value.
	size := min(int(count)*h.width, len(h.data))
	h.groups, h.data, h.bit = h.data[:size], h.data[size:], 0
	h.packed = int(count) * 8
	if h.width > 0 {
		h.packed = min(h.packed, size*8/h.width)
	}
	if h.packed == 0 {
		return errTruncated
	}
	return nil
}

// read decodes the next len(dst) values.
func (h *hybrid) read(dst []int32) error {
	for len(dst) > 0 {
		switch {
		case h.repeated > 0:
			n := min(h.repeated, len(dst))
			for i := range dst[:n] {
				dst[i] = h.value
			}
			h.repeated -= n
			dst = dst[n:]
		case h.packed > 0:
			n := min(h.packed, len(dst))
			h.unpack(dst[:n])
			h.packed -= n
			dst = dst[n:]
		default:
			if err := h.run(); err != nil {
				return err
			}
		}
	}
	return nil
}

// unpack decodes bit-packed values.
func (h *hybrid) unpack(dst []int32) {
	mask, bit, width, groups := uint64(1)<<h.width-1, h.bit, h.width, h.groups
	i := 0
	// A value has at most 32 bits, so one unaligned 64-bit load always covers it.
	for ; i < len(dst) && bit>>3+8 <= len(groups); i++ {
		dst[i] = int32(binary.LittleEndian.Uint64(groups[bit>>3:]) >> (bit & 7) & mask)
		bit += width
	}
	if i < len(dst) {
		var end [16]byte // zero-padded copy of the tail
		from := min(bit>>3, len(groups))
		copy(end[:], groups[from:])
		for ; i < len(dst); i++ {
			at := bit - from*8
			dst[i] = int32(binary.LittleEndian.Uint64(end[at>>3:]) >> (at & 7) & mask)
			bit += width
		}
	}
	h.bit = bit
}

// skipRun skips up to n values if they are in an RLE run of v, and returns their number.
func (h *hybrid) skipRun(v int32, n int) (int, error) {
	if h.repeated == 0 && h.packed == 0 && n > 0 {
		if err := h.run(); err != nil {
			return 0, err
		}
	}
	if h.repeated == 0 || h.value != v {
		return 0, nil
	}
	n = min(n, h.repeated)
	h.repeated -= n
	return n, nil
}
