package segment

import (
	"encoding/binary"
	"math"

	"github.com/apache/arrow-go/v18/arrow/bitutil"

	"github.com/sabot-stream/sabot/arrow/types"
)

// Packing is a row-wise in-memory layout that stores several columns in one string. It does not
// affect segments, which are always columnar.
//
// A packed row consists of a validity bitmap (least significant bit first), 8 little-endian bytes
// per fixed-width column, and the bytes of the variable-length column, if any. The empty string
// represents a row of nulls.
//
// Packed rows are never changed in place, so snapshots and pending retractions can refer to them
// without a copy. Leaving rows in their input batches would save one more copy, but such rows
// cannot be evicted, and rows from segments would need a second form.
type Packing struct {
	layouts []types.Layout
	valid   int // size of the validity bitmap
	fixed   int // size of the bitmap and the fixed-width values
}

// NewPacking returns the layout for the given columns. It panics if any but the last has variable
// length.
func NewPacking(columns Schema) *Packing {
	p := &Packing{valid: (len(columns) + 7) / 8}
	p.fixed = p.valid
	for i, f := range columns {
		k := types.LayoutOf(f.Type)
		if k != types.Bytes {
			p.fixed += 8
		} else if i < len(columns)-1 {
			panic("segment: only the last packed column may have variable length")
		}
		p.layouts = append(p.layouts, k)
	}
	return p
}

// Fixed returns the offset of the variable-length value, which is also the minimum size of a row.
func (p *Packing) Fixed() int { return p.fixed }

// Offset returns the offset of a fixed-width column.
func (p *Packing) Offset(column int) int { return p.valid + 8*column }

// AllValid marks every column of a row as non-null.
func (p *Packing) AllValid(row []byte) {
	for i := range p.valid {
		row[i] = 0xff
	}
}

// PackedNull reports whether a value of a packed row is null.
func PackedNull(row string, column int) bool { return row == "" || row[column/8]>>(column%8)&1 == 0 }

// PackedValue returns the 8 bytes at an offset of a packed row.
func PackedValue(row string, offset int) uint64 {
	b := row[offset : offset+8]
	return uint64(b[0]) | uint64(b[1])<<8 | uint64(b[2])<<16 | uint64(b[3])<<24 |
		uint64(b[4])<<32 | uint64(b[5])<<40 | uint64(b[6])<<48 | uint64(b[7])<<56
}

// Size returns the packed size of row i of decoded columns.
func (p *Packing) Size(cols []Column, i int) int {
	n := len(p.layouts)
	if n == 0 || p.layouts[n-1] != types.Bytes {
		return p.fixed
	}
	return p.fixed + len(cols[n-1].String(i))
}

// Append packs row i of decoded columns, which must match the layout, and appends it to dst.
func (p *Packing) Append(dst []byte, cols []Column, i int) []byte {
	at := len(dst)
	for range p.valid {
		dst = append(dst, 0xff) // including the padding, as in AllValid, so that equal rows have equal bytes
	}
	for c, k := range p.layouts {
		x := &cols[c]
		if x.IsNull(i) {
			dst[at+c/8] &^= 1 << (c % 8)
		}
		v := uint64(0)
		switch k {
		case types.Bytes:
			dst = append(dst, x.Bytes[x.Offsets[i]:x.Offsets[i+1]]...)
			continue
		case types.Float:
			v = math.Float64bits(x.Floats[i])
		case types.Bool:
			if x.Bools[i] {
				v = 1
			}
		default:
			v = uint64(x.Ints[i])
		}
		dst = binary.LittleEndian.AppendUint64(dst, v)
	}
	return dst
}

// packed transposes packed rows into column buffers, and returns the null count of each column.
func (w *Writer) packed(p *Packing, c *Column, rows []uint32, add addBuffer) (nulls []int) {
	from := w.values[:0]
	for i := 0; rows == nil && i < len(c.Offsets)-1; i++ {
		from = append(from, c.String(i))
	}
	for _, row := range rows {
		from = append(from, c.String(int(row)))
	}
	w.values = from
	divisor := w.minSaving(false)
	all := make([]byte, p.valid) // intersection of all bitmaps, to find columns without nulls
	for i := range all {
		all[i] = 0xff
		for _, row := range from {
			if row == "" {
				all[i] = 0
				break
			}
			all[i] &= row[i]
		}
	}
	for c, k := range p.layouts {
		n := 0
		// Buffers are identified by position, so a column without nulls still needs an empty
		// bitmap.
		if all[c/8]>>(c%8)&1 != 0 {
			add(nil, divisor)
		} else {
			valid := w.packedBits(c, from)
			n = len(from) - bitutil.CountSetBits(valid, 0, len(from))
			add(valid, divisor)
		}
		nulls = append(nulls, n)
		switch k {
		case types.Bytes:
			w.strings(from, p.fixed, add)
		case types.Bool:
			add(w.packedBits(8*p.Offset(c), from), divisor)
		default:
			add(w.packedValues(p.Offset(c), from), divisor)
		}
	}
	return nulls
}

// packedValues returns the 8 bytes at an offset of each row.
func (w *Writer) packedValues(offset int, from []string) []byte {
	s := w.buffer(8 * len(from))
	for k, row := range from {
		v := uint64(0)
		if row != "" {
			v = PackedValue(row, offset)
		}
		binary.LittleEndian.PutUint64(s[8*k:], v)
	}
	return s
}

// packedBits returns a bitmap of the given bit of each row.
func (w *Writer) packedBits(bit int, from []string) []byte {
	s := w.buffer((len(from) + 7) / 8)
	clear(s)
	for k, row := range from {
		if row != "" {
			s[k/8] |= row[bit/8] >> (bit % 8) & 1 << (k % 8)
		}
	}
	return s
}
