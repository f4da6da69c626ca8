package batch

import (
	"sort"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
)

// MaxBytes is the soft limit on the size of a batch's values. Sources, operators and sinks split
// larger batches, but a single row may exceed it.
//
// A limit on rows alone would not bound memory, and a few thousand rows of 1 MiB would overflow the
// 32-bit offsets of a column.
const MaxBytes = 1 << 20

// Bytes returns the size of the values in b's selected rows, without row metadata. With a
// selection, it is an estimate from the average row size.
func (b *Batch) Bytes() int64 {
	n := b.size.Load() - 1
	if n < 0 {
		n = Bytes(b.Cols)
		b.size.Store(n + 1)
	}
	if b.Sel != nil && b.N > 0 {
		n = n * int64(len(b.Sel)) / int64(b.N)
	}
	return n
}

// KeyedBytes is like Bytes, but includes the keys and the other metadata of all rows.
func (b *Batch) KeyedBytes() int64 {
	const metadata = 8 + 4 + 8 + 1 // a row's hash, key offset, time and sign
	return b.Bytes() + int64(len(b.Keys.Bytes)+metadata*b.N)
}

// Bytes returns the size of the values in cols, without unused parts of their buffers.
func Bytes(cols []arrow.Array) (n int64) {
	for _, c := range cols {
		n += PrefixSizes(c)(c.Len())
	}
	return n
}

// Fit returns how many of the first n rows fit into the given number of bytes, but at least 1. The
// columns may have any type.
func Fit(cols []arrow.Array, n int, bytes int64) int {
	sizes := make([]func(int) int64, len(cols))
	for i, c := range cols {
		sizes[i] = PrefixSizes(c)
	}
	tooMany := func(rows int) bool {
		sum := int64(0)
		for _, size := range sizes {
			sum += size(rows)
		}
		return sum > bytes
	}
	if n <= 1 || !tooMany(n) {
		return n
	}
	// Search finds the smallest number of rows that is too large, starting at 2.
	return 1 + sort.Search(n-1, func(i int) bool { return tooMany(i + 2) })
}

// PrefixSizes returns a function that computes the size of the first rows of a column.
func PrefixSizes(c arrow.Array) func(rows int) int64 {
	if c.Len() == 0 {
		return func(int) int64 { return 0 }
	}
	switch c := c.(type) {
	case *array.Struct, *array.List, *array.Map:
		return nestedSizes(c)
	case array.ExtensionArray:
		return PrefixSizes(c.Storage())
	case *array.String:
		return stringSizes(c.ValueOffsets())
	case *array.Binary:
		return stringSizes(c.ValueOffsets())
	case *array.LargeString:
		return stringSizes(c.ValueOffsets())
	case *array.LargeBinary:
		return stringSizes(c.ValueOffsets())
	case *array.StringView:
		return prefixSums(c.Len(), func(i int) int { return c.ValueLen(i) })
	case *array.BinaryView:
		return prefixSums(c.Len(), func(i int) int { return c.ValueLen(i) })
	case *array.Dictionary: // count the decoded size
		values := c.Dictionary()
		if size, ok := sizeOfDictionary(c, values); ok {
			return size
		}
		if _, fixed := values.DataType().(arrow.FixedWidthDataType); !fixed {
			return prefixSums(c.Len(), func(i int) int {
				if c.IsNull(i) || values.Len() == 0 {
					return 0
				}
				v := array.NewSlice(values, int64(c.GetValueIndex(i)), int64(c.GetValueIndex(i)+1))
				defer v.Release()
				return int(PrefixSizes(v)(1))
			})
		}
	}
	if t, ok := c.DataType().(arrow.FixedWidthDataType); ok {
		return func(n int) int64 { return int64(t.BitWidth()) * int64(n) / 8 }
	}
	all, rows := int64(c.Data().SizeInBytes()), int64(c.Len()) // estimate other types from the average row size
	return func(n int) int64 { return all * int64(n) / rows }
}

// sizeOfDictionary is the fast path of PrefixSizes for string dictionaries with int32 indices.
func sizeOfDictionary(c *array.Dictionary, values arrow.Array) (size func(rows int) int64, ok bool) {
	indexes, ok := c.Indices().(*array.Int32)
	entries, isString := values.(interface{ ValueOffsets() []int32 })
	if !ok || !isString || values.Len() == 0 {
		return nil, false
	}
	of, offsets := indexes.Int32Values(), entries.ValueOffsets()
	if c.NullN() > 0 {
		return prefixSums(c.Len(), func(i int) int {
			if c.IsNull(i) {
				return 0
			}
			return 4 + int(offsets[of[i]+1]-offsets[of[i]])
		}), true
	}
	if width := sameLength(offsets, len(of)/4); width >= 0 {
		return func(n int) int64 { return (4 + width) * int64(n) }, true
	}
	return func(n int) (sum int64) {
		for _, i := range of[:n] {
			sum += 4 + int64(offsets[i+1]-offsets[i]) // 4 bytes for the offset in a plain column
		}
		return sum
	}, true
}

// sameLength returns the common length of the strings, or -1 if their lengths differ or their
// number exceeds limit.
func sameLength(offsets []int32, limit int) int64 {
	if len(offsets)-1 > limit {
		return -1
	}
	width := offsets[1] - offsets[0]
	for i := 2; i < len(offsets); i++ {
		if offsets[i]-offsets[i-1] != width {
			return -1
		}
	}
	return int64(width)
}

// stringSizes implements PrefixSizes for strings, including their offsets.
func stringSizes[T int32 | int64](offsets []T) func(int) int64 {
	width := int64(unsafe.Sizeof(offsets[0]))
	return func(n int) int64 { return width*int64(n) + int64(offsets[n]-offsets[0]) }
}

// prefixSums implements PrefixSizes with prefix sums of the row sizes.
func prefixSums(rows int, size func(i int) int) func(int) int64 {
	prefix := make([]int64, rows+1)
	for i := range rows {
		prefix[i+1] = prefix[i] + int64(size(i))
	}
	return func(n int) int64 { return prefix[n] }
}
