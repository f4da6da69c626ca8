package numeric

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/apache/arrow-go/v18/arrow/decimal128"
)

// The classes of numbers, in ascending order.
const (
	classMinusInfinity = iota + 1
	classNegative
	classZero
	classPositive
	classInfinity
	classNaN
)

const headerSize = 3

func (x Number) class() byte {
	switch x.form {
	case notANumber:
		return classNaN
	case infinite:
		return byte(classZero + 2*x.Sign())
	}
	return byte(classZero + x.Sign())
}

// Encode appends the physical value of x.
func (x Number) Encode(dst []byte) []byte {
	dst = append(dst, x.class(), byte(x.scale>>8), byte(x.scale))
	if x.coeff.IsUint64() {
		return appendTrimmed(dst, x.coeff.Uint64())
	}
	start, size := len(dst), (x.coeff.BitLen()+7)/8
	dst = slices.Grow(dst, size)[:start+size]
	x.coeff.FillBytes(dst[start:])
	return dst
}

// EncodeDecimal is a faster FromDecimal(v, scale).Encode(dst).
func EncodeDecimal(dst []byte, v decimal128.Num, scale int32) []byte {
	dst = append(dst, byte(classZero+v.Sign()), byte(scale>>8), byte(scale))
	v = v.Abs()
	if v.HighBits() == 0 {
		return appendTrimmed(dst, v.LowBits())
	}
	return binary.BigEndian.AppendUint64(appendTrimmed(dst, uint64(v.HighBits())), v.LowBits())
}

// appendTrimmed appends the big-endian bytes of v without leading zeros.
func appendTrimmed(dst []byte, v uint64) []byte {
	size := (bits.Len64(v) + 7) / 8
	return binary.BigEndian.AppendUint64(dst, v<<(64-8*size))[:len(dst)+size]
}

// Decode is the inverse of Encode. It returns zero for the empty value of a null row.
func Decode(physical string) Number {
	if v, scale, ok := DecodeDecimal(physical); ok {
		return FromDecimal(v, scale)
	}
	if len(physical) < headerSize {
		return Number{}
	}
	switch class := physical[0]; class {
	case classNaN:
		return NaN()
	case classInfinity, classMinusInfinity:
		return Inf(int(class) - classZero)
	}
	x := Number{negative: physical[0] == classNegative, scale: scaleOf(physical)}
	x.coeff.SetBytes([]byte(physical[headerSize:]))
	return x
}

// DecodeDecimal is the fast path of Decode. It reports whether the number is finite and has a
// coefficient of at most 120 bits, so that 128 of them can be added without overflow.
func DecodeDecimal(physical string) (v decimal128.Num, scale int32, ok bool) {
	if len(physical) < headerSize || len(physical) > headerSize+15 {
		return v, 0, false
	}
	var high, low uint64
	for i := headerSize; i < len(physical); i++ {
		high, low = high<<8|low>>56, low<<8|uint64(physical[i])
	}
	v = decimal128.New(int64(high), low)
	if physical[0] == classNegative {
		v = v.Negate()
	}
	return v, scaleOf(physical), physical[0] >= classNegative && physical[0] <= classPositive
}

func scaleOf(physical string) int32 { return int32(physical[1])<<8 | int32(physical[2]) }

// AppendSortKey appends bytes that sort like x, and are equal for equal numbers.
func (x Number) AppendSortKey(dst []byte) []byte {
	dst = append(dst, x.class())
	if !x.IsFinite() || x.Sign() == 0 {
		return dst
	}
	start := len(dst)
	dst = x.coeff.Append(append(dst, 0, 0, 0, 0), 10)
	wholeDigits := int32(len(dst)-start-4) - x.scale
	binary.BigEndian.PutUint32(dst[start:], uint32(wholeDigits)^1<<31)
	dst = bytes.TrimRight(dst, "0") // stops at the first digit, which is not zero
	if x.negative {
		dst = append(dst, 0) // once complemented, it sorts -1.2 after -1.25
		for i := start; i < len(dst); i++ {
			dst[i] = ^dst[i]
		}
	}
	return dst
}
