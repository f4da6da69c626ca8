package rowkey

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/internal/base"
)

// Decoder decodes keys. It is safe for concurrent use.
type Decoder struct{ fields []arrow.Field }

// NewDecoder returns a decoder for keys with the given fields.
func NewDecoder(fields []arrow.Field) (*Decoder, error) {
	if _, err := NewEncoder(fields); err != nil {
		return nil, err
	}
	return &Decoder{fields}, nil
}

var errMalformed = errors.New("malformed bytes")

// Decode sets dst, which has one element per field, to the values of a key: nil, bool, int64
// (signed integers, dates in days, timestamps in microseconds), uint64, float64, string, []byte or
// decimal128.Num. Bytes after the last field are ignored. If the key is malformed, the error is of
// kind Corrupt.
func (d *Decoder) Decode(key []byte, dst []any) error {
	_, err := d.decode(key, dst)
	return err
}

// Len returns the length of the key at the start of b.
func (d *Decoder) Len(b []byte) (int, error) {
	at := 0
	for _, f := range d.fields {
		n, err := fieldLen(f.Type, b[at:])
		if err != nil {
			return 0, d.malformed(f, err)
		}
		at += n
	}
	return at, nil
}

func (d *Decoder) malformed(f arrow.Field, err error) error {
	return base.WithKind(base.Corrupt, fmt.Errorf("decode key field %q: %w", f.Name, err))
}

func (d *Decoder) decode(key []byte, dst []any) (int, error) {
	at := 0
	for i, f := range d.fields {
		n, err := fieldLen(f.Type, key[at:])
		if err != nil {
			return 0, d.malformed(f, err)
		}
		dst[i] = decodeField(f.Type, key[at:at+n])
		at += n
	}
	return at, nil
}

// fieldLen returns the length of the field at the start of b, including its first byte.
func fieldLen(t arrow.DataType, b []byte) (int, error) {
	if len(b) == 0 {
		return 0, errMalformed
	}
	if b[0] == null {
		return 1, nil
	}
	if b[0] != value {
		return 0, errMalformed
	}
	n := 9
	switch t.ID() {
	case arrow.NULL:
		return 0, errMalformed
	case arrow.BOOL:
		n = 2
	case arrow.DECIMAL128:
		n = 17
	case arrow.STRING, arrow.BINARY:
		return textLen(b)
	}
	if len(b) < n {
		return 0, errMalformed
	}
	return n, nil
}

// textLen returns the length of a field of text or binary data at the start of b.
func textLen(b []byte) (int, error) {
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

// Split appends the position at which each field of a key ends to ends. Text, Int and Value read the
// fields between them.
func (d *Decoder) Split(key []byte, ends []int) ([]int, error) {
	at := 0
	for _, f := range d.fields {
		n, err := fieldLen(f.Type, key[at:])
		if err != nil {
			return ends, d.malformed(f, err)
		}
		at += n
		ends = append(ends, at)
	}
	return ends, nil
}

// String returns the value of a field of text, given exactly its bytes. It shares their memory. Null is
// empty text.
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

// Int returns the value of a field with a signed integer, given exactly its bytes. Null is 0.
func Int(field string) int64 {
	if field[0] == null {
		return 0
	}
	b := []byte(field[1:9])
	return int64(binary.BigEndian.Uint64(b) ^ sign)
}

// Value returns the value of field i, as Decode does, given exactly its bytes.
func (d *Decoder) Value(i int, field string) any { return decodeField(d.fields[i].Type, []byte(field)) }

// decodeField returns the value of a field, given exactly its bytes.
func decodeField(t arrow.DataType, b []byte) any {
	if b[0] == null {
		return nil
	}
	switch t.ID() {
	case arrow.BOOL:
		return b[1] != 0
	case arrow.UINT8, arrow.UINT16, arrow.UINT32, arrow.UINT64:
		return binary.BigEndian.Uint64(b[1:])
	case arrow.FLOAT32, arrow.FLOAT64:
		return floatOf(binary.BigEndian.Uint64(b[1:]))
	case arrow.STRING:
		if text := b[1 : len(b)-2]; bytes.IndexByte(text, 0) < 0 {
			return string(text)
		}
		return string(unescape(b[1 : len(b)-2]))
	case arrow.BINARY:
		return unescape(b[1 : len(b)-2])
	case arrow.DECIMAL128:
		return decimal128.New(int64(binary.BigEndian.Uint64(b[1:])^sign), binary.BigEndian.Uint64(b[9:]))
	}
	return int64(binary.BigEndian.Uint64(b[1:]) ^ sign)
}

// floatOf is the inverse of orderedFloat.
func floatOf(u uint64) float64 {
	switch {
	case u == math.MaxUint64:
		return math.NaN()
	case u&sign != 0:
		return math.Float64frombits(u &^ sign)
	}
	return math.Float64frombits(^u)
}

// unescape returns a copy of b in which each 0x00 0xff is 0x00.
func unescape(b []byte) []byte {
	out := make([]byte, 0, len(b))
	for i := 0; i < len(b); i++ {
		out = append(out, b[i])
		if b[i] == 0 {
			i++
		}
	}
	return out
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
		n, err := fieldLen(f.Type, key[at:])
		if err != nil {
			return d.malformed(f, err)
		}
		appendField(f.Type, key[at:at+n], a, i)
		at += n
	}
	return nil
}

func appendField(t arrow.DataType, b []byte, a Appender, col int) {
	if b[0] == null {
		a.AppendNull(col)
		return
	}
	switch t.ID() {
	case arrow.BOOL:
		a.AppendBool(col, b[1] != 0)
	case arrow.UINT8, arrow.UINT16, arrow.UINT32, arrow.UINT64:
		a.AppendInt(col, int64(binary.BigEndian.Uint64(b[1:])))
	case arrow.FLOAT32, arrow.FLOAT64:
		a.AppendFloat(col, floatOf(binary.BigEndian.Uint64(b[1:])))
	case arrow.STRING, arrow.BINARY:
		v := b[1 : len(b)-2]
		if bytes.IndexByte(v, 0) >= 0 {
			v = unescape(v)
		}
		a.AppendBytes(col, v)
	case arrow.DECIMAL128:
		a.AppendDecimal(col, decodeField(t, b).(decimal128.Num))
	default:
		a.AppendInt(col, int64(binary.BigEndian.Uint64(b[1:])^sign))
	}
}
