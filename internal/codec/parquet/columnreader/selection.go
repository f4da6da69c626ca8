package columnreader

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

// Select is Next with a selection vector of ascending row numbers below n. It still returns n rows,
// but unselected rows may be zero or empty.
func (r *Reader) Select(n int, rows []int32) (arrow.Array, error) {
	if len(rows) > n/2 { // decoding everything is faster for a dense selection
		return r.Next(n)
	}
	if len(rows) == 0 {
		n, err := r.Skip(n)
		if err != nil {
			return nil, err
		}
		return Blank(r.typ, n), nil
	}
	r.selection = rows
	defer func() { r.selection = nil }()
	return r.Next(n)
}

// Blank returns n zero or empty values. The type must come from TypeOf.
func Blank(t arrow.DataType, n int) arrow.Array {
	buffers := []*memory.Buffer{nil, nil}
	if fixed, ok := t.(arrow.FixedWidthDataType); ok {
		buffers[1] = memory.NewBufferBytes(make([]byte, n*fixed.Bytes()))
	} else {
		buffers[1] = memory.NewBufferBytes(make([]byte, 4*(n+1)))
		buffers = append(buffers, memory.NewBufferBytes(nil))
	}
	data := array.NewData(t, n, buffers, nil, 0, 0)
	defer data.Release()
	return array.MakeFromData(data)
}

// selectionIn returns the selected rows in [from, from+n), relative to from. If there is no
// selection vector, all is true.
func (r *Reader) selectionIn(from, n int) (rows []int32, all bool) {
	if r.selection == nil {
		return nil, true
	}
	lo, _ := slices.BinarySearch(r.selection, int32(from))
	hi, _ := slices.BinarySearch(r.selection, int32(from+n))
	r.part = r.part[:0]
	for _, row := range r.selection[lo:hi] {
		r.part = append(r.part, row-int32(from))
	}
	return r.part, false
}
