package types

import (
	"encoding/base64"
	"math"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/decimal"
)

// Parse parses the text form of a value of type t, and reports whether s is valid. It rejects
// values that t cannot hold, such as a decimal with too many digits. Surrounding white space is
// ignored, except in character types and labels. The result may alias s.
func Parse(t arrow.DataType, s string) (Value, bool) {
	parse := Describe(t).parse
	if v, ok := parse(t, s); ok || IsText(t) || IsEnum(t) {
		return v, ok
	}
	return parse(t, strings.TrimSpace(s))
}

func parseBool(_ arrow.DataType, s string) (Value, bool) {
	if s == "1" || strings.EqualFold(s, "true") || strings.EqualFold(s, "t") {
		return Value{Int: 1}, true
	}
	return Value{}, s == "0" || strings.EqualFold(s, "false") || strings.EqualFold(s, "f")
}

func formatBool(dst []byte, _ arrow.DataType, v Value) []byte {
	return strconv.AppendBool(dst, v.Int != 0)
}

func intParser(bits int) func(arrow.DataType, string) (Value, bool) {
	return func(_ arrow.DataType, s string) (Value, bool) {
		v, err := strconv.ParseInt(s, 10, bits)
		return Value{Int: v}, err == nil
	}
}

func formatInt(dst []byte, _ arrow.DataType, v Value) []byte {
	return strconv.AppendInt(dst, v.Int, 10)
}

func uintParser(bits int) func(arrow.DataType, string) (Value, bool) {
	return func(_ arrow.DataType, s string) (Value, bool) {
		v, err := strconv.ParseUint(strings.TrimPrefix(s, "+"), 10, bits)
		return Value{Int: int64(v)}, err == nil
	}
}

func formatUint(dst []byte, _ arrow.DataType, v Value) []byte {
	return strconv.AppendUint(dst, uint64(v.Int), 10)
}

func floatParser(bits int) func(arrow.DataType, string) (Value, bool) {
	return func(_ arrow.DataType, s string) (Value, bool) {
		v, err := strconv.ParseFloat(s, bits)
		return Value{Float: v}, err == nil
	}
}

// floatFormatter writes the shortest digits that round-trip. Like encoding/json, it uses an
// exponent only for very large and very small numbers.
func floatFormatter(bits int) func([]byte, arrow.DataType, Value) []byte {
	return func(dst []byte, _ arrow.DataType, v Value) []byte {
		if a := math.Abs(v.Float); a == 0 || (a >= 1e-6 && a < 1e21) || math.IsNaN(a) {
			return strconv.AppendFloat(dst, v.Float, 'f', -1, bits)
		}
		dst = strconv.AppendFloat(dst, v.Float, 'e', -1, bits)
		if n := len(dst); dst[n-4] == 'e' && dst[n-2] == '0' { // shorten e-09 to e-9
			dst = append(dst[:n-2], dst[n-1])
		}
		return dst
	}
}

func parseDecimal(t arrow.DataType, s string) (Value, bool) {
	v, ok := decimal.ParseAs(s, t.(*arrow.Decimal128Type))
	return Value{Decimal: v}, ok
}

func formatDecimal(dst []byte, t arrow.DataType, v Value) []byte {
	return decimal.Append(dst, v.Decimal, Scale(t))
}

func parseString(_ arrow.DataType, s string) (Value, bool) { return Value{Bytes: s}, true }

func formatString(dst []byte, _ arrow.DataType, v Value) []byte { return append(dst, v.Bytes...) }

func parseBinary(_ arrow.DataType, s string) (Value, bool) {
	v, err := base64.StdEncoding.DecodeString(s)
	return Value{Bytes: unsafe.String(unsafe.SliceData(v), len(v))}, err == nil
}

func formatBinary(dst []byte, _ arrow.DataType, v Value) []byte {
	return base64.StdEncoding.AppendEncode(dst, unsafe.Slice(unsafe.StringData(v.Bytes), len(v.Bytes)))
}

// parseTimestamp also accepts a date, which means midnight UTC.
func parseTimestamp(_ arrow.DataType, s string) (Value, bool) {
	if len(s) == len(time.DateOnly) {
		if t, err := time.Parse(time.DateOnly, s); err == nil {
			return Value{Int: t.UnixMicro()}, true
		}
	}
	us, ok := ParseMicros(s)
	if !ok {
		us, ok = ParseInfinity(s, InfiniteTime)
	}
	if !ok {
		local, zone, valid := calendar.ParseTimestamp(s)
		us, ok = zone.Instant(local), valid
	}
	return Value{Int: us}, ok
}

func formatTimestamp(dst []byte, _ arrow.DataType, v Value) []byte { return AppendTime(dst, v.Int) }

// parseDate also accepts a timestamp at midnight UTC. Any other time of day would be lost.
func parseDate(_ arrow.DataType, s string) (Value, bool) {
	if days, ok := ParseInfinity(s, InfiniteDate); ok {
		return Value{Int: days}, true
	}
	v, ok := parseTimestamp(TimestampTZ, s)
	return Value{Int: v.Int / MicrosPerDay}, ok && v.Int%MicrosPerDay == 0
}

func formatDate(dst []byte, _ arrow.DataType, v Value) []byte { return AppendDate(dst, v.Int) }

func decimalNamed(name string) arrow.DataType {
	if t := decimal.TypeNamed(strings.Replace(name, "numeric", "decimal", 1)); t != nil {
		return t
	}
	return nil
}
