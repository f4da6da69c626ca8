package batch

import (
	"fmt"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/base"
)

// convertIntervals converts Arrow's durations and intervals. It drops digits beyond microseconds.
func convertIntervals(c arrow.Array) (arrow.Array, error) {
	out := vector.Vector{Type: types.Interval, Len: c.Len(), Nulls: vector.Nulls(c), Offsets: make([]int32, c.Len()+1)}
	for i := range c.Len() {
		v, ok := intervalAt(c, i)
		if !ok && c.IsValid(i) {
			return nil, base.WithKind(base.Invalid, fmt.Errorf("%s is out of range for an interval", c.ValueStr(i)))
		}
		out.Data = types.AppendInterval(out.Data, v)
		out.Offsets[i+1] = int32(len(out.Data))
	}
	return out.Array(), nil
}

func intervalAt(c arrow.Array, i int) (calendar.Interval, bool) {
	switch c := c.(type) {
	case *array.MonthInterval:
		return calendar.Interval{Months: int32(c.Value(i))}, true
	case *array.DayTimeInterval:
		return calendar.Interval{Days: c.Value(i).Days, Micros: int64(c.Value(i).Milliseconds) * 1000}, true
	case *array.MonthDayNanoInterval:
		v := c.Value(i)
		return calendar.Interval{Months: v.Months, Days: v.Days, Micros: v.Nanoseconds / 1000}, true
	}
	n, unit := int64(c.(*array.Duration).Value(i)), c.DataType().(*arrow.DurationType).Unit
	if unit == arrow.Nanosecond {
		return calendar.Interval{Micros: n / 1000}, true
	}
	return calendar.Interval{Micros: unit.Multiplier().Microseconds()}.Times(n)
}
