package rowkey

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base"
)

// Decoder decodes keys. It is safe for concurrent use.
type Decoder struct{ fields []field }

type field struct {
	name   string
	layout types.Layout
	binary bool // Decode returns []byte instead of string
}

// NewDecoder returns a decoder for keys with the given fields.
func NewDecoder(fields []arrow.Field) (*Decoder, error) {
	if _, err := NewEncoder(fields); err != nil {
		return nil, err
	}
	d := &Decoder{}
	for _, f := range fields {
		d.fields = append(d.fields, field{f.Name, types.LayoutOf(f.Type), f.Type.ID() == arrow.BINARY})
	}
	return d, nil
}

var errMalformed = errors.New("malformed bytes")

// Decode sets dst, which has one element per field, to the physical values of a key: nil, bool,
// int64, uint64, float64, decimal128.Num, string, or []byte for binary. It ignores trailing bytes.
// A malformed key is an error of kind Corrupt.
func (d *Decoder) Decode(key []byte, dst []any) error {
	for i, f := range d.fields {
		n, err := fieldLen(f.layout, key)
		if err != nil {
			return d.malformed(f, err)
		}
		dst[i], key = decodeField(f, key[:n]), key[n:]
	}
	return nil
}

// Len returns the length of the key at the start of b.
func (d *Decoder) Len(b []byte) (int, error) {
	at := 0
	for _, f := range d.fields {
		n, err := fieldLen(f.layout, b[at:])
		if err != nil {
			return 0, d.malformed(f, err)
		}
		at += n
	}
	return at, nil
}

func (d *Decoder) malformed(f field, err error) error {
	return base.WithKind(base.Corrupt, fmt.Errorf("decode key field %q: %w", f.name, err))
}

// fieldLen returns the encoded length of the field at the start of b, including its null marker.
func fieldLen(layout types.Layout, b []byte) (int, error) {
	if len(b) == 0 {
		return 0, errMalformed
	}
	if b[0] == null {
		return 1, nil
	}
	if b[0] != value {
		return 0, errMalformed
	}
	n := intWidth
	switch layout {
	case types.Null:
		return 0, errMalformed
	case types.Bool:
		n = 2
	case types.Decimal:
		n = 17
	case types.Bytes:
		return stringLen(b)
	}
	if len(b) < n {
		return 0, errMalformed
	}
	return n, nil
}

// stringLen returns the encoded length of the byte string at the start of b.
func stringLen(b []byte) (int, error) {
	for i := 1; ; i += 2 {
		n := bytes.IndexByte(b[i:], 0)
		if i += n; n < 0 || i+1 == len(b) {
			return 0, errMalformed
		}
		switch b[i+1] {
		case 1:
			return i + 2, nil
		case 0xff:
		default:
			return 0, errMalformed
		}
	}
}

// Split appends the end offset of each field of a key to ends. Pass the resulting substrings to
// String, Int or Value.
func (d *Decoder) Split(key []byte, ends []int) ([]int, error) {
	at := 0
	for _, f := range d.fields {
		n, err := fieldLen(f.layout, key[at:])
		if err != nil {
			return ends, d.malformed(f, err)
		}
		at += n
		ends = append(ends, at)
	}
	return ends, nil
}

// String decodes a single string field, and returns "" for null. The result may alias field.
func String(field string) string {
	if field[0] == null {
		return ""
	}
	text := field[1 : len(field)-2]
	if strings.IndexByte(text, 0) < 0 {
		return text
	}
	return string(unescape([]byte(text)))
}

// Int decodes a single field with the layout Int, and returns 0 for null.
func Int(field string) int64 {
	if field[0] == null {
		return 0
	}
	b := []byte(field[1:9])
	return int64(binary.BigEndian.Uint64(b) ^ sign)
}

// Value decodes field number i like Decode.
func (d *Decoder) Value(i int, field string) any { return decodeField(d.fields[i], []byte(field)) }

// decodeField decodes b, which is exactly one field.
func decodeField(f field, b []byte) any {
	if b[0] == null {
		return nil
	}
	switch f.layout {
	case types.Bool:
		return b[1] != 0
	case types.Uint:
		return binary.BigEndian.Uint64(b[1:])
	case types.Float:
		return types.FloatOfOrdered(binary.BigEndian.Uint64(b[1:]))
	case types.Bytes:
		if f.binary {
			return bytes.Clone(unescape(b[1 : len(b)-2]))
		}
		return string(unescape(b[1 : len(b)-2]))
	case types.Decimal:
		return decodeDecimal(b)
	case types.Int:
		return int64(binary.BigEndian.Uint64(b[1:]) ^ sign)
	}
	return nil
}

func decodeDecimal(b []byte) decimal128.Num {
	return decimal128.New(int64(binary.BigEndian.Uint64(b[1:])^sign), binary.BigEndian.Uint64(b[9:]))
}

// unescape replaces each 0x00 0xff with 0x00. The result may alias b.
func unescape(b []byte) []byte {
	if bytes.IndexByte(b, 0) < 0 {
		return b
	}
	return bytes.ReplaceAll(b, []byte{0, 0xff}, []byte{0})
}

// Appender receives decoded values by column. batch.Builder implements it.
type Appender interface {
	AppendNull(col int)
	AppendBool(col int, v bool)
	AppendInt(col int, v int64)
	AppendFloat(col int, v float64)
	AppendBytes(col int, v []byte)
	AppendDecimal(col int, v decimal128.Num)
}

// AppendTo appends the fields of a key to the columns of a, starting at column 0. Unsigned integers
// are passed as int64 with the same bits.
func (d *Decoder) AppendTo(key []byte, a Appender) error {
	at := 0
	for i, f := range d.fields {
		n, err := fieldLen(f.layout, key[at:])
		if err != nil {
			return d.malformed(f, err)
		}
		appendField(f.layout, key[at:at+n], a, i)
		at += n
	}
	return nil
}

func appendField(layout types.Layout, b []byte, a Appender, col int) {
	if b[0] == null {
		a.AppendNull(col)
		return
	}
	switch layout {
	case types.Bool:
		a.AppendBool(col, b[1] != 0)
	case types.Uint:
		a.AppendInt(col, int64(binary.BigEndian.Uint64(b[1:])))
	case types.Float:
		a.AppendFloat(col, types.FloatOfOrdered(binary.BigEndian.Uint64(b[1:])))
	case types.Bytes:
		a.AppendBytes(col, unescape(b[1:len(b)-2]))
	case types.Decimal:
		a.AppendDecimal(col, decodeDecimal(b))
	case types.Int:
		a.AppendInt(col, int64(binary.BigEndian.Uint64(b[1:])^sign))
	}
}
