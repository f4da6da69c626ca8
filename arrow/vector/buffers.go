package vector

import (
	"encoding/binary"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/bitutil"
)

// AsBytes reinterprets a slice of pointer-free values as bytes, without copying it.
func AsBytes[T any](v []T) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(v))), len(v)*int(unsafe.Sizeof(v[0])))
}

// FromBytes is the inverse of AsBytes.
func FromBytes[T any](b []byte) []T {
	var zero T
	return unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(b))), len(b)/int(unsafe.Sizeof(zero)))
}

// Values returns the value buffer of a fixed-width array, without copying it. T must have the
// width of the array's type.
func Values[T any](d arrow.ArrayData) []T {
	if d.Len() == 0 || d.Buffers()[1] == nil {
		return nil
	}
	return FromBytes[T](d.Buffers()[1].Bytes())[d.Offset():][:d.Len()]
}

// Strings returns the Len+1 offsets and the data buffer of a string or binary array, without
// copying them.
func Strings(d arrow.ArrayData) (offsets []int32, data []byte) {
	if d.Len() == 0 || d.Buffers()[1] == nil {
		return []int32{0}, nil
	}
	if b := d.Buffers()[2]; b != nil {
		data = b.Bytes()
	}
	return FromBytes[int32](d.Buffers()[1].Bytes())[d.Offset():][:d.Len()+1], data
}

type number interface {
	int8 | int16 | int32 | int64 | uint8 | uint16 | uint32 | uint64 | float32 | float64
}

func convert[To, From number](buf *[]To, in []From) []To {
	out := resize(buf, len(in))
	for i, x := range in {
		out[i] = To(x)
	}
	return out
}

func narrow[To, From number](in []From) []byte { return AsBytes(convert(new([]To), in)) }

// unpackBits expands a bitmap buffer of an array into one bool per row, eight rows at a time.
func unpackBits(buf *[]bool, d arrow.ArrayData, buffer int, invert bool) []bool {
	if d.Len() == 0 {
		return nil
	}
	const lowBits = 0x0101010101010101
	bits := d.Buffers()[buffer].Bytes()[d.Offset()/8 : (d.Offset()+d.Len()+7)/8]
	out := AsBytes(resize(buf, 8*len(bits)))
	for i, b := range bits {
		if invert {
			b = ^b
		}
		// Broadcast b and keep bit k in byte k. The addition carries that bit to the byte's top.
		spread := uint64(b) * lowBits & 0x8040201008040201
		binary.LittleEndian.PutUint64(out[8*i:], (spread+0x7f*lowBits)>>7&lowBits)
	}
	return (*buf)[d.Offset()%8:][:d.Len()]
}

func packBits(bools []bool, invert bool) []byte {
	bits := make([]byte, (len(bools)+7)/8)
	for i, b := range bools {
		if b != invert {
			bitutil.SetBit(bits, i)
		}
	}
	return bits
}
