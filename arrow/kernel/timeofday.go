package kernel

import (
	"math"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/plan"
)

func isTimeOfDay(t arrow.DataType) bool { return t.ID() == arrow.TIME64 }

// clockParts gives the length of each part of a time in microseconds, and its modulus.
var clockParts = map[string]struct{ unit, modulus int64 }{
	"hour":   {3600e6, math.MaxInt64},
	"minute": {60e6, 60},
	"second": {1e6, 60},
	"epoch":  {1e6, math.MaxInt64},
}

// extractClockPart compiles extract for a time of day.
func extractClockPart(part, n node) (node, arrow.DataType, error) {
	p, err := named(part, "part of a time of day", clockParts)
	units := &intArithmetic{plan.OpDiv, n, &constInt{p.unit}}
	return &intArithmetic{plan.OpMod, units, &constInt{p.modulus}}, types.Int64, err
}

// castToTimeOfDay casts a timestamp, in UTC, or an integer number of microseconds since midnight.
func castToTimeOfDay(n node, t arrow.DataType) node {
	isTimestamp := t.ID() == arrow.TIMESTAMP
	return &strict{[]node{n}, types.Int, func(f *frame, a []*result, out *result) {
		for i, us := range a[0].Ints {
			if isTimestamp && types.Infinity(us, types.InfiniteTime) == "" {
				us -= floorDiv(us, types.MicrosPerDay) * types.MicrosPerDay
			}
			if out.Ints[i] = us; !types.TimeOfDay(us).Valid() && !out.IsNull(i) {
				f.fail(i, "the value is out of range for a time of day")
			}
		}
	}}
}
