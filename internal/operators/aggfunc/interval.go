package aggfunc

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// intervalSum is sum or avg over intervals. As in PostgreSQL, it adds each field separately.
type intervalSum struct {
	argument
	mean bool
	over bool // the last update overflowed
}

// intervalTotal is one slot of the accumulators.
type intervalTotal struct {
	sum calendar.Interval
	n   int64
}

func (a *intervalSum) accumulators() []arrow.Field {
	return []arrow.Field{
		{Name: "months", Type: types.Int64},
		{Name: "days", Type: types.Int64},
		{Name: "micros", Type: types.Int64},
		{Name: "n", Type: types.Int64},
	}
}

func intervalTotalAt(acc []objstate.Column, s uint32) intervalTotal {
	sum, _ := calendar.NewInterval(acc[0].Ints[s], acc[1].Ints[s], acc[2].Ints[s]) // stored from 32 bits
	return intervalTotal{sum, acc[3].Ints[s]}
}

// plus returns t + sign * u, and reports whether it fits. It wraps around on overflow.
func (t intervalTotal) plus(u intervalTotal, sign int64) (intervalTotal, bool) {
	sum, ok := t.sum.Add(u.sum)
	if sign < 0 {
		sum, ok = t.sum.Sub(u.sum)
	}
	return intervalTotal{sum, t.n + sign*u.n}, ok
}

func (t intervalTotal) addTo(acc []objstate.Column, s uint32, sign int64) bool {
	t, ok := intervalTotalAt(acc, s).plus(t, sign)
	acc[0].Ints[s], acc[1].Ints[s] = int64(t.sum.Months), int64(t.sum.Days)
	acc[2].Ints[s], acc[3].Ints[s] = t.sum.Micros, t.n
	return ok
}

func (a *intervalSum) row(r int32) intervalTotal {
	if a.IsNull(int(r)) {
		return intervalTotal{}
	}
	return intervalTotal{types.IntervalOf(a.String(int(r))), 1}
}

func (a *intervalSum) update(acc []objstate.Column, rows []int32, slots []uint32) {
	a.over = false
	for k, s := range slots {
		a.over = !a.row(rows[k]).addTo(acc, s, operator.SignAt(a.signs, rows[k])) || a.over
	}
}

func (a *intervalSum) inRange() bool { return !a.over }

func (a *intervalSum) revert(acc []objstate.Column, rows []int32, slots []uint32) {
	for k, s := range slots {
		a.row(rows[k]).addTo(acc, s, -operator.SignAt(a.signs, rows[k]))
	}
}

func (a *intervalSum) fits(acc []objstate.Column, row int32, slot uint32) bool {
	_, ok := intervalTotalAt(acc, slot).plus(a.row(row), operator.SignAt(a.signs, row))
	return ok
}

// carry packs the carries of the three fields into 21 bits each. Their total is zero only if all are.
func (a *intervalSum) carry(acc []objstate.Column, row int32, slot uint32) int64 {
	old, v, sign := intervalTotalAt(acc, slot), a.row(row), operator.SignAt(a.signs, row)
	now, _ := old.plus(v, sign)
	months := wrapsAround(int64(old.sum.Months), int64(v.sum.Months), int64(now.sum.Months), sign)
	days := wrapsAround(int64(old.sum.Days), int64(v.sum.Days), int64(now.sum.Days), sign)
	return months<<42 + days<<21 + wrapsAround(old.sum.Micros, v.sum.Micros, now.sum.Micros, sign)
}

func (a *intervalSum) merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	return intervalTotalAt(from, j).addTo(acc, i, 1)
}

func (a *intervalSum) subtract(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) {
	intervalTotalAt(from, j).addTo(acc, i, -1)
}

func (a *intervalSum) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	intervalTotalAt(acc, slot).emit(a.mean, out, col)
}

func (t intervalTotal) emit(mean bool, out *batch.Builder, col int) {
	if t.n == 0 {
		out.AppendNull(col)
		return
	}
	if mean && t.n > 1 {
		t.sum, _ = t.sum.Scale(1, float64(t.n)) // at most half of a sum that fits
	}
	out.Append(col, types.IntervalValue(t.sum))
}

// orInterval extends the result type of sum or avg to intervals.
func orInterval(result func(arrow.DataType) arrow.DataType) func(arrow.DataType) arrow.DataType {
	return func(t arrow.DataType) arrow.DataType {
		if types.IsInterval(t) {
			return t
		}
		return result(t)
	}
}
