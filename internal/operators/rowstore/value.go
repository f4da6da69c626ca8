package rowstore

import (
	"cmp"
	"encoding/binary"
	"math"
	"strings"

	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// Value is a nullable scalar in a form that can be compared without its type. The zero Value is
// null.
type Value struct {
	Kind valueKind
	I    int64 // a bool is 0 or 1; an unsigned integer has its top bit flipped
	F    float64
	d    decimal128.Num
	S    string
}

type valueKind uint8

// The kinds of Value.
const (
	nullValue valueKind = iota
	IntValue
	FloatValue
	decimalValue
	StringValue
)

// IsNull reports whether v is null.
func (v Value) IsNull() bool { return v.Kind == nullValue }

// Int128 returns I, or the unscaled value of a decimal.
func (v Value) Int128() decimal128.Num {
	if v.Kind == decimalValue {
		return v.d
	}
	return decimal128.FromI64(v.I)
}

// Value returns one field of a row. A string from the bound batch aliases its column.
func (s *Rows) Value(r Ref, field int) Value {
	f := &s.in.fields[field]
	switch {
	case f.Layout == types.Null || (r.Cols == nil && f.IsNull(int(r.At))):
		return Value{}
	case f.Layout == types.Bytes:
		return s.stringValue(r, f)
	}
	w, null := s.word(r, f.index)
	switch {
	case null:
		return Value{}
	case f.Layout == types.Float:
		return Value{Kind: FloatValue, F: math.Float64frombits(uint64(w))}
	case f.Layout == types.Decimal:
		lower, _ := s.word(r, f.index+1)
		return Value{Kind: decimalValue, d: decimal128.New(w, uint64(lower))}
	case f.Layout == types.Uint:
		w ^= math.MinInt64
	}
	return Value{Kind: IntValue, I: w}
}

func (s *Rows) word(r Ref, w int) (v int64, null bool) {
	if r.Cols == nil {
		return s.in.words[w].values[r.At], false
	}
	return s.layout.word(r.Cols, w, r.At)
}

func (s *Rows) stringValue(r Ref, f *field) Value {
	if r.Cols == nil {
		return Value{Kind: StringValue, S: f.String(int(r.At))}
	}
	v, null, rest := nextString(s.storedStrings(r.Cols, r.At))
	for range f.index {
		v, null, rest = nextString(rest)
	}
	if null {
		return Value{}
	}
	return Value{Kind: StringValue, S: v}
}

// CompareValues compares two physical values of one type. NaN is the greatest number, and nulls sort last.
func CompareValues(a, b Value, descending bool) int {
	if a.Kind == nullValue || b.Kind == nullValue {
		return cmp.Compare(b.Kind, a.Kind)
	}
	d := 0
	switch a.Kind {
	case FloatValue:
		d = operator.CompareFloats(a.F, b.F)
	case decimalValue:
		d = a.d.Cmp(b.d)
	case StringValue:
		d = strings.Compare(a.S, b.S)
	default:
		d = cmp.Compare(a.I, b.I)
	}
	if descending {
		return -d
	}
	return d
}

// CompareSpellings is CompareValues in ascending order, except that -0 precedes 0. It returns 0 only for
// values that are written alike.
func CompareSpellings(a, b Value) int {
	if a.Kind == FloatValue && b.Kind == FloatValue {
		return cmp.Compare(types.ExactOrderedFloat(a.F), types.ExactOrderedFloat(b.F))
	}
	return CompareValues(a, b, false)
}

// AbbreviatedKey maps a value to an int64 such that a lower key implies an earlier value.
func AbbreviatedKey(c Value, descending, nullsFirst bool) int64 {
	key := c.I
	switch c.Kind {
	case nullValue:
		return math.MaxInt64 ^ reverseMask(nullsFirst)
	case FloatValue:
		key = int64(types.OrderedFloat(c.F)) ^ math.MinInt64
	case decimalValue:
		key = c.d.HighBits()
	case StringValue:
		var first [8]byte
		copy(first[:], c.S)
		key = int64(binary.BigEndian.Uint64(first[:]) ^ 1<<63)
	}
	if descending {
		return ^key
	}
	return key
}
