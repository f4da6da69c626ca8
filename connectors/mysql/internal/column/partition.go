package column

import (
	"math"
	"time"

	"github.com/sabot-stream/sabot/arrow/types"
)

// PartitionFunction is the name of the function of a column by which a table is partitioned. It is empty if the
// column itself is used.
type PartitionFunction string

// Supports reports whether PartitionValue implements a function for the column.
func (c *Column) Supports(f PartitionFunction) bool {
	isCalendar := c.kind() == date || c.kind() == datetime
	switch f {
	case "":
		return c.kind() == integer || c.kind() == year || isCalendar
	case "year", "to_days", "to_seconds":
		return isCalendar
	case "unix_timestamp":
		return c.kind() == timestamp
	}
	return false
}

// daysBefore1970 is the result of to_days for January 1, 1970.
const daysBefore1970 = 719528

// PartitionValue returns the result of a function for a cell. A date itself is in the form of DateDigits.
func (w *Writer) PartitionValue(f PartitionFunction, v Cell) (value int64, isNull bool) {
	switch {
	case v.Null:
		return 0, true
	case w.isSigned:
		return int64(v.Number), false
	case w.kind == integer, w.kind == year:
		return int64(min(v.Number, math.MaxInt64)), false
	case f == "":
		return DateDigits(v.Text), false
	case f == "year":
		return digits(v.Text[:4]), false
	}
	month, day := digits(v.Text[5:7]), digits(v.Text[8:10])
	if month == 0 || day == 0 { // the zero timestamp is stored as 0
		return 0, f != "unix_timestamp"
	}
	// Like the server, time.Date takes February 30 for a day in March.
	midnight := time.Date(int(digits(v.Text[:4])), time.Month(month), int(day), 0, 0, 0, 0, time.UTC)
	seconds := midnight.Unix() + parseTime(v.Text[min(len(v.Text), len(time.DateOnly)+1):])/1e6
	if f == "unix_timestamp" {
		return seconds, false
	}
	const secondsPerDay = types.MicrosPerDay / 1_000_000
	seconds += daysBefore1970 * secondsPerDay
	if f == "to_days" {
		return seconds / secondsPerDay, false
	}
	return seconds, false
}

// DateDigits returns a date or a datetime as the number yyyymmddhhmmss, which keeps the order of invalid dates too.
func DateDigits(s string) (n int64) {
	const layout = "0000-00-00 00:00:00"
	for i := range len(layout) {
		if layout[i] != '0' {
			continue
		}
		n *= 10
		if i < len(s) {
			n += int64(s[i] - '0')
		}
	}
	return n
}
