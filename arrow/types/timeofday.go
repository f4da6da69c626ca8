package types

import (
	"strconv"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
)

// TimeOfDay is the Go type of a time column: microseconds since midnight, without a time zone. As
// in PostgreSQL, the range includes 24:00:00.
type TimeOfDay int64

// NewTimeOfDay returns the time for a clock reading, and reports whether the reading is valid. It
// drops digits beyond microseconds.
func NewTimeOfDay(hour, minute, second, nanos int64) (TimeOfDay, bool) {
	t := TimeOfDay(((hour*60+minute)*60+second)*1e6 + nanos/1000)
	return t, uint64(hour) <= 24 && uint64(minute) < 60 && uint64(second) < 60 && uint64(nanos) < 1e9 && t.Valid()
}

// Valid reports whether t lies between 00:00:00 and 24:00:00.
func (t TimeOfDay) Valid() bool { return t >= 0 && t <= MicrosPerDay }

// Clock is the inverse of NewTimeOfDay.
func (t TimeOfDay) Clock() (hour, minute, second, nanos int64) {
	us := int64(t)
	return us / 3600e6, us / 60e6 % 60, us / 1e6 % 60, us % 1e6 * 1000
}

// String returns the text form of t, such as 12:34:56.5.
func (t TimeOfDay) String() string { return string(formatTimeOfDay(nil, Time, Value{Int: int64(t)})) }

// parseTimeOfDay accepts 12:34, 12:34:56, and a fraction of up to nine digits.
func parseTimeOfDay(_ arrow.DataType, s string) (Value, bool) {
	const pattern = "00:00:00.000000000"
	n := len(s)
	hasFraction := n > len("00:00:00.") && n <= len(pattern)
	if n != len("00:00") && n != len("00:00:00") && !hasFraction {
		return Value{}, false
	}
	var parts [4]int64
	part := 0
	for i, want := range []byte(pattern) {
		c := want // omitted digits are zero
		if i < len(s) {
			c = s[i]
		}
		switch {
		case want == '0' && c-'0' < 10:
			parts[part] = parts[part]*10 + int64(c-'0')
		case c == want:
			part++
		default:
			return Value{}, false
		}
	}
	t, ok := NewTimeOfDay(parts[0], parts[1], parts[2], parts[3])
	return Value{Int: int64(t)}, ok
}

// formatTimeOfDay does not wrap invalid values around, so that they cannot pass for valid times.
func formatTimeOfDay(dst []byte, _ arrow.DataType, v Value) []byte {
	us := uint64(v.Int)
	if v.Int < 0 {
		dst, us = append(dst, '-'), -us
	}
	if us < 10*3600e6 {
		dst = append(dst, '0')
	}
	dst = strconv.AppendUint(dst, us/3600e6, 10)
	return time.UnixMicro(int64(us%3600e6)).UTC().AppendFormat(dst, ":04:05.999999")
}

func timeOfDayToGo(v Value) any { return TimeOfDay(v.Int) }

// timeOfDayFromGo converts a duration since midnight. A TimeOfDay is already the physical value.
func timeOfDayFromGo(_ arrow.DataType, x any) (Value, bool) {
	d, ok := x.(time.Duration)
	return Value{Int: d.Microseconds()}, ok
}
