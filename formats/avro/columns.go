package avro

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/numeric"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/formats/internal/schemas"
)

// columnType returns the lossless column type for a scalar schema.
func columnType(s *schema) arrow.DataType {
	if s.timeUnit != 0 {
		return types.Time
	}
	if s.logical == "uuid" {
		return types.UUID
	}
	switch s.kind {
	case boolean:
		return arrow.FixedWidthTypes.Boolean
	case integer:
		if s.logical == "date" {
			return arrow.FixedWidthTypes.Date32
		}
		return arrow.PrimitiveTypes.Int32
	case long:
		if strings.HasPrefix(s.logical, "local-") {
			return types.Timestamp
		}
		if s.logical != "" {
			return types.TimestampTZ
		}
		return arrow.PrimitiveTypes.Int64
	case float:
		return arrow.PrimitiveTypes.Float32
	case double:
		return arrow.PrimitiveTypes.Float64
	case octets, fixed:
		if s.logical == "decimal" && s.digits > numeric.MaxPrecision {
			return types.Numeric
		}
		if s.logical == "decimal" {
			return types.DeclaredNumeric(s.digits, s.scale)
		}
		if s.logical == "" {
			return arrow.BinaryTypes.Binary
		}
	}
	return arrow.BinaryTypes.String
}

// read appends the next value of a message to a column.
type read func(to *batch.Builder, in *input)

// scalarReader compiles the conversion of a scalar, or of any value to a string column.
func scalarReader(s *schema, c *formats.Column) (read, error) {
	id := c.Type.ID()
	switch {
	case s.kind == null:
		return func(to *batch.Builder, in *input) { appendNull(to, in, c) }, nil
	case id == arrow.STRING:
		text := textReader(s, stringStyle)
		return func(to *batch.Builder, in *input) { to.AppendBytes(c.At, text(in)) }, nil
	case s.kind == str && id == arrow.BINARY: // Avro widens strings to bytes
		return func(to *batch.Builder, in *input) { to.AppendBytes(c.At, in.bytes()) }, nil
	// As in JSON, a string is parsed as the column's type, and a character type accepts any value.
	case s.kind == str, types.IsText(c.Type), s.kind == enum && types.IsExtension(c.Type):
		return parsingReader(textReader(s, stringStyle), c), nil
	case types.IsBigNumeric(c.Type) && types.IsNumeric(columnType(s)):
		return parsingReader(textReader(s, jsonStyle), c), nil
	case types.Is(c.Type, types.UUID) && (s.kind == octets || s.kind == fixed) && s.logical != "decimal":
		return func(to *batch.Builder, in *input) {
			id := in.blob(s)
			if in.err != nil {
				return
			}
			if err := schemas.AppendUUID(to, c, id); err != nil {
				in.fail(err)
			}
		}, nil
	case id == arrow.BINARY && (s.kind == octets || s.kind == fixed):
		return func(to *batch.Builder, in *input) { to.AppendBytes(c.At, in.blob(s)) }, nil
	case id == arrow.BOOL && s.kind == boolean:
		return func(to *batch.Builder, in *input) { to.AppendBool(c.At, in.boolean()) }, nil
	case id == arrow.TIME64 && s.timeUnit != 0:
		return timeOfDayReader(s, c), nil
	case types.IsInterval(c.Type) && s.kind == fixed:
		return durationReader(s, c), nil
	case id == arrow.DATE32 && s.logical == "date":
		return func(to *batch.Builder, in *input) { to.AppendInt(c.At, in.long()) }, nil
	case id == arrow.TIMESTAMP && s.kind == long && s.logical != "":
		return func(to *batch.Builder, in *input) { to.AppendInt(c.At, in.micros(s)) }, nil
	case id == arrow.DECIMAL128 && (s.logical == "decimal" || s.kind == integer || s.kind == long):
		return decimalReader(s, c), nil
	case arrow.IsInteger(id) && (s.kind == integer || s.kind == long):
		return integerReader(c), nil
	case arrow.IsInteger(id) && s.logical == "decimal": // as generated for uint64
		return parsingReader(textReader(s, jsonStyle), c), nil
	case arrow.IsFloating(id) && s.kind == integer, arrow.IsFloating(id) && s.kind == long:
		return func(to *batch.Builder, in *input) { to.AppendFloat(c.At, float64(in.long())) }, nil
	case arrow.IsFloating(id) && s.kind == float:
		return func(to *batch.Builder, in *input) { to.AppendFloat(c.At, in.float()) }, nil
	case arrow.IsFloating(id) && s.kind == double:
		return func(to *batch.Builder, in *input) { to.AppendFloat(c.At, in.double()) }, nil
	}
	return nil, formats.BadValue(c.Name, "column %q is %s, but its values are of the Avro type %s", c.Name,
		types.Name(c.Type), s)
}

// String returns the type for messages.
func (s *schema) String() string {
	switch {
	case s.logical != "":
		return fmt.Sprintf("%s (%s)", s.kind, s.logical)
	case s.name != "":
		return string(s.kind) + " " + s.name
	}
	return string(s.kind)
}

func appendNull(to *batch.Builder, in *input, c *formats.Column) {
	if err := formats.AppendNull(to, c); err != nil {
		in.fail(err)
	}
}

func integerReader(c *formats.Column) read {
	lo, hi := int64(math.MinInt64), int64(math.MaxInt64)
	bits, unsigned := c.Type.(arrow.FixedWidthDataType).BitWidth(), arrow.IsUnsignedInteger(c.Type.ID())
	switch {
	case unsigned && bits < 64:
		lo, hi = 0, 1<<bits-1
	case unsigned:
		lo = 0
	case bits < 64:
		lo, hi = -1<<(bits-1), 1<<(bits-1)-1
	}
	return func(to *batch.Builder, in *input) {
		v := in.long()
		if v < lo || v > hi {
			in.fail(formats.BadValue(c.Name, "column %q: %d is not a valid %s", c.Name, v, types.Name(c.Type)))
		}
		to.AppendInt(c.At, v)
	}
}

func timeOfDayReader(s *schema, c *formats.Column) read {
	return func(to *batch.Builder, in *input) {
		v := in.long()
		if v < 0 || v > types.MicrosPerDay/s.timeUnit {
			in.fail(formats.BadValue(c.Name, "column %q: %d is out of range for a time of day", c.Name, v))
		}
		to.AppendInt(c.At, v*s.timeUnit)
	}
}

// durationReader reads the logical type duration: unsigned months, days and milliseconds.
func durationReader(s *schema, c *formats.Column) read {
	return func(to *batch.Builder, in *input) {
		var parts [3]uint32
		b := in.blob(s)
		n, err := binary.Decode(b, binary.LittleEndian, parts[:])
		v, ok := calendar.NewInterval(int64(parts[0]), int64(parts[1]), int64(parts[2])*1000)
		if err != nil || n != len(b) || !ok {
			in.fail(formats.BadValue(c.Name, "column %q has no valid duration", c.Name))
		}
		to.Append(c.At, types.IntervalValue(v))
	}
}

func decimalReader(s *schema, c *formats.Column) read {
	t := c.Type.(*arrow.Decimal128Type)
	return func(to *batch.Builder, in *input) {
		v, ok := in.decimal(s)
		if ok {
			var exact bool
			v, exact, ok = decimal.Rescale(v, s.scale, t.Scale)
			ok = ok && (exact || formats.IsSQL(c.Field)) && decimal.Fits(v, t.Precision)
		}
		if !ok {
			in.fail(formats.BadValue(c.Name, "column %q: the value does not fit %s", c.Name, types.Name(t)))
		}
		to.AppendDecimal(c.At, v)
	}
}

// textReader reads any type as text: strings and symbols verbatim, timestamps as RFC 3339, and other
// values as JSON. The text is valid until the next read.
func textReader(s *schema, how style) func(*input) []byte {
	switch {
	case s.kind == str, s.kind == octets && s.logical == "":
		return (*input).text
	case s.kind == enum:
		return func(in *input) []byte {
			in.buf = append(in.buf[:0], in.symbol(s)...)
			return in.buf
		}
	}
	return func(in *input) []byte {
		in.buf = in.appendJSON(in.buf[:0], s, how)
		if b := in.buf; len(b) > 1 && b[0] == '"' { // a time, a UUID or NaN, which have no escapes
			return b[1 : len(b)-1]
		}
		return in.buf
	}
}

// parsingReader parses the text of a value as the column's type.
func parsingReader(text func(*input) []byte, c *formats.Column) read {
	return func(to *batch.Builder, in *input) {
		b := text(in)
		if in.err != nil {
			return
		}
		if err := formats.AppendText(to, c, b); err != nil {
			in.fail(err)
		}
	}
}

// blob reads bytes or a fixed.
func (in *input) blob(s *schema) []byte {
	if s.kind == fixed {
		return in.take(s.size)
	}
	return in.bytes()
}

// micros reads a timestamp. Nanoseconds are rounded down.
func (in *input) micros(s *schema) int64 {
	v := in.long()
	switch s.logical[len(s.logical)-5:] {
	case "illis":
		if v > math.MaxInt64/1000 || v < math.MinInt64/1000 {
			in.invalid("%d is not a valid time in milliseconds", v)
		}
		return v * 1000
	case "nanos":
		return (v - (v%1000+1000)%1000) / 1000
	}
	return v
}

// decimal reads an unscaled big-endian decimal, int or long, and reports whether it fits 128 bits.
func (in *input) decimal(s *schema) (v decimal.Num, ok bool) {
	if s.kind == integer || s.kind == long {
		return decimal128.FromI64(in.long()), true
	}
	b := in.blob(s)
	negative := len(b) > 0 && b[0] >= 0x80
	sign := byte(0)
	if negative {
		sign = 0xff
	}
	for len(b) > 16 && b[0] == sign {
		b = b[1:]
	}
	if len(b) > 16 || (len(b) == 16 && (b[0] >= 0x80) != negative) {
		return v, false
	}
	hi, lo := int64(int8(sign)), uint64(int64(int8(sign)))
	for _, x := range b {
		hi, lo = hi<<8|int64(lo>>56), lo<<8|uint64(x)
	}
	return decimal128.New(hi, lo), true
}

// wideDecimal reads a decimal with any number of digits.
func (in *input) wideDecimal(s *schema) numeric.Number {
	b := in.blob(s)
	if len(b) > numeric.MaxWholeDigits/3 || s.scale > numeric.MaxScale { // a byte has fewer than three digits
		in.invalid("a decimal has too many digits")
		return numeric.Number{}
	}
	n := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	return numeric.FromBig(n, s.scale)
}
