package rowstore

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/objstate"
)

// The first byte of a field of a sort key. That of a value is never 0x00 or 0xff, even if it is
// complemented.
const (
	nullFirst = 0x00
	nullLast  = 0xff
	zeroTag   = 0x80 // see appendInt
)

// AppendSortKey appends one field of a sort key: bytes that sort as v does in an ORDER BY, and that
// are equal exactly for peers, such as 1.0 and 1.00. No field is a prefix of another of the same
// type, so fields can be concatenated. t is the type of v. The value cannot be decoded.
//
// These are normalized keys as in package rowkey, with a direction, and with integers of variable
// length. They are part of the stored format.
func AppendSortKey(dst []byte, t arrow.DataType, v Value, descending, nullsFirst bool) []byte {
	c := sortColumn{descending: descending, nullsFirst: nullsFirst}
	if v.Kind == StringValue && types.HasSortKey(t) {
		c.keyed = t
	}
	return c.appendKey(dst, v)
}

// ValueOf converts a physical value of type t, which must not be null.
func ValueOf(t arrow.DataType, v types.Value) Value {
	switch types.LayoutOf(t) {
	case types.Null:
		return Value{}
	case types.Bytes:
		return Value{Kind: StringValue, S: v.Bytes}
	case types.Float:
		return Value{Kind: FloatValue, F: v.Float}
	case types.Decimal:
		return Value{Kind: decimalValue, d: v.Decimal}
	case types.Uint:
		return Value{Kind: IntValue, I: v.Int ^ math.MinInt64}
	}
	return Value{Kind: IntValue, I: v.Int}
}

func (c *sortColumn) appendKey(dst []byte, v Value) []byte {
	start := len(dst)
	switch v.Kind {
	case nullValue:
		if c.nullsFirst {
			return append(dst, nullFirst)
		}
		return append(dst, nullLast)
	case IntValue:
		return appendInt(dst, v.I^reverseMask(c.descending))
	case FloatValue:
		dst = c.floats.append(dst, v.F)
	case decimalValue:
		dst = appendWord(appendInt(dst, v.d.HighBits()), v.d.LowBits(), 0)
	case StringValue:
		if c.keyed == nil {
			dst = rowkey.AppendString(dst, v.S)
			break
		}
		c.scratch = types.AppendSortKey(c.scratch[:0], c.keyed, v.S)
		dst = rowkey.AppendString(dst, c.scratch)
	}
	for i := start; c.descending && i < len(dst); i++ {
		dst[i] = ^dst[i]
	}
	return dst
}

func (k floatKey) append(dst []byte, v float64) []byte {
	switch k {
	case floatSpelling:
		return rowkey.AppendUint64(dst, types.ExactOrderedFloat(v))
	case floatSign:
		return appendInt(dst, int64(floatBits(v))>>63)
	}
	return rowkey.AppendFloat64(dst, v)
}

// appendInt appends zeroTag plus the number of significant bytes, and then these bytes in big-endian
// order. A negative v is the complement of the encoding of ^v.
func appendInt(dst []byte, v int64) []byte {
	sign := uint64(v >> 63)
	return appendWord(dst, uint64(v)^sign, sign)
}

// appendWord is appendInt for an unsigned v. Each byte is complemented if flip has all bits set.
func appendWord(dst []byte, v, flip uint64) []byte {
	n := (bits.Len64(v) + 7) / 8
	dst = binary.BigEndian.AppendUint64(append(dst, byte(zeroTag+n)^byte(flip)), v<<(64-8*n)^flip)
	return dst[:len(dst)-8+n]
}

// tieBreakers returns the fields that order rows whose sort columns and event times are equal. A
// sort column is among them only if its peers may be written differently.
func (o *Order) tieBreakers() (columns []sortColumn) {
	for i, f := range o.Rows.Fields {
		sorted := slices.ContainsFunc(o.by, func(c sortColumn) bool { return c.field == i && c.keyed == nil })
		if !sorted {
			columns = append(columns, sortColumn{field: i, floats: floatSpelling})
		} else if types.LayoutOf(f.Type) == types.Float {
			columns = append(columns, sortColumn{field: i, floats: floatSign})
		}
	}
	return columns
}

// AppendKeyBy appends the sort key of a row's sort columns. These keys sort as CompareBy does.
func (o *Order) AppendKeyBy(dst []byte, r Ref) []byte { return o.appendColumns(dst, o.by, r) }

// AppendKey appends the sort key of a whole row, which begins with that of AppendKeyBy. These keys
// sort as Compare does, so they are equal only for equal rows, and none is a prefix of another. The
// order must not use positions.
func (o *Order) AppendKey(dst []byte, r Ref) []byte {
	return o.appendColumns(o.appendByAndTime(dst, r), o.rest, r)
}

func (o *Order) appendByAndTime(dst []byte, r Ref) []byte {
	dst = o.appendColumns(dst, o.by, r)
	if o.Time >= 0 {
		dst = appendInt(dst, o.timeKey(r))
	}
	return dst
}

func (o *Order) appendColumns(dst []byte, columns []sortColumn, r Ref) []byte {
	for i := range columns {
		c := &columns[i]
		if f := &o.Rows.in.fields[c.field]; r.Cols == nil && f.Layout == types.Int && f.Nulls == nil {
			dst = appendInt(dst, f.Ints[r.At]^reverseMask(c.descending)) // the common case needs no Value
		} else {
			dst = c.appendKey(dst, o.Rows.Value(r, c.field))
		}
	}
	return dst
}

// EncodeKeys sets dst to the results of AppendKey for the given rows of b, which must already be
// bound to o.Rows. It reuses the memory of dst.
func (o *Order) EncodeKeys(b *batch.Batch, rows []int32, dst *rowkey.Column) {
	o.bound.Times = b.Times
	dst.Bytes, dst.Offsets = dst.Bytes[:0], append(dst.Offsets[:0], 0)
	for _, row := range rows {
		if o.Expires {
			dst.Bytes = objstate.AppendTime(dst.Bytes, Due(b.Times[row]))
		}
		r := Ref{At: uint32(row)}
		if o.HashesTies {
			prefix := o.appendByAndTime(dst.Bytes, r)
			dst.Bytes = o.Rows.AppendFingerprint(prefix, row, 0)
			dst.Bytes = append(dst.Bytes, byte(len(dst.Bytes)-len(prefix))) // for Ties
		} else {
			dst.Bytes = o.AppendKey(dst.Bytes, r)
		}
		dst.Offsets = append(dst.Offsets, int32(len(dst.Bytes)))
	}
}

// Ties reports whether two keys of an order that HashesTies differ only in their fingerprints.
func Ties(a, b []byte) bool {
	return string(a[:len(a)-1-int(a[len(a)-1])]) == string(b[:len(b)-1-int(b[len(b)-1])])
}
