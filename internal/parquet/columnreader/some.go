package columnreader

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

// Some returns the next n rows like Next, but only the given ones must have their values. These are numbers of
// rows from 0 to n-1, in ascending order. The others may be zero or empty.
func (r *Reader) Some(n int, rows []int32) (arrow.Array, error) {
	if len(rows) > n/2 { // looking for the rows would cost more than their neighbours
		return r.Next(n)
	}
	if len(rows) == 0 {
		n, err := r.Skip(n)
		if err != nil {
			return nil, err
		}
		return Blank(r.typ, n), nil
	}
	r.some = rows
	defer func() { r.some = nil }()
	return r.Next(n)
}

// Blank returns n rows that are zero or empty. Its type is one that TypeOf has returned.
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

// among returns the rows that Next has to decode among n rows from the given one on, counted from there. all is set
// if there is no choice.
func (r *Reader) among(from, n int) (rows []int32, all bool) {
	if r.some == nil {
		return nil, true
	}
	low, _ := slices.BinarySearch(r.some, int32(from))
	high, _ := slices.BinarySearch(r.some, int32(from+n))
	r.part = r.part[:0]
	for _, row := range r.some[low:high] {
		r.part = append(r.part, row-int32(from))
	}
	return r.part, false
}
