package debezium

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/expr/jsontext"
)

// The values of Options.Encodings.
const (
	seconds, millis, micros, nanos = "s", "ms", "us", "ns"
	asBase64, asString             = "base64", "string"
)

var units = map[string]time.Duration{
	seconds: time.Second,
	millis:  time.Millisecond,
	micros:  time.Microsecond,
	nanos:   time.Nanosecond,
}

// converter undoes Debezium's encodings for the values of one column.
type converter struct {
	encoding string // for values without a schema; may be empty
	guessed  bool   // the encoding comes from a sample, not from the user
	embedded bool   // without a schema, a string in a json column holds a document
	anyCase  bool   // see formats.IgnoresCase
}

// physical decodes a time or a binary decimal that a column of type t holds as it is, and reports
// whether v is one. All other values, and all errors, are left to append.
func (c converter) physical(v []byte, t arrow.DataType, s *Schema) (types.Value, bool) {
	if d, ok := t.(*arrow.Decimal128Type); ok {
		encoded, scale, ok := c.binaryDecimal(v, t, s)
		if !ok || scale != d.Scale {
			return types.Value{}, false
		}
		n, ok := shortUnscaled(encoded)
		return types.Value{Decimal: n}, ok && decimal.Fits(n, d.Precision)
	}
	n, ok := integer(v)
	if !ok || !isTemporal(t) {
		return types.Value{}, false
	}
	return c.physicalTime(n, t, s)
}

// physicalTime is like physical for an integer and a temporal type.
func (c converter) physicalTime(n int64, t arrow.DataType, s *Schema) (types.Value, bool) {
	n, logical, err := c.timeOf(n, t, s)
	return types.Value{Int: n}, err == nil && logical.ID() == t.ID() && isOrdinaryTime(n, t)
}

// isOrdinaryTime reports whether a value of a temporal type lies well within the years 1 to 9999, which
// every column accepts.
func isOrdinaryTime(n int64, t arrow.DataType) bool {
	const firstDay, lastDay = -719_000, 2_932_000
	if !isDate(t) {
		n /= (24 * time.Hour).Microseconds()
	}
	return n > firstDay && n < lastDay
}

// append converts v, which must be valid JSON, to the JSON that formats.JSONValues expects for a column
// of type t. It passes on values that it does not recognize, which that decoder then accepts or rejects.
func (c converter) append(dst, v []byte, t arrow.DataType, s *Schema) ([]byte, error) {
	encoded := s != nil && s.Type != "string"
	isString := types.IsString(t) || types.IsText(t)
	if encoded && (types.IsJSON(t) || (isString && s.Name != jsonName)) {
		t = s.columnType() // show the logical value
	}
	switch embedded := (s == nil && c.embedded) || (s != nil && s.Type == "string"); {
	case v[0] == 'n' || types.IsString(t):
	case types.IsNumeric(t):
		return c.appendNumber(dst, v, t, s)
	case v[0] == '"' && (types.IsNested(t) || (types.IsJSON(t) && embedded)):
		if document, ok := jsontext.Valid(jsontext.Unquote(v)); ok {
			v = document
		}
	case types.IsNested(t) && (v[0] == '{' || v[0] == '['):
		return c.appendChildren(dst, v, t, s)
	case types.IsInterval(t) && isNumber(v):
		return append(append(append(dst, '"'), v...), ` microseconds"`...), nil
	case isTemporal(t):
		return c.appendTime(dst, v, t, s)
	case t.ID() == arrow.BOOL && (string(v) == "0" || string(v) == "1"): // MySQL's TINYINT(1)
		return strconv.AppendBool(dst, v[0] == '1'), nil
	}
	return append(dst, v...), nil
}

func (c converter) appendChildren(dst, v []byte, t arrow.DataType, s *Schema) (_ []byte, err error) {
	dst = append(dst, v[0])
	children := types.Children(t)
	for name, child := range jsontext.Children(v) {
		i, ok := len(children)-1, true
		if fields, isStruct := t.(*arrow.StructType); isStruct {
			i, _ = formats.Match(text.UnsafeString(name), c.anyCase, len(children), // no two differ only in case
				func(i int) string { return fields.Field(i).Name })
			ok = i >= 0
		}
		if !ok {
			continue
		}
		if v[0] == '{' {
			dst = appendName(dst, text.UnsafeString(name))
		}
		if dst, err = c.append(dst, child, children[i], s.child(text.UnsafeString(name))); err != nil {
			return dst, err
		}
		dst = append(dst, ',')
	}
	return jsontext.Close(dst, v[len(v)-1]), nil
}

func appendName(dst []byte, name string) []byte {
	return append(jsontext.AppendJSONString(dst, name), ':')
}

var errDecimalEncoding = errors.New("may be a number or base64: set the column's encoding to string or base64")

// appendNumber handles all values of decimal.handling.mode.
func (c converter) appendNumber(dst, v []byte, t arrow.DataType, s *Schema) ([]byte, error) {
	if encoded, scale, ok := c.binaryDecimal(v, t, s); ok {
		return appendUnscaled(dst, encoded, scale)
	}
	if v[0] != '"' {
		return append(dst, v...), nil
	}
	switch content := jsontext.Unquote(v); c.encodingOf(content, s) {
	case "":
		return dst, errDecimalEncoding
	case asBase64:
		return dst, errors.New("is not a number: if it is a decimal in base64, declare the column with its exact scale")
	default:
		if isNumber(content) {
			v = bytes.TrimSpace(content)
		}
	}
	return append(dst, v...), nil
}

// binaryDecimal reports whether v is a decimal in base64 whose scale is known.
func (c converter) binaryDecimal(v []byte, t arrow.DataType, s *Schema) (encoded []byte, scale int32, ok bool) {
	if v[0] != '"' {
		scale, encoded, ok = variableDecimal(v)
		return encoded, scale, ok
	}
	encoded = jsontext.Unquote(v)
	if s != nil && s.Name == DecimalName {
		return encoded, s.parameter("scale"), true
	}
	if c.encodingOf(encoded, s) == asBase64 && isDecimal(t) && types.Precision(t) > 0 {
		return encoded, types.MaxScale(t), true
	}
	return nil, 0, false
}

// encodingOf returns the encoding of a number in a string without the schema of a decimal, or "" if it is
// unknown.
func (c converter) encodingOf(content []byte, s *Schema) string {
	if s != nil {
		return asString
	}
	if certain := decimalEncoding(content); certain == asString || c.encoding == "" {
		return certain
	}
	return c.encoding
}

func isNumber(v []byte) bool {
	v, ok := jsontext.Valid(v)
	return ok && strings.IndexByte(`"{[tfn`, v[0]) < 0
}

// decimalEncoding returns the encoding of a decimal in a string, or "" if both are possible.
func decimalEncoding(content []byte) string {
	var buf [32]byte
	_, err := base64.StdEncoding.AppendDecode(buf[:0], content)
	switch {
	case err != nil || string(content) == "Infinity":
		return asString
	case len(bytes.Trim(content, "0123456789")) > 0: // Debezium writes no exponents
		return asBase64
	}
	return ""
}

// variableDecimal recognizes a decimal with its own scale, such as {"scale":2,"value":"BNI="}.
func variableDecimal(v []byte) (scale int32, unscaled []byte, ok bool) {
	if v[0] != '{' {
		return 0, nil, false
	}
	for name, value := range jsontext.Children(v) {
		switch n, isInteger := integer(value); {
		case string(name) == "scale" && isInteger && n == int64(int16(n)):
			scale, ok = int32(n), true
		case string(name) == "value" && value[0] == '"':
			unscaled = jsontext.Unquote(value)
		default:
			return 0, nil, false
		}
	}
	return scale, unscaled, ok && unscaled != nil
}

// maxUnscaled bounds the bytes and the scale of a decimal, and thus the cost of formatting it.
const maxUnscaled = 1000

// appendUnscaled appends a decimal whose digits are a big-endian two's complement integer in base64.
func appendUnscaled(dst, encoded []byte, scale int32) ([]byte, error) {
	b, err := base64.StdEncoding.AppendDecode(nil, encoded)
	if err != nil || len(b) == 0 || max(len(b), int(scale), -int(scale)) > maxUnscaled {
		return dst, errors.New("is not a decimal in base64")
	}
	n := new(big.Int).SetBytes(b)
	if b[0] >= 0x80 {
		n.Sub(new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))), n)
		dst = append(dst, '-')
	}
	digits := n.String()
	if scale <= 0 {
		return append(append(dst, digits...), strings.Repeat("0", int(-scale)*n.Sign())...), nil
	}
	digits = strings.Repeat("0", max(0, int(scale)+1-len(digits))) + digits
	point := len(digits) - int(scale)
	return append(append(append(dst, digits[:point]...), '.'), digits[point:]...), nil
}

// shortUnscaled decodes the digits of a decimal, as for appendUnscaled, if they have at most eight bytes.
func shortUnscaled(encoded []byte) (_ decimal.Num, ok bool) {
	var buf [9]byte
	if len(encoded) > base64.StdEncoding.EncodedLen(len(buf)) {
		return decimal.Num{}, false
	}
	size, err := base64.StdEncoding.Decode(buf[:], encoded)
	n := int64(binary.BigEndian.Uint64(buf[:])) >> max(64-8*size, 0)
	return decimal128.FromI64(n), err == nil && size > 0 && size <= 8
}

func isTemporal(t arrow.DataType) bool {
	return isDate(t) || isTimeOfDay(t) || t.ID() == arrow.TIMESTAMP
}
func isDate(t arrow.DataType) bool      { return t.ID() == arrow.DATE32 }
func isTimeOfDay(t arrow.DataType) bool { return t.ID() == arrow.TIME64 }

// integer parses a JSON integer.
func integer(v []byte) (int64, bool) {
	if len(v) == 0 || (v[0] != '-' && v[0]-'0' > 9) {
		return 0, false
	}
	if n, ok := shortDecimal(text.UnsafeString(v)); ok {
		return int64(n), true
	}
	n, err := strconv.ParseInt(text.UnsafeString(v), 10, 64)
	return n, err == nil
}

// infinity is the magnitude from which a timestamp in any unit stands for PostgreSQL's infinity.
const infinity = 9223372036825200000

// appendTime converts a number of days or of smaller units to a string.
func (c converter) appendTime(dst, v []byte, t arrow.DataType, s *Schema) ([]byte, error) {
	n, ok := integer(v)
	if !ok {
		if local, utc := bytes.CutSuffix(v, []byte(`Z"`)); utc && t.ID() != arrow.TIMESTAMP {
			return append(append(dst, local...), '"'), nil
		}
		return append(dst, v...), nil
	}
	n, t, err := c.timeOf(n, t, s)
	if err != nil {
		return dst, err
	}
	return types.AppendJSON(dst, t, types.Value{Int: n}), nil
}

// timeOf converts a number to days or microseconds. It also returns the type of the value, which is t
// unless the schema has another.
func (c converter) timeOf(n int64, t arrow.DataType, s *Schema) (int64, arrow.DataType, error) {
	unit := c.encoding
	if s != nil && isTemporal(s.columnType()) {
		t, unit = s.columnType(), semanticTypes[s.Name].unit
	} else if unit == "" && likelyUnit(n, t) != millis { // one such value may be microseconds in 1970
		unit = likelyUnit(n, t)
	} else if c.guessed && contradicts(n, t, unit) {
		return 0, nil, fmt.Errorf("is unlikely in the unit %s, which was inferred from a sample: "+
			"set the column's encoding to s, ms, us or ns", unit)
	}
	switch factor := units[unit].Microseconds(); {
	case isDate(t) && n <= -types.InfiniteDate/2, isDate(t) && n >= types.InfiniteDate/2:
		return 0, nil, errors.New("is out of range for days since 1970")
	case isDate(t) || n == 0:
	case n >= infinity || n <= -infinity:
		n = types.InfiniteTime * (n / infinity)
	case unit == nanos:
		n = time.Unix(0, n).UnixMicro()
	case factor == 0:
		return 0, nil, errors.New("has an unknown unit: set the column's encoding to s, ms, us or ns")
	case max(n, -n) > math.MaxInt64/factor:
		return 0, nil, fmt.Errorf("is out of range for the unit %s", unit)
	default:
		n *= factor
	}
	if isTimeOfDay(t) && (n < 0 || n > (24*time.Hour).Microseconds()) {
		return 0, nil, errors.New("is not a time of day: declare the column as bigint")
	}
	return n, t, nil
}

// placeholder stands for a large value that an update did not change (PostgreSQL's TOAST).
const placeholder = "__debezium_unavailable_value"

// placeholders holds its forms for strings, binary values, arrays and hstore, without white space.
var placeholders = func() map[string]bool {
	quoted := strconv.Quote(placeholder)
	encoded := strconv.Quote(base64.StdEncoding.EncodeToString([]byte(placeholder)))
	hstore := "{" + quoted + ":" + quoted + "}"
	return map[string]bool{
		quoted:                true,
		encoded:               true,
		"[" + quoted + "]":    true,
		"[" + encoded + "]":   true,
		hstore:                true,
		strconv.Quote(hstore): true,

		`["b68a35a7-17ad-35b3-af2a-ae46edb4545a"]`: true, // the name-based UUID

		strings.ReplaceAll(fmt.Sprint([]byte(placeholder)), " ", ","): true, // an integer for each byte
	}
}()

// isUnavailable reports whether v is a form of the placeholder.
func isUnavailable(v []byte) bool {
	const longest = 1024 // allows for indentation
	if len(v) < len(placeholder) || len(v) > longest {
		return false
	}
	if v[0] != '"' && bytes.ContainsAny(v, " \n") {
		v = bytes.Join(bytes.Fields(v), nil)
	}
	return placeholders[string(v)]
}

func (v Value) isUnavailable() bool {
	if v.Binary == nil {
		return isUnavailable(v.JSON)
	}
	s := v.Binary.Scalar.Bytes
	return len(s) >= len(placeholder) && slices.Contains(stringPlaceholders, s)
}

// stringPlaceholders holds the contents of the placeholders that are strings.
var stringPlaceholders = func() (contents []string) {
	for form := range placeholders {
		if content, err := strconv.Unquote(form); err == nil {
			contents = append(contents, content)
		}
	}
	return contents
}()
