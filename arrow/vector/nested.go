package vector

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/types"
)

// Children returns the child arrays of a nested column, in the order of types.Children, without
// copying values. For a list or map, row i has the child rows offsets[i] to offsets[i+1], and
// offsets[0] is 0. For a struct, offsets is nil. The children of a null row are undefined, and
// need not be empty. The caller must release the children.
func Children(c arrow.Array) (offsets []int32, children []arrow.Array) {
	d := c.Data()
	from, to, of := d.Offset(), d.Offset()+d.Len(), d.Children()
	if c.DataType().ID() != arrow.STRUCT {
		offsets = []int32{0}
		if d.Len() > 0 {
			offsets = FromBytes[int32](d.Buffers()[1].Bytes())[from : to+1]
		}
		from, to = int(offsets[0]), int(offsets[d.Len()])
		if from > 0 {
			offsets = slices.Clone(offsets)
			for i := range offsets {
				offsets[i] -= int32(from)
			}
		}
	}
	if c.DataType().ID() == arrow.MAP { // skip the struct of entries
		from, to, of = from+of[0].Offset(), to+of[0].Offset(), of[0].Children()
	}
	for _, child := range of {
		children = append(children, slice(child, from, to))
	}
	return offsets, children
}

// slice returns a private array, because Arrow caches null counts without synchronization, and
// lanes share the children of a column.
func slice(d arrow.ArrayData, from, to int) arrow.Array {
	s := array.NewSliceData(d, int64(from), int64(to))
	defer s.Release()
	return array.MakeFromData(s)
}

// Release releases all arrays that are not nil.
func Release(arrays []arrow.Array) {
	for _, a := range arrays {
		if a != nil {
			a.Release()
		}
	}
}

// Nest is the inverse of Children. It returns a column of the nested type t with n rows, and
// consumes the children. nulls may be nil.
func Nest(t arrow.DataType, n int, nulls []bool, offsets []int32, children []arrow.Array) arrow.Array {
	defer Release(children)
	of := make([]arrow.ArrayData, len(children))
	for i, c := range children {
		of[i] = c.Data()
	}
	if m, ok := t.(*arrow.MapType); ok {
		entries := array.NewData(m.Elem(), of[0].Len(), []*memory.Buffer{nil}, of, 0, 0)
		defer entries.Release()
		of = []arrow.ArrayData{entries}
	}
	validity, count := (&Vector{Len: n, Nulls: nulls}).validity()
	buffers := []*memory.Buffer{validity}
	if t.ID() != arrow.STRUCT {
		buffers = append(buffers, memory.NewBufferBytes(AsBytes(offsets)))
	}
	d := array.NewData(t, n, buffers, of, count, 0)
	defer d.Release()
	return array.MakeFromData(d)
}

// Nulls returns true for each null row of c, or nil if there is none.
func Nulls(c arrow.Array) []bool {
	switch {
	case c.NullN() == 0:
		return nil
	case c.DataType().ID() == arrow.NULL:
		return slices.Repeat([]bool{true}, c.Len())
	}
	return unpackBits(new([]bool), c.Data(), 0, true)
}

// WithNulls returns c with additional null rows, and consumes c, which must not be a dictionary.
func WithNulls(c arrow.Array, nulls []bool) arrow.Array {
	if nulls == nil || c.DataType().ID() == arrow.NULL {
		return c
	}
	defer c.Release()
	d, count := c.Data(), 0
	valid := make([]byte, (d.Offset()+d.Len()+7)/8)
	for i, null := range nulls {
		if null || c.IsNull(i) {
			count++
		} else {
			bitutil.SetBit(valid, d.Offset()+i)
		}
	}
	buffers := append([]*memory.Buffer{memory.NewBufferBytes(valid)}, d.Buffers()[1:]...)
	masked := array.NewData(d.DataType(), d.Len(), buffers, d.Children(), count, d.Offset())
	defer masked.Release()
	return array.MakeFromData(masked)
}

// Field returns field i of a struct column, which is null wherever the struct is. It shares the
// column's values, and the caller must release it.
func Field(c arrow.Array, i int) arrow.Array {
	d := c.Data()
	return WithNulls(slice(d.Children()[i], d.Offset(), d.Offset()+d.Len()), Nulls(c))
}

// Elements returns the elements of a list column, or the entries of a map column as structs with
// the fields key and value, sorted by key. The offsets are as in Children. The caller must release
// the elements.
func Elements(c arrow.Array) (offsets []int32, elements arrow.Array) {
	if m, ok := c.DataType().(*arrow.MapType); ok {
		v := Of(c)
		sorted := v.Array()
		defer sorted.Release()
		offsets, children := Children(sorted)
		return offsets, Nest(ElementType(m), children[0].Len(), nil, nil, children)
	}
	offsets, children := Children(c)
	return offsets, children[0]
}

// ElementType returns the type of the result of Elements, or nil if t is not a list or map.
func ElementType(t arrow.DataType) arrow.DataType {
	switch t := t.(type) {
	case *arrow.MapType:
		return types.StructOf(t.KeyField(), t.ItemField())
	case *arrow.ListType:
		return t.Elem()
	}
	return nil
}

// encodeNested sets v to the physical values of a nested column. It allocates new buffers, because
// callers may keep the bytes of a column for as long as they keep the column.
func (v *Vector) encodeNested(c arrow.Array) {
	offsets, arrays := Children(c)
	defer Release(arrays)
	children, size := make([]Vector, len(arrays)), 0
	for k, a := range arrays {
		child := &children[k]
		child.Reset(a)
		size += 4 * child.Len
		if child.Layout == types.Bytes && child.Indices == nil {
			size += int(child.Offsets[child.Len] - child.Offsets[0])
		}
	}
	isMap := v.Type.ID() == arrow.MAP
	v.Offsets, v.Data = make([]int32, v.Len+1), make([]byte, 0, size)
	for i := range v.Len {
		from, to := i, i+1
		if offsets != nil {
			from, to = int(offsets[i]), int(offsets[i+1])
		}
		for j := from; j < to && !v.IsNull(i); j++ {
			for k := range children {
				v.Data = children[k].AppendElement(v.Data, j)
			}
		}
		if isMap {
			v.Data = types.SortMap(v.Data, int(v.Offsets[i]))
		}
		v.Offsets[i+1] = int32(len(v.Data))
	}
}

// AppendElement appends row i to the physical value of a nested type.
func (v *Vector) AppendElement(dst []byte, i int) []byte {
	if v.IsNull(i) {
		return types.AppendNullElement(dst)
	}
	return types.AppendElement(dst, v.Type, v.Value(i))
}

// decodeNested is the inverse of encodeNested.
func (v *Vector) decodeNested() arrow.Array {
	b := NewBuilder(arrow.NewSchema([]arrow.Field{{Type: v.Type}}, nil))
	for i := range v.Len {
		if v.IsNull(i) {
			b.AppendNull(0)
		} else {
			b.appendNested(0, v.String(i))
		}
	}
	return b.array(0)
}

// ResetKey is like Reset, but guarantees that equal values of the layout Bytes have equal bytes.
// Use it to compare, hash or deduplicate values.
func (v *Vector) ResetKey(c arrow.Array) {
	v.Reset(c)
	if v.Layout != types.Bytes || !types.HasKeyForm(v.Type) {
		return
	}
	offsets, data := make([]int32, v.Len+1), []byte{}
	for i := range v.Len {
		if !v.IsNull(i) {
			data = types.AppendKeyForm(data, v.Type, v.String(i))
		}
		offsets[i+1] = int32(len(data))
	}
	v.Offsets, v.Data = offsets, data
}

// Child returns the builder column for child i of a nested column; see types.Children. It stays the
// same for the life of the builder. To append a nested value, append one value to each field of a
// struct, or any number of elements or entries, and then call EndNested.
func (b *Builder) Child(col, i int) int { return b.cols[col].firstChild + i }

// EndNested completes a non-null value of a nested column; see Child.
func (b *Builder) EndNested(col int) {
	c := &b.cols[col]
	if c.Offsets != nil {
		c.Offsets = append(c.Offsets, int32(b.cols[c.firstChild].Len))
	}
	c.markValid()
	b.stringBytes += elementBytes * c.children * (c.childRows(c.Len) - c.childRows(c.Len-1))
}

// elementBytes is the size that StringBytes assumes for an element of a nested value.
const elementBytes = 8

// childRows returns the number of rows in each child for the first n values of a nested column.
func (c *column) childRows(n int) int {
	if c.Offsets != nil {
		return int(c.Offsets[n])
	}
	return n
}

// appendNested decodes a physical value into the children of a column. The empty value is a struct
// of nulls, or an empty list or map.
func (b *Builder) appendNested(col int, v string) {
	c := &b.cols[col]
	isStruct := c.Offsets == nil
	for more := isStruct || v != ""; more; more = !isStruct && v != "" {
		for child := c.firstChild; child < c.firstChild+c.children; child++ {
			element, null, rest := types.NextElement(v)
			v = rest
			if null {
				b.AppendNull(child)
			} else {
				b.Append(child, element)
			}
		}
	}
	b.EndNested(col)
}

// truncateNested also drops the children of an incomplete value.
func (b *Builder) truncateNested(c *column, n int) {
	rows := c.childRows(n)
	for i := range c.children {
		b.TruncateColumn(c.firstChild+i, rows)
	}
	b.stringBytes -= elementBytes * c.children * (c.childRows(c.Len) - rows)
	c.Len, c.Nulls, c.Offsets = n, prefix(c.Nulls, n), prefix(c.Offsets, n+1)
}
