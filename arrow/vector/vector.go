package vector

import (
	"slices"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/types"
)

// Vector is a read-only view of a column. Only the slices for its layout are set, and their values
// at null rows are undefined. It aliases the column's memory where it can, so it is valid only
// until the column is released.
type Vector struct {
	Type   arrow.DataType // for a dictionary, the type of its values
	Layout types.Layout
	Len    int
	Nulls  []bool // true for a null row; nil if there are none

	Ints     []int64 // for Int and Uint
	Floats   []float64
	Bools    []bool
	Decimals []decimal.Num

	// For Bytes, value j is Data[Offsets[j]:Offsets[j+1]]. Row i has value i, or value Indices[i]
	// if the column is dictionary-encoded.
	Offsets []int32
	Data    []byte
	Indices []int32

	scratch *scratch
}

// scratch holds converted values, and is reused from batch to batch.
type scratch struct {
	nulls, bools []bool
	ints         []int64
	floats       []float64
}

func (v *Vector) buffers() *scratch {
	if v.scratch == nil {
		v.scratch = &scratch{}
	}
	return v.scratch
}

func resize[T any](buf *[]T, n int) []T {
	*buf = slices.Grow((*buf)[:0], n)[:n]
	return *buf
}

// Of returns a view of c. Code that reads batch after batch should keep a Vector and call Reset.
func Of(c arrow.Array) (v Vector) {
	v.Reset(c)
	return v
}

// Reset makes v a view of c, and invalidates the slices of the previous view. It takes linear time
// if c has nulls, bools, narrow numbers or a nested type. It panics unless c has a column type, or
// is a string dictionary with int32 indices; the planner rejects all other types.
func (v *Vector) Reset(c arrow.Array) {
	data, d := c.Data(), types.Describe(c.DataType())
	// Only the scratch buffers survive, so that a reused vector does not reallocate them.
	*v = Vector{Type: c.DataType(), Layout: d.Layout, Len: c.Len(), scratch: v.scratch}
	// A null array has no validity bitmap to unpack.
	if d.Layout == types.Null {
		v.Nulls = slices.Repeat([]bool{true}, v.Len)
		return
	}
	if c.NullN() > 0 {
		v.Nulls = unpackBits(&v.buffers().nulls, data, 0, true)
	}
	// Row validity belongs to the indices, so switch to the dictionary only after reading the
	// nulls.
	if dict, ok := c.(*array.Dictionary); ok {
		v.Indices, data = Values[int32](data), dict.Data().Dictionary()
		v.Type = data.DataType()
	}
	switch d.Layout {
	case types.Bool:
		v.Bools = unpackBits(&v.buffers().bools, data, 1, false)
	case types.Int:
		v.Ints = widenInts[int8, int16, int32](v, data, d.Width)
	case types.Uint:
		v.Ints = widenInts[uint8, uint16, uint32](v, data, d.Width)
	case types.Float:
		if d.Width == 4 {
			v.Floats = convert(&v.buffers().floats, Values[float32](data))
		} else {
			v.Floats = Values[float64](data)
		}
	case types.Decimal:
		v.Decimals = Values[decimal.Num](data)
	case types.Bytes:
		if types.IsNested(v.Type) {
			v.encodeNested(c)
		} else {
			v.Offsets, v.Data = Strings(data)
		}
	default:
		panic("vector: unsupported column type " + v.Type.String())
	}
}

func widenInts[T8, T16, T32 number](v *Vector, data arrow.ArrayData, width int) []int64 {
	switch width {
	case 1:
		return convert(&v.buffers().ints, Values[T8](data))
	case 2:
		return convert(&v.buffers().ints, Values[T16](data))
	case 4:
		return convert(&v.buffers().ints, Values[T32](data))
	}
	return Values[int64](data)
}

// IsNull reports whether row i is null.
func (v *Vector) IsNull(i int) bool { return v.Nulls != nil && v.Nulls[i] }

// Bytes returns row i of a vector with the layout Bytes, without copying it.
func (v *Vector) Bytes(i int) []byte {
	if v.Indices != nil {
		i = int(v.Indices[i])
	}
	return v.Data[v.Offsets[i]:v.Offsets[i+1]]
}

// String is like Bytes. The string aliases the column, so callers must clone it to keep it.
func (v *Vector) String(i int) string {
	b := v.Bytes(i)
	return unsafe.String(unsafe.SliceData(b), len(b))
}

// Value returns row i, which must not be null, as a scalar. The result may alias the column.
func (v *Vector) Value(i int) (x types.Value) {
	switch v.Layout {
	case types.Int, types.Uint:
		x.Int = v.Ints[i]
	case types.Bool:
		x.Int = int64(AsBytes(v.Bools)[i])
	case types.Float:
		x.Float = v.Floats[i]
	case types.Decimal:
		x.Decimal = v.Decimals[i]
	case types.Bytes:
		x.Bytes = v.String(i)
	}
	return x
}

// ValueAt returns row i of c, which must not be null. It allocates, so loops should use a Vector.
func ValueAt(c arrow.Array, i int) types.Value {
	row := array.NewSlice(c, int64(i), int64(i)+1)
	defer row.Release()
	v := Of(row)
	return v.Value(0)
}

// AsInts returns Ints, or the values of a Bool vector as 0 and 1. The result is valid until Reset.
func (v *Vector) AsInts() []int64 {
	if v.Layout == types.Bool {
		return convert(&v.buffers().ints, AsBytes(v.Bools))
	}
	return v.Ints
}

// AsFloats converts a numeric vector to the nearest floats. The result is valid until Reset.
func (v *Vector) AsFloats() []float64 {
	switch v.Layout {
	case types.Int, types.Bool:
		return convert(&v.buffers().floats, v.AsInts())
	case types.Uint:
		return convert(&v.buffers().floats, FromBytes[uint64](AsBytes(v.Ints)))
	case types.Decimal:
		out, scale := resize(&v.buffers().floats, v.Len), types.Scale(v.Type)
		for i, x := range v.Decimals {
			out[i] = decimal.Float(x, scale)
		}
		return out
	case types.Bytes:
		out := resize(&v.buffers().floats, v.Len)
		for i := range out {
			out[i] = numeric.Decode(v.String(i)).Float64()
		}
		return out
	}
	return v.Floats
}

// Array converts v to an Arrow array that shares its memory where possible. The vector must not be
// dictionary-encoded. The caller must release the result.
func (v *Vector) Array() arrow.Array {
	d := types.Describe(v.Type)
	switch d.Layout {
	case types.Null:
		return array.NewNull(v.Len)
	case types.Bool:
		return v.array(packBits(v.Bools, false))
	case types.Int, types.Uint:
		switch d.Width {
		case 1:
			return v.array(narrow[int8](v.Ints))
		case 2:
			return v.array(narrow[int16](v.Ints))
		case 4:
			return v.array(narrow[int32](v.Ints))
		}
		return v.array(AsBytes(v.Ints))
	case types.Float:
		if d.Width == 4 {
			return v.array(narrow[float32](v.Floats))
		}
		return v.array(AsBytes(v.Floats))
	case types.Decimal:
		return v.array(AsBytes(v.Decimals))
	case types.Bytes:
		if types.IsNested(v.Type) {
			return v.decodeNested()
		}
		return v.array(AsBytes(v.Offsets), v.Data)
	}
	panic("vector: unsupported column type " + v.Type.String())
}

func (v *Vector) array(values ...[]byte) arrow.Array {
	validity, nulls := v.validity()
	buffers := append(make([]*memory.Buffer, 0, 3), validity)
	for _, b := range values {
		buffers = append(buffers, memory.NewBufferBytes(b))
	}
	data := array.NewData(v.Type, v.Len, buffers, nil, nulls, 0)
	defer data.Release()
	return array.MakeFromData(data)
}

// validity returns Arrow's validity bitmap and null count.
func (v *Vector) validity() (*memory.Buffer, int) {
	if v.Nulls == nil {
		return nil, 0
	}
	bits := packBits(v.Nulls, true)
	return memory.NewBufferBytes(bits), v.Len - bitutil.CountSetBits(bits, 0, v.Len)
}
