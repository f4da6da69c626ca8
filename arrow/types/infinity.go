package types

import (
	"math"
	"time"
)

// As in PostgreSQL and DuckDB, the largest timestamp and date mean infinity, and their negations
// mean -infinity.
const (
	InfiniteTime = math.MaxInt64
	InfiniteDate = math.MaxInt32
)

// Infinity returns "infinity" or "-infinity" if v is infinite, and "" otherwise. The limit is
// InfiniteTime or InfiniteDate.
func Infinity(v, limit int64) string {
	switch {
	case v >= limit:
		return "infinity"
	case v <= -limit:
		return "-infinity"
	}
	return ""
}

// ParseInfinity is the inverse of Infinity.
func ParseInfinity(s string, limit int64) (v int64, ok bool) {
	if s == "-infinity" {
		return -limit, true
	}
	return limit, s == "infinity"
}

// AppendTime appends microseconds since 1970 in RFC 3339 format, in UTC.
func AppendTime(dst []byte, us int64) []byte {
	if word := Infinity(us, InfiniteTime); word != "" {
		return append(dst, word...)
	}
	return time.UnixMicro(us).UTC().AppendFormat(dst, time.RFC3339Nano)
}

// AppendDate appends days since 1970 as in 2024-01-02.
func AppendDate(dst []byte, days int64) []byte {
	if word := Infinity(days, InfiniteDate); word != "" {
		return append(dst, word...)
	}
	return time.Unix(days*86400, 0).UTC().AppendFormat(dst, time.DateOnly)
}
