package rowstore

import (
	"encoding/binary"
	"math/bits"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
)

// input is the bound batch, decomposed into the words and strings that layouts store.
type input struct {
	fields  []field
	words   []wordVector
	strings []*field // the fields with the layout Bytes
}

// field is one column of the bound batch. Its Type and Layout are set even before the first batch.
type field struct {
	vector.Vector
	index  int // in input.strings or input.words; a decimal also has the following word
	column int // in batches, or -1; see Rows.MapColumns
}

// wordVector holds one word of each input row.
type wordVector struct {
	values   []int64
	nulls    []bool // nil if there are none
	nullable bool   // false for the lower half of a decimal, which stores no null flag
	float    bool
	unused   bool // its field has no column
}

func (w *wordVector) isNull(row int32) bool { return w.nulls != nil && w.nulls[row] }

func floatWords(v []float64) []int64 { return vector.FromBytes[int64](vector.AsBytes(v)) }

func newInput(fields []arrow.Field) input {
	in := input{fields: make([]field, len(fields))}
	for i, f := range fields {
		x := &in.fields[i]
		x.Type, x.Layout, x.index = f.Type, types.LayoutOf(f.Type), len(in.words)
		x.column = i
		switch x.Layout {
		case types.Null:
		case types.Bytes:
			x.index, in.strings = len(in.strings), append(in.strings, x)
		case types.Decimal:
			in.words = append(in.words, wordVector{nullable: f.Nullable}, wordVector{})
		case types.Bool, types.Int, types.Uint, types.Float:
			in.words = append(in.words, wordVector{nullable: f.Nullable, float: x.Layout == types.Float})
		default:
			panic("rowstore: unsupported column type " + f.Type.String())
		}
	}
	return in
}

func (in *input) bind(columns []arrow.Array) {
	for i := range in.fields {
		f := &in.fields[i]
		switch {
		case f.column >= 0:
			f.Reset(columns[f.column])
		case f.Len < columns[0].Len():
			f.Reset(batch.Nulls(f.Type, columns[0].Len())) // serves all batches up to this size
		default:
			continue
		}
		switch f.Layout {
		case types.Null, types.Bytes:
			continue
		case types.Decimal:
			upper, lower := &in.words[f.index], &in.words[f.index+1]
			upper.values, lower.values, lower.nulls = upper.values[:0], lower.values[:0], f.Nulls
			for _, d := range f.Decimals {
				upper.values = append(upper.values, d.HighBits())
				lower.values = append(lower.values, int64(d.LowBits()))
			}
		case types.Float:
			in.words[f.index].values = floatWords(f.Floats)
		default:
			in.words[f.index].values = f.AsInts()
		}
		in.words[f.index].nulls = f.Nulls
	}
}

// stringsSize returns the encoded size of a row's strings.
func (in *input) stringsSize(row int32) int {
	n := len(in.strings) // the first byte of each uvarint
	for _, f := range in.strings {
		if !f.IsNull(int(row)) {
			size := len(f.Bytes(int(row)))
			n += size + (bits.Len(uint(size+1))-1)/7
		}
	}
	return n
}

// encodeStrings writes a row's strings to dst, which must have stringsSize bytes.
func (in *input) encodeStrings(dst []byte, row int32) {
	for _, f := range in.strings {
		if f.IsNull(int(row)) {
			dst[0] = 0
			dst = dst[1:]
			continue
		}
		v := f.Bytes(int(row))
		n := binary.PutUvarint(dst, uint64(len(v))+1)
		dst = dst[n+copy(dst[n:], v):]
	}
}

// nextString decodes the first of a row's encoded strings. Empty or truncated input yields null.
func nextString(encoded string) (v string, null bool, rest string) {
	n := uint64(0)
	for i := range len(encoded) {
		n |= uint64(encoded[i]&0x7f) << (7 * uint(i))
		if encoded[i] < 0x80 {
			rest = encoded[i+1:]
			break
		}
	}
	if n == 0 || uint64(len(rest)) < n-1 {
		return "", true, rest
	}
	return rest[:n-1], false, rest[n-1:]
}
