package types

import (
	"encoding/binary"
	"iter"
	"math"
	"math/bits"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
)

// OrderedFloat maps a float to an integer with the same sort order. It treats -0 as +0, and sorts
// NaN last.
func OrderedFloat(v float64) uint64 {
	if v == 0 {
		v = 0 // turns -0 into +0
	}
	return ExactOrderedFloat(v)
}

// ExactOrderedFloat is like OrderedFloat, but sorts -0 just before +0.
func ExactOrderedFloat(v float64) uint64 {
	if v != v {
		return math.MaxUint64
	}
	b := math.Float64bits(v)
	if b&signBit != 0 {
		return ^b
	}
	return b | signBit
}

// FloatOfOrdered is the inverse of OrderedFloat and ExactOrderedFloat.
func FloatOfOrdered(u uint64) float64 {
	switch {
	case u == math.MaxUint64:
		return math.NaN()
	case u&signBit != 0:
		return math.Float64frombits(u &^ signBit)
	}
	return math.Float64frombits(^u)
}

// AppendNullElement appends a null element to the physical value of a nested type.
func AppendNullElement(dst []byte) []byte { return append(dst, tagNull) }

// AppendElement appends an element of type t to the physical value of a nested type. Call SortMap
// after the last element of a map.
func AppendElement(dst []byte, t arrow.DataType, v Value) []byte {
	switch layout := LayoutOf(t); layout {
	case Bool, Int, Uint:
		n := (bits.Len64(uint64(v.Int)) + 7) / 8
		tag := tagZero + n
		if layout == Int && v.Int < 0 {
			n = (bits.Len64(uint64(^v.Int)) + 7) / 8
			tag = tagZero - 1 - n
		}
		dst = append(dst, byte(tag))
		return binary.BigEndian.AppendUint64(dst, uint64(v.Int)<<(64-8*n))[:len(dst)+n]
	case Float:
		return binary.BigEndian.AppendUint64(append(dst, tagFloat), ExactOrderedFloat(v.Float))
	case Decimal:
		dst = binary.BigEndian.AppendUint64(append(dst, tagDecimal), uint64(v.Decimal.HighBits())^signBit)
		return binary.BigEndian.AppendUint64(dst, v.Decimal.LowBits())
	case Bytes:
		if IsNested(t) {
			return append(append(append(dst, tagNested), v.Bytes...), tagEnd)
		}
		return append(append(append(dst, tagBytes), strings.ReplaceAll(v.Bytes, "\x00", "\x00\xff")...), 0, 1)
	}
	return AppendNullElement(dst)
}

// elementLen returns the length of the element at the start of s, or 0 if there is none.
func elementLen(s string) int {
	for at, depth := 0, 0; at < len(s); {
		switch tag := int(s[at]); {
		case tag == tagNull:
		case tag == tagNested:
			depth++
		case tag == tagEnd && depth > 0:
			depth--
		case tag == tagBytes:
			n := strings.Index(s[at:], "\x00\x01")
			if n < 0 {
				return 0
			}
			at += n + 1
		case tag == tagFloat:
			at += 8
		case tag == tagDecimal:
			at += 16
		case tag >= tagZero-9 && tag <= tagZero+8:
			at += max(tag-tagZero, tagZero-1-tag)
		default:
			return 0
		}
		if at++; depth == 0 && at <= len(s) {
			return at
		}
	}
	return 0
}

// NextElement decodes the first element of s, which is a physical value or its remainder. The
// result may alias s. If s is empty or malformed, the element is null and the rest is empty.
func NextElement(s string) (v Value, null bool, rest string) {
	n := elementLen(s)
	if n == 0 {
		return v, true, ""
	}
	payload := s[1:n]
	switch s[0] {
	case tagNull:
		null = true
	case tagNested:
		v.Bytes = payload[:n-2]
	case tagBytes:
		v.Bytes = strings.ReplaceAll(payload[:n-3], "\x00\xff", "\x00")
	case tagFloat:
		v.Float = FloatOfOrdered(binary.BigEndian.Uint64(bytesOf(payload)))
	case tagDecimal:
		b := bytesOf(payload)
		v.Decimal = decimal128.New(int64(binary.BigEndian.Uint64(b)^signBit), binary.BigEndian.Uint64(b[8:]))
	default:
		if s[0] < tagZero {
			v.Int = -1
		}
		for i := range len(payload) {
			v.Int = v.Int<<8 | int64(payload[i])
		}
	}
	return v, null, s[n:]
}

// Element is a field of a struct, an element of a list, or a key or value of a map.
type Element struct {
	Value
	Null  bool
	Type  arrow.DataType
	Index int // zero-based; in a map, keys are even and values are odd
}

// Elements iterates over the elements of v, the physical value of the nested type t.
func Elements(t arrow.DataType, v string) iter.Seq[Element] {
	return func(yield func(Element) bool) {
		children, isStruct, rest := Children(t), t.ID() == arrow.STRUCT, v
		for i := 0; (isStruct && i < len(children)) || (!isStruct && (rest != "" || i%len(children) > 0)); i++ {
			e := Element{Type: children[i%len(children)], Index: i}
			e.Value, e.Null, rest = NextElement(rest)
			if !yield(e) {
				return
			}
		}
	}
}

// SortMap sorts the map entries in b[from:] by key, in place, and keeps the last of equal keys.
func SortMap(b []byte, from int) []byte {
	type entry struct{ key, all string }
	entries, sorted := make([]entry, 0, 16), true
	for s := bytesValue(b[from:]).Bytes; s != ""; {
		k := elementLen(s)
		n := k + elementLen(s[k:])
		if n == k {
			panic("types: malformed map entry")
		}
		sorted = sorted && (len(entries) == 0 || entries[len(entries)-1].key < s[:k])
		entries, s = append(entries, entry{s[:k], s[:n]}), s[n:]
	}
	if sorted {
		return b
	}
	slices.SortStableFunc(entries, func(x, y entry) int { return strings.Compare(x.key, y.key) })
	// The entries alias b, so assemble the result behind them and then move it.
	end := len(b)
	for i, e := range entries {
		if i+1 == len(entries) || e.key != entries[i+1].key {
			b = append(b, e.all...)
		}
	}
	return append(b[:from], b[end:]...)
}
