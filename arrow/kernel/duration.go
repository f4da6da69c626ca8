package kernel

import (
	"math"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// durationUS is the type of intervals inside an expression; as a result it becomes int64. The two
// differ only in date arithmetic, where an integer counts days.
var durationUS = arrow.FixedWidthTypes.Duration_us

func isDuration(t arrow.DataType) bool { return t.ID() == arrow.DURATION }

// differenceOf returns the type of a - b: a number of days for two dates, and otherwise a duration.
func differenceOf(a, b arrow.DataType) arrow.DataType {
	if a.ID() == arrow.DATE32 && b.ID() == arrow.DATE32 {
		return types.Int64
	}
	return durationUS
}

// shiftedType returns the type of t + by, where t is a date or a timestamp.
func shiftedType(t, by arrow.DataType) arrow.DataType {
	if t.ID() == arrow.DATE32 && !isDuration(by) {
		return t
	}
	return types.Timestamp
}

// checkDateRange checks that the result of date arithmetic is in range.
type checkDateRange struct{ a node }

func (o *checkDateRange) eval(f *frame) *result {
	v := o.a.eval(f)
	for i, x := range v.Ints {
		if (x < math.MinInt32 || x > math.MaxInt32) && !v.IsNull(i) {
			f.fail(i, "the result is out of range for a date")
		}
	}
	return v
}
