package rowkey

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
)

const (
	null  = 0
	value = 1
	sign  = 1 << 63
)

// AppendNull appends a null field.
func AppendNull(dst []byte) []byte { return append(dst, null) }

// AppendInt64 appends a value with the layout Int.
func AppendInt64(dst []byte, v int64) []byte {
	return binary.BigEndian.AppendUint64(append(dst, value), uint64(v)^sign)
}

// AppendUint64 appends an unsigned integer.
func AppendUint64(dst []byte, v uint64) []byte {
	return binary.BigEndian.AppendUint64(append(dst, value), v)
}

// AppendFloat64 appends a float.
func AppendFloat64(dst []byte, v float64) []byte {
	return binary.BigEndian.AppendUint64(append(dst, value), types.OrderedFloat(v))
}

// AppendBool appends a bool.
func AppendBool(dst []byte, v bool) []byte {
	if v {
		return append(dst, value, 1)
	}
	return append(dst, value, 0)
}

// AppendString appends a string or binary value.
func AppendString[T string | []byte](dst []byte, v T) []byte {
	dst = append(dst, value)
	from := 0
	for i := range len(v) {
		if v[i] == 0 {
			dst = append(append(dst, v[from:i+1]...), 0xff)
			from = i + 1
		}
	}
	return append(append(dst, v[from:]...), 0, 1)
}

// Encoder encodes the key columns of batches. It is not safe for concurrent use.
type Encoder struct {
	fields []arrow.Field
	cols   []vector.Vector
}

// NewEncoder returns an encoder for keys with the given fields. If a field does not have a column
// type, the error is of kind Invalid. A binary field takes any column with the layout Bytes or Float, and
// keeps its spellings apart; see types.HasSpellings.
func NewEncoder(fields []arrow.Field) (*Encoder, error) {
	for _, f := range fields {
		if types.LayoutOf(f.Type) == types.Unknown {
			return nil, base.WithKind(base.Invalid,
				fmt.Errorf("column %q cannot be a key: its type is %s", f.Name, types.Name(f.Type)))
		}
	}
	return &Encoder{fields, make([]vector.Vector, len(fields))}, nil
}

// sampleKeys is the number of keys from which the total size is extrapolated.
const sampleKeys = 64

// Encode sets dst to the keys of the first n rows, given one column per field. It reuses dst's
// buffers.
func (e *Encoder) Encode(cols []arrow.Array, n int, dst *Column) {
	for i := range e.cols {
		if e.fields[i].Type.ID() == arrow.BINARY {
			e.cols[i].Reset(cols[i])
		} else {
			e.cols[i].ResetKey(cols[i])
		}
	}
	if e.encodeInts(n, dst) || e.encodeUniform(n, dst) {
		return
	}
	dst.Offsets, dst.Bytes = append(slices.Grow(dst.Offsets[:0], n+1), 0), dst.Bytes[:0]
	if e.encodeStrings(n, dst) {
		return
	}
	for i := range n {
		if i == sampleKeys {
			dst.Bytes = slices.Grow(dst.Bytes, len(dst.Bytes)/sampleKeys*(n-i)*9/8)
		}
		dst.Bytes = e.appendRow(dst.Bytes, i)
		dst.Offsets = append(dst.Offsets, int32(len(dst.Bytes)))
	}
}

// Forget drops the encoder's references to the last columns, and its buffers for them.
func (e *Encoder) Forget() { clear(e.cols) }

// appendRow is the general path, which handles every layout, nulls and dictionaries.
func (e *Encoder) appendRow(dst []byte, i int) []byte {
	for k := range e.cols {
		v := &e.cols[k]
		if v.IsNull(i) {
			dst = AppendNull(dst)
			continue
		}
		switch v.Layout {
		case types.Bool:
			dst = AppendBool(dst, v.Bools[i])
		case types.Int:
			dst = AppendInt64(dst, v.Ints[i])
		case types.Uint:
			dst = AppendUint64(dst, uint64(v.Ints[i]))
		case types.Float:
			if e.fields[k].Type.ID() == arrow.BINARY {
				var word [8]byte
				binary.BigEndian.PutUint64(word[:], types.ExactOrderedFloat(v.Floats[i]))
				dst = AppendString(dst, word[:])
			} else {
				dst = AppendFloat64(dst, v.Floats[i])
			}
		case types.Decimal:
			dst = AppendDecimal(dst, v.Decimals[i])
		case types.Bytes:
			dst = AppendString(dst, v.Bytes(i))
		}
	}
	return dst
}

// AppendDecimal appends the unscaled value of a decimal.
func AppendDecimal(dst []byte, v decimal128.Num) []byte {
	dst = binary.BigEndian.AppendUint64(append(dst, value), uint64(v.HighBits())^sign)
	return binary.BigEndian.AppendUint64(dst, v.LowBits())
}
