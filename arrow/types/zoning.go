package types

import (
	"bytes"
	"strconv"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
)

// IsLocalTimestamp reports whether t is SQL's timestamp, which has no time zone.
func IsLocalTimestamp(t arrow.DataType) bool {
	s, ok := t.(*arrow.TimestampType)
	return ok && s.TimeZone == ""
}

// CanonicalTimestamp returns the column type for an Arrow timestamp of any unit and zone.
func CanonicalTimestamp(t *arrow.TimestampType) *arrow.TimestampType {
	if t.TimeZone == "" {
		return Timestamp
	}
	return TimestampTZ
}

// ParseLocalTime parses a timestamp as PostgreSQL's cast does, which ignores an offset. Parse converts
// such a value to UTC instead, so that the rows of a source stay in order.
func ParseLocalTime(s string) (Value, bool) {
	us, ok := parseUTC(s)
	if !ok {
		us, _, ok = calendar.ParseTimestamp(s)
	}
	if !ok {
		us, ok = ParseInfinity(s, InfiniteTime)
	}
	return Value{Int: us}, ok
}

func formatLocalTimestamp(dst []byte, _ arrow.DataType, v Value) []byte {
	return bytes.TrimSuffix(AppendTime(dst, v.Int), []byte("Z"))
}

// HasZone reports whether a timestamp type is SQL's timestamptz rather than its timestamp.
func HasZone(t arrow.DataType) bool {
	return t.ID() == arrow.TIMESTAMP && !IsLocalTimestamp(t)
}

// AppendPostgresTime appends a date or timestamp of type t as PostgreSQL writes it in the session
// time zone z: as 2024-01-02 10:00:00+01, or in JSON as 2024-01-02T10:00:00+01:00.
func AppendPostgresTime(dst []byte, t arrow.DataType, v int64, z *calendar.Zone, json bool) []byte {
	at, layout, limit := time.UnixMicro(v), "-01-02 15:04:05.999999", int64(InfiniteTime)
	if t.ID() == arrow.DATE32 {
		at, layout, limit = time.Unix(v*86400, 0), "-01-02", InfiniteDate
	} else if json {
		layout = "-01-02T15:04:05.999999"
	}
	if word := Infinity(v, limit); word != "" {
		return append(dst, word...)
	}
	if HasZone(t) {
		at = time.UnixMicro(z.Local(v))
	}
	year, era := at.UTC().Year(), ""
	if year < 1 {
		year, era = 1-year, " BC"
	}
	for limit := 1000; year < limit; limit /= 10 {
		dst = append(dst, '0')
	}
	dst = at.UTC().AppendFormat(strconv.AppendInt(dst, int64(year), 10), layout)
	if HasZone(t) {
		dst = z.AppendOffset(dst, v, json)
	}
	return append(dst, era...)
}
