package columnreader

import (
	"encoding/binary"
	"errors"
)

var errTruncated = errors.New("a page ends within its values")

// hybrid decodes integers in Parquet's hybrid encoding: runs of one repeated value, and groups of eight
// packed values.
type hybrid struct {
	data  []byte
	width int // bits of a value, at most 32

	repeated int // values left in the current run
	value    int32
	packed   int // values left in the current groups
	groups   []byte
	bit      int // position in groups
}

func newHybrid(data []byte, width int) hybrid { return hybrid{data: data, width: width} }

// run begins the next run or series of groups.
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
	// The last groups may be cut off after the last value.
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

// unpack decodes packed values.
func (h *hybrid) unpack(dst []int32) {
	mask, bit, width, groups := uint64(1)<<h.width-1, h.bit, h.width, h.groups
	i := 0
	// A value has at most 32 bits and begins within a byte, so eight bytes always contain it.
	for ; i < len(dst) && bit>>3+8 <= len(groups); i++ {
		dst[i] = int32(binary.LittleEndian.Uint64(groups[bit>>3:]) >> (bit & 7) & mask)
		bit += width
	}
	if i < len(dst) {
		var end [16]byte // the last bytes, with room behind them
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

// same returns how many of the next n values are known to equal v without looking at each of them, and
// passes over them.
func (h *hybrid) same(v int32, n int) (int, error) {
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
