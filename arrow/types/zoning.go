package types

import (
	"bytes"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
)

// AT TIME ZONE converts in opposite directions for instants and for local times, and a Timestamp
// may have been read from either. These two variants record which it was. They differ from
// Timestamp only by their addresses, so state, fingerprints and outputs are the same for all three.
// Code that loses the variant makes AT TIME ZONE ask for a cast; it cannot reverse the direction.
var (
	TimestampTZ      = &arrow.TimestampType{Unit: arrow.Microsecond} // known to be an instant
	TimestampUnzoned = &arrow.TimestampType{Unit: arrow.Microsecond} // had no offset, and counts as UTC
)

// LocalTimestamp is SQL's timestamp without time zone, in microseconds since 1970 on an unnamed
// clock. Unlike TimestampUnzoned it is a type of its own, which is written without an offset. Its
// zone, the "unknown offset" of RFC 3339, is a marker that
// writers of Arrow and Parquet files must remove.
var LocalTimestamp = &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "-00:00"}

// IsLocalTimestamp reports whether t equals LocalTimestamp.
func IsLocalTimestamp(t arrow.DataType) bool {
	s, ok := t.(*arrow.TimestampType)
	return ok && s.TimeZone == LocalTimestamp.TimeZone
}

// CanonicalTimestamp returns the column type for an Arrow timestamp of any unit and zone.
func CanonicalTimestamp(t *arrow.TimestampType) *arrow.TimestampType {
	switch {
	case t == TimestampTZ || t == TimestampUnzoned:
		return t
	case IsLocalTimestamp(t):
		return LocalTimestamp
	case t.TimeZone != "":
		return TimestampTZ
	}
	return Timestamp
}

// parseLocalTimestamp ignores an offset, as PostgreSQL does.
func parseLocalTimestamp(_ arrow.DataType, s string) (Value, bool) {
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
	return t.ID() == arrow.TIMESTAMP && t != arrow.DataType(TimestampUnzoned) && !IsLocalTimestamp(t)
}

// AppendPostgresTime appends a timestamp of type t as PostgreSQL writes it in the session time zone z:
// as 2024-01-02 10:00:00+01, or in JSON as 2024-01-02T10:00:00+01:00.
func AppendPostgresTime(dst []byte, t arrow.DataType, us int64, z *calendar.Zone, json bool) []byte {
	if Infinity(us, InfiniteTime) != "" {
		return AppendTime(dst, us)
	}
	local := us
	if HasZone(t) {
		local = z.Local(us)
	}
	if dst = bytes.TrimSuffix(AppendTime(dst, local), []byte("Z")); !json {
		dst[bytes.LastIndexByte(dst, 'T')] = ' '
	}
	if HasZone(t) {
		dst = z.AppendOffset(dst, us, json)
	}
	return dst
}
