package aggfunc

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/objstate"
)

// wrapsColumn is null unless the sum has wrapped around or left the range of floats.
const wrapsColumn = "wraps"

// optional reports whether state may lack an accumulator. Such accumulators come last.
func optional(accumulator string) bool {
	return accumulator == exactColumn || accumulator == wrapsColumn || accumulator == positionColumn
}

// wrappingSum is a sum of a group that cannot refuse a row: over a changelog, the row would be
// retracted later, and under DISTINCT it is already in the set. The sum wraps around instead, and
// counts how often it has. The group has no result while its true sum is out of range, and has one
// again when the sum returns. The order of the changes therefore does not matter.
type wrappingSum struct {
	aggregate // hides that sum is checked
	sum       checked
	wraps     int // index of the accumulator
}

func newWrappingSum(sum checked) *wrappingSum {
	return &wrappingSum{aggregate: sum, sum: sum, wraps: len(sum.accumulators())}
}

func (a *wrappingSum) accumulators() []arrow.Field {
	return append(a.sum.accumulators(), arrow.Field{Name: wrapsColumn, Type: types.Int64, Nullable: true})
}

func (a *wrappingSum) update(acc []objstate.Column, rows []int32, slots []uint32) {
	a.sum.update(acc, rows, slots)
	if a.sum.inRange() {
		return
	}
	a.sum.revert(acc, rows, slots)
	for k, slot := range slots {
		addWraps(&acc[a.wraps], slot, a.sum.carry(acc, rows[k], slot))
		a.sum.update(acc, rows[k:k+1], slots[k:k+1])
	}
}

// overflows implements overflowing.
func (a *wrappingSum) overflows(acc []objstate.Column, slot uint32) bool {
	return acc[a.wraps].Valid[slot]
}

func (a *wrappingSum) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	if a.overflows(acc, slot) {
		out.AppendNull(col)
		return
	}
	a.sum.emit(acc, slot, out, col)
}

// wrapsAt returns how often the sum of a slot has wrapped around.
func wrapsAt(wraps *objstate.Column, slot uint32) int64 {
	if !wraps.Valid[slot] { // the value under a null is arbitrary
		return 0
	}
	return wraps.Ints[slot]
}

func addWraps(wraps *objstate.Column, slot uint32, n int64) {
	n += wrapsAt(wraps, slot)
	wraps.Ints[slot], wraps.Valid[slot] = n, n != 0
}

// wrapsAround returns 1 if old + sign*v exceeds the range of a signed integer, -1 if it falls below
// it, and otherwise 0. The arguments are the highest words of the operands and of the wrapped result.
func wrapsAround(old, v, result, sign int64) int64 {
	if sign < 0 {
		v = ^v
	}
	switch {
	case old >= 0 && v >= 0 && result < 0:
		return 1
	case old < 0 && v < 0 && result >= 0:
		return -1
	}
	return 0
}
