package columnwriter

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// minRun is the run length from which RLE is usually smaller than bit-packing.
const minRun = 32

// appendIndices appends the bit width and then the indices, all below n, in the RLE/bit-packing
// hybrid encoding.
func appendIndices(b []byte, indices []uint32, n int) []byte {
	width := bits.Len(uint(n - 1))
	return appendHybrid(append(b, byte(width)), indices, width)
}

// appendHybrid encodes values of a bit width. An RLE run can start only after a whole group of
// eight packed values.
func appendHybrid(b []byte, indices []uint32, width int) []byte {
	from := 0 // the first index that has not been written
	for i := 0; i+minRun <= len(indices); i += 8 {
		v := indices[i]
		if v != indices[i+1] || v != indices[i+minRun-1] {
			continue
		}
		end := i + 1
		for end < len(indices) && indices[end] == v {
			end++
		}
		if end-i < minRun {
			continue
		}
		b = appendPacked(b, indices[from:i], width)
		b = binary.AppendUvarint(b, uint64(end-i)<<1)
		for w := 0; w < width; w += 8 {
			b = append(b, byte(v>>w))
		}
		from, i = end, end-8
	}
	return appendPacked(b, indices[from:], width)
}

// appendPacked appends a bit-packed run, zero-padded to a multiple of eight values.
func appendPacked(b []byte, indices []uint32, width int) []byte {
	if len(indices) == 0 {
		return b
	}
	groups := (len(indices) + 7) / 8
	b = binary.AppendUvarint(b, uint64(groups)<<1|1)
	at, size := len(b), groups*width
	b = slices.Grow(b, size+8)[:at+size+8] // slack for the last store
	var rest uint64
	used := 0 // bits of rest
	for _, v := range indices {
		rest |= uint64(v) << used
		if used += width; used >= 32 {
			binary.LittleEndian.PutUint32(b[at:], uint32(rest))
			at, used, rest = at+4, used-32, rest>>32
		}
	}
	binary.LittleEndian.PutUint32(b[at:], uint32(rest))
	clear(b[min(at+4, len(b)):])
	return b[:len(b)-8]
}
