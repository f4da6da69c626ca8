package postgres

import (
	"bytes"
	"encoding/hex"
	"math"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
)

// arrowType returns the flat type of a column's values. Types without a flat counterpart
// are strings as psql shows them.
func arrowType(oid uint32, modifier int32) arrow.DataType {
	switch oid {
	case pgtype.BoolOID:
		return arrow.FixedWidthTypes.Boolean
	case pgtype.Int2OID:
		return arrow.PrimitiveTypes.Int16
	case pgtype.Int4OID:
		return arrow.PrimitiveTypes.Int32
	case pgtype.Int8OID:
		return arrow.PrimitiveTypes.Int64
	case pgtype.Float4OID:
		return arrow.PrimitiveTypes.Float32
	case pgtype.Float8OID:
		return arrow.PrimitiveTypes.Float64
	case pgtype.ByteaOID:
		return arrow.BinaryTypes.Binary
	case pgtype.TimeOID:
		return types.Time
	case pgtype.DateOID:
		return arrow.FixedWidthTypes.Date32
	case pgtype.TimestampOID:
		return types.TimestampUnzoned
	case pgtype.TimestamptzOID:
		return types.TimestampTZ
	case pgtype.NumericOID:
		// The modifier has precision and scale. Without them, the digits are not limited.
		precision, scale := (modifier-4)>>16&0xffff, (modifier-4)&0x7ff
		if modifier >= 4 && precision <= 38 && scale <= precision {
			return &arrow.Decimal128Type{Precision: precision, Scale: scale}
		}
	}
	return arrow.BinaryTypes.String
}

func isText(oid uint32) bool { return oid == pgtype.TextOID || oid == pgtype.VarcharOID }

// infinity and its negative stand for the times infinity and -infinity.
const infinity = math.MaxInt64

// appendParsed appends a value in the text form of the server. It returns false, and appends
// nothing, if the column's type cannot hold the value.
func appendParsed(to *batch.Builder, col int, t arrow.DataType, text []byte) bool {
	s := unsafe.String(unsafe.SliceData(text), len(text)) // no parser keeps it
	switch id := t.ID(); id {
	case arrow.STRING:
		to.AppendBytes(col, text)
	case arrow.BINARY:
		hexadecimal, ok := bytes.CutPrefix(text, []byte(`\x`))
		v, err := hex.AppendDecode(nil, hexadecimal)
		if !ok || err != nil {
			return false
		}
		to.AppendBytes(col, v)
	case arrow.DATE32, arrow.TIMESTAMP: // the server has its own syntax for years outside 1 to 9999
		v, ok := parseTime(s, id == arrow.DATE32)
		if !ok {
			return false
		}
		to.AppendInt(col, v)
	default:
		v, ok := types.Parse(t, s)
		if !ok {
			return false
		}
		to.Append(col, v)
	}
	return true
}

// parseTime parses a time, as microseconds since 1970, or a date, as days. The connection's time
// zone is UTC.
func parseTime(s string, date bool) (int64, bool) {
	last := int64(infinity)
	if date {
		last = math.MaxInt32
	}
	switch s {
	case "infinity":
		return last, true
	case "-infinity":
		return -last, true
	}
	s, old := strings.CutSuffix(s, " BC")
	s = strings.TrimSuffix(s, "+00")
	year, rest, ok := strings.Cut(s, "-")
	y, err := strconv.Atoi(year)
	if !ok || err != nil {
		return 0, false
	}
	if old {
		y = 1 - y
	}
	layout := "2006-01-02 15:04:05.999999"
	if date {
		layout = time.DateOnly
	}
	// Package time reads years of four digits only. Year 2000 has the same days as any leap year.
	t, err := time.Parse(layout, "2000-"+rest)
	if err != nil {
		return 0, false
	}
	t = time.Date(y, t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), time.UTC)
	if date {
		return t.Unix() / 86400, true
	}
	return t.UnixMicro(), t.Unix() < infinity/1_000_000 // the server's range ends 30 years later
}
