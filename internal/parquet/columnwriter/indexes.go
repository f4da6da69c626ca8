package columnwriter

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// leastRun is the number of equal indexes from which a run is shorter than packed bits in most columns.
const leastRun = 32

// appendIndexes appends the bits of an index, and then the indexes in Parquet's hybrid encoding: runs of equal ones, and
// groups of eight that are packed. All indexes are below n.
func appendIndexes(b []byte, indexes []uint32, n int) []byte {
	width := bits.Len(uint(n - 1))
	b = append(b, byte(width))
	from := 0 // the first index that has not been written
	for i := 0; i+leastRun <= len(indexes); i += 8 {
		v := indexes[i]
		if v != indexes[i+1] || v != indexes[i+leastRun-1] {
			continue
		}
		end := i + 1
		for end < len(indexes) && indexes[end] == v {
			end++
		}
		if end-i < leastRun {
			continue
		}
		b = appendPacked(b, indexes[from:i], width)
		b = binary.AppendUvarint(b, uint64(end-i)<<1)
		for w := 0; w < width; w += 8 {
			b = append(b, byte(v>>w))
		}
		from, i = end, end-8
	}
	return appendPacked(b, indexes[from:], width)
}

// appendPacked appends indexes as groups of eight. The last group is filled up with zeros.
func appendPacked(b []byte, indexes []uint32, width int) []byte {
	if len(indexes) == 0 {
		return b
	}
	groups := (len(indexes) + 7) / 8
	b = binary.AppendUvarint(b, uint64(groups)<<1|1)
	at, size := len(b), groups*width
	b = slices.Grow(b, size+8)[:at+size+8] // the last store may write behind the end
	var rest uint64
	used := 0 // bits of rest
	for _, v := range indexes {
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
