package rowstore

import (
	"slices"
	"strings"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
)

// KeyEncoder encodes selected columns of each row as a key. A row with a null in any of these
// columns has no key. Keys sort by their bytes unless a type has a sort key, so use Compare.
type KeyEncoder struct {
	cols     []int
	Timed    bool // the event time comes first
	Verbatim bool // the last column keeps its spelling, so that it decodes unchanged; -0 then precedes 0
	Fields   []arrow.Field
	encoder  *rowkey.Encoder
	Decoder  *rowkey.Decoder
	keys     rowkey.Column
	null     []arrow.Array  // bound columns that have nulls
	out      *batch.Builder // for Last; created lazily

	comparators []func(a, b string) int // by field; nil if the bytes of all fields sort correctly
	ends        [2][]int                // scratch for CompareValues
	sortKey     []byte                  // scratch for AppendSortable
}

// NewKeyEncoder returns an encoder for the given columns, preceded by the event time if timed is
// set.
func NewKeyEncoder(in *arrow.Schema, timed bool, cols ...int) (KeyEncoder, error) {
	c := KeyEncoder{cols: cols, Timed: timed}
	for _, i := range cols {
		c.Fields = append(c.Fields, in.Field(i))
	}
	if timed {
		c.Fields = slices.Insert(c.Fields, 0, arrow.Field{Name: "at", Type: types.Int64})
	}
	if slices.ContainsFunc(c.Fields, func(f arrow.Field) bool { return types.HasSortKey(f.Type) }) {
		c.comparators = make([]func(a, b string) int, len(c.Fields))
		for i, f := range c.Fields {
			if types.HasSortKey(f.Type) {
				c.comparators[i] = types.Comparator(f.Type)
			}
		}
	}
	var err error
	if c.encoder, err = rowkey.NewEncoder(c.Fields); err != nil {
		return c, err
	}
	c.Decoder, err = rowkey.NewDecoder(c.Fields)
	return c, err
}

// Bind encodes all rows of a batch.
func (c *KeyEncoder) Bind(b *batch.Batch) {
	var cols []arrow.Array
	if c.Timed {
		times := memory.NewBufferBytes(arrow.Int64Traits.CastToBytes(b.Times))
		data := array.NewData(types.Int64, b.N, []*memory.Buffer{nil, times}, nil, 0, 0)
		cols = append(cols, array.NewInt64Data(data))
	}
	c.null = c.null[:0]
	for _, i := range c.cols {
		cols = append(cols, b.Cols[i])
		if b.Cols[i].NullN() > 0 {
			c.null = append(c.null, b.Cols[i])
		}
	}
	if last := &cols[len(cols)-1]; c.Verbatim && types.HasSpellings((*last).DataType()) {
		*last = verbatim(*last)
		defer (*last).Release()
	}
	c.encoder.Encode(cols, b.N, &c.keys)
}

// Of returns the key of a row, or nil if it has none. The key is valid until the next call to Bind.
func (c *KeyEncoder) Of(row int32) []byte {
	for _, col := range c.null {
		if col.IsNull(int(row)) {
			return nil
		}
	}
	return c.keys.At(int(row))
}

// SortsByBytes reports whether Compare is the same as strings.Compare.
func (c *KeyEncoder) SortsByBytes() bool { return c.comparators == nil }

// Compare is a total order on keys. It orders equal values, such as 1.0 and 1.00, by their bytes.
func (c *KeyEncoder) Compare(a, b string) int {
	if d := c.CompareValues(a, b); d != 0 {
		return d
	}
	return strings.Compare(a, b)
}

// CompareValues orders two keys by the values of their fields.
func (c *KeyEncoder) CompareValues(a, b string) int {
	if c.SortsByBytes() || a == b {
		return strings.Compare(a, b)
	}
	c.ends[0], c.ends[1] = c.split(a, c.ends[0][:0]), c.split(b, c.ends[1][:0])
	for i, compare := range c.comparators {
		x, y := a[c.ends[0][i]:c.ends[0][i+1]], b[c.ends[1][i]:c.ends[1][i+1]]
		d := strings.Compare(x, y)
		if d != 0 && compare != nil {
			d = compare(rowkey.String(x), rowkey.String(y))
		}
		if d != 0 {
			return d
		}
	}
	return 0
}

// AppendSortable appends a form of a key whose bytes sort as Compare does. Unless SortsByBytes, it
// consists of the key with sort keys in place of its values, followed by the key itself.
func (c *KeyEncoder) AppendSortable(dst []byte, key string) []byte {
	if c.SortsByBytes() {
		return append(dst, key...)
	}
	c.ends[0] = c.split(key, c.ends[0][:0])
	for i, compare := range c.comparators {
		field := key[c.ends[0][i]:c.ends[0][i+1]]
		if compare == nil {
			dst = append(dst, field...)
			continue
		}
		c.sortKey = types.AppendSortKey(c.sortKey[:0], c.Fields[i].Type, rowkey.String(field))
		dst = rowkey.AppendString(dst, c.sortKey)
	}
	return append(dst, key...)
}

// FromSortable is the inverse of AppendSortable, and returns a part of its argument. It may be
// called concurrently.
func (c *KeyEncoder) FromSortable(sortable []byte) (key []byte) {
	if c.SortsByBytes() {
		return sortable
	}
	n, err := c.Decoder.Len(sortable)
	if err != nil {
		panic(err) // impossible in a segment with a valid checksum
	}
	return sortable[n:]
}

// split appends 0 and the end of each field.
func (c *KeyEncoder) split(key string, ends []int) []int {
	ends, err := c.Decoder.Split(unsafe.Slice(unsafe.StringData(key), len(key)), append(ends, 0))
	if err != nil {
		panic(err) // impossible in a segment with a valid checksum
	}
	return ends
}

// Last decodes the last field of each key into an array, which the caller must release.
func (c *KeyEncoder) Last(keys []string) arrow.Array {
	f := len(c.Fields) - 1
	if c.out == nil {
		c.out = batch.NewBuilder(arrow.NewSchema(c.Fields[f:], nil))
	}
	k := &operator.KeyFields{Out: c.out, At: -f, First: f}
	for _, key := range keys {
		if err := c.Decoder.AppendTo(unsafe.Slice(unsafe.StringData(key), len(key)), k); err != nil {
			panic(err) // impossible in a segment with a valid checksum
		}
	}
	return c.out.Build()[0]
}
