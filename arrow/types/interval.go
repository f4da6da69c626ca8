package types

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/calendar"
)

// Interval is the column type of calendar.Interval, whose values have the form of AppendInterval.
// Arrow's own interval counts nanoseconds, so a sum would overflow at 292 years.
var Interval arrow.DataType = newExtension(&Descriptor{
	Name: "interval", Example: "1 day 02:30:00",
	Samples: []string{
		"-2147483648 days", "-1 days -00:00:00.000001", "-00:00:01", "00:00:00", "1 day 02:03:04.5",
		"2147483647 days 23:59:59.999999",
	},
	parse: parseInterval, format: formatInterval, toGo: intervalToGo, fromGo: intervalFromGo,
	keyForm: intervalKeyForm,
}, Extension{})

// IsInterval reports whether t is the type interval.
func IsInterval(t arrow.DataType) bool { return t == Interval }

// IntervalSize is the length of an interval's physical value. Two intervals are equal if their
// first IntervalSpanSize bytes are.
const (
	IntervalSize     = 24
	IntervalSpanSize = 16
)

// AppendInterval appends the physical value of v: the days and microseconds of its span, which
// determine its order, followed by its own months and days. This is part of the stored format.
func AppendInterval(dst []byte, v calendar.Interval) []byte {
	days, micros := v.Span()
	dst = binary.BigEndian.AppendUint64(dst, uint64(days)^signBit)
	dst = binary.BigEndian.AppendUint64(dst, uint64(micros)^signBit)
	return binary.BigEndian.AppendUint64(dst, uint64(v.Months)<<32|uint64(uint32(v.Days)))
}

// IntervalValue returns the physical value of v.
func IntervalValue(v calendar.Interval) Value {
	return bytesValue(AppendInterval(make([]byte, 0, IntervalSize), v))
}

// IntervalOf is the inverse of AppendInterval. It returns zero for the empty value of a null row.
func IntervalOf(physical string) (v calendar.Interval) {
	if b := bytesOf(physical); len(b) == IntervalSize {
		days, micros := int64(binary.BigEndian.Uint64(b)^signBit), int64(binary.BigEndian.Uint64(b[8:])^signBit)
		v.Months, v.Days = int32(binary.BigEndian.Uint32(b[16:])), int32(binary.BigEndian.Uint32(b[20:]))
		v.Micros = (days-int64(v.Months)*30-int64(v.Days))*calendar.Day + micros
	}
	return v
}

// intervalKeyForm expresses an interval in days and a remainder, like a difference of timestamps.
// It uses months only if the days would overflow.
func intervalKeyForm(dst []byte, _ arrow.DataType, physical string) []byte {
	clamp := func(n int64) int64 { return max(math.MinInt32, min(n, math.MaxInt32)) }
	days, micros := IntervalOf(physical).Span()
	months := clamp((days - clamp(days)) / 30)
	days -= months * 30
	v, _ := calendar.NewInterval(months, clamp(days), micros+(days-clamp(days))*calendar.Day)
	return AppendInterval(dst, v)
}

func parseInterval(_ arrow.DataType, s string) (Value, bool) {
	v, ok := calendar.ParseInterval(s)
	return IntervalValue(v), ok
}

func formatInterval(dst []byte, _ arrow.DataType, v Value) []byte {
	return IntervalOf(v.Bytes).Append(dst)
}

func intervalToGo(v Value) any { return IntervalOf(v.Bytes) }

func intervalFromGo(_ arrow.DataType, x any) (Value, bool) {
	switch x := x.(type) {
	case calendar.Interval:
		return IntervalValue(x), true
	case time.Duration:
		return IntervalValue(calendar.Interval{Micros: x.Microseconds()}), true
	}
	return Value{}, false
}
