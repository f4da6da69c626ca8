package aggfunc

import (
	"maps"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/calendar"
	"github.com/sabot-stream/sabot/arrow/decimal"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/plan/udf"
	"github.com/sabot-stream/sabot/objstate"
)

// Removable reports whether an aggregate can remove the rows that leave a sliding frame.
func Removable(a plan.Agg) bool {
	if custom, ok := a.Impl.(udf.AggregateFunc); ok {
		return custom.Removes()
	}
	return !functions[a.Func].appendOnly
}

// FollowsRowOrder reports whether an aggregate may depend on the order in which the rows of a frame
// enter and leave. It must then not be used with Context.AnyRowLeaves and retractions.
func FollowsRowOrder(a plan.Agg) bool { return functions[a.Func].list || a.Func == plan.CustomAgg }

// Rounds reports whether the last digits of a result may depend on the order of operations.
func Rounds(a plan.Agg, in *arrow.Schema) bool {
	return a.Column != "" && call{Agg: a, function: functions[a.Func], in: in, col: in.FieldIndices(a.Column)[0]}.rounding()
}

func (c call) rounding() bool {
	adds := c.Func == plan.SumAgg || c.Func == plan.AvgAgg
	isExact := c.Func != plan.CustomAgg && types.IsBigNumeric(c.computedType())
	return (c.rounds && !isExact) || (adds && types.LayoutOf(c.argType()) == types.Float)
}

// Grows reports whether some accumulator of a frame is a list, a set, a sketch or a user's value,
// whose size may grow with the rows.
func (g *List) Grows() bool {
	return slices.ContainsFunc(g.aggs, func(a aggregate) bool {
		return implement[*objectAgg](a) || implement[*distinctInFrames](a)
	})
}

// EmitOne appends the results of one slot to out. Aggregate k goes to column at[k].
func (g *List) EmitOne(cols []objstate.Column, slot uint32, out *batch.Builder, at []int) {
	for k, a := range g.aggs {
		a.emit(g.acc(k, cols), slot, out, at[k])
	}
}

// unmerged is embedded by the aggregates that exist only in frames.
type unmerged struct{}

func (unmerged) merge([]objstate.Column, uint32, []objstate.Column, uint32) bool {
	panic("aggfunc: frames are never merged")
}

// wideSum is sum or avg over the integers of a frame. It has 128 bits, so that an overflow affects
// only the frames whose sum is out of range.
type wideSum struct {
	argument
	unmerged
	mean bool
}

func newWideSum(c call) aggregate {
	arg, mean := argument{col: c.col}, c.Func == plan.AvgAgg
	if types.IsInterval(c.argType()) {
		return &wideIntervalSum{narrow: intervalSum{argument: arg, mean: mean}}
	}
	return &wideSum{argument: arg, mean: mean}
}

// The accumulators are those of a decimalSum, so that a job can change between the two types.
func (a *wideSum) accumulators() []arrow.Field { return new(decimalSum).accumulators() }

func (a *wideSum) update(acc []objstate.Column, rows []int32, slots []uint32) {
	for k, s := range slots {
		row := rows[k]
		if a.IsNull(int(row)) {
			continue
		}
		v, sign := decimal128.FromI64(a.Ints[row]), operator.SignAt(a.signs, row)
		if a.Layout == types.Uint {
			v = decimal128.FromU64(uint64(a.Ints[row]))
		}
		if sign < 0 {
			v = v.Negate()
		}
		operator.SetDecimal(acc, s, operator.DecimalAt(acc, s).Add(v))
		acc[2].Ints[s] += sign
	}
}

// overflows implements overflowing.
func (a *wideSum) overflows(acc []objstate.Column, slot uint32) bool {
	return !a.mean && acc[0].Ints[slot] != acc[1].Ints[slot]>>63
}

func (a *wideSum) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	switch n := acc[2].Ints[slot]; {
	case n == 0 || a.overflows(acc, slot):
		out.AppendNull(col)
	case a.mean:
		out.AppendFloat(col, decimal.Float(operator.DecimalAt(acc, slot), 0)/float64(n))
	default:
		out.AppendInt(col, acc[1].Ints[slot])
	}
}

// wideIntervalSum is wideSum for intervals. Months and days have 64 bits, and microseconds 128.
type wideIntervalSum struct {
	unmerged
	narrow intervalSum
}

func (a *wideIntervalSum) accumulators() []arrow.Field {
	return append(a.narrow.accumulators(), arrow.Field{Name: "carry", Type: types.Int64})
}

func (a *wideIntervalSum) Bind(b *batch.Batch) { a.narrow.Bind(b) }

func (a *wideIntervalSum) update(acc []objstate.Column, rows []int32, slots []uint32) {
	for k, s := range slots {
		v, sign := a.narrow.row(rows[k]), operator.SignAt(a.narrow.signs, rows[k])
		micros := decimal128.FromI64(v.sum.Micros).Mul(decimal128.FromI64(sign)).
			Add(decimal128.New(acc[4].Ints[s], uint64(acc[2].Ints[s])))
		acc[0].Ints[s] += sign * int64(v.sum.Months)
		acc[1].Ints[s] += sign * int64(v.sum.Days)
		acc[2].Ints[s], acc[4].Ints[s] = int64(micros.LowBits()), micros.HighBits()
		acc[3].Ints[s] += sign * v.n
	}
}

// overflows implements overflowing.
func (a *wideIntervalSum) overflows(acc []objstate.Column, slot uint32) bool {
	micros := acc[2].Ints[slot]
	_, fits := calendar.NewInterval(acc[0].Ints[slot], acc[1].Ints[slot], micros)
	return !fits || acc[4].Ints[slot] != micros>>63
}

func (a *wideIntervalSum) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	if a.overflows(acc, slot) {
		out.AppendNull(col)
	} else {
		a.narrow.emit(acc, slot, out, col)
	}
}

// slidingExtreme is ranked for a sliding frame. Its accumulator is a monotonic queue: the keys that
// no later row beats, best first.
type slidingExtreme struct{ *ranked }

func (slidingExtreme) decode(encoded string) accumulator { return decodeQueue(encoded) }

func (a slidingExtreme) add(to accumulator, row int32, sign int64) {
	switch queue, key := to.(*valueList), a.Of(row); {
	case key == nil:
	case sign > 0:
		for n := len(queue.values) - 1; n >= 0 && a.better(key, queue.values[n]); n-- {
			queue.size -= len(queue.values[n])
			queue.values = queue.values[:n]
		}
		queue.add(string(key))
	case queue.values[0] == string(key):
		queue.remove(queue.values[0])
	}
}

func (a slidingExtreme) result(of accumulator, out *batch.Builder, col int) {
	if queue := of.(*valueList).values; len(queue) > 0 {
		a.emitKey(queue[0], out, col)
	} else {
		out.AppendNull(col)
	}
}

// distinctInFrames implements DISTINCT over a frame. The inner aggregate sees only the rows that
// add a new value, or remove the last occurrence of a value.
type distinctInFrames struct {
	unmerged
	inner   aggregate // its accumulators follow the valueCounts
	keys    rowstore.KeyEncoder
	signs   []int8
	changes selection
}

func (d *distinctInFrames) accumulators() []arrow.Field {
	return append([]arrow.Field{{Name: "values", Type: arrow.BinaryTypes.Binary}}, d.inner.accumulators()...)
}

func (d *distinctInFrames) Bind(b *batch.Batch) {
	d.inner.Bind(b)
	d.keys.Bind(b)
	d.signs = b.Signs
}

func (d *distinctInFrames) update(acc []objstate.Column, rows []int32, slots []uint32) {
	d.changes.reset()
	for k, row := range rows {
		if key := d.keys.Of(row); key != nil && countsAt(&acc[0], slots[k]).add(key, operator.SignAt(d.signs, row)) {
			d.changes.add(row, slots[k])
		}
	}
	d.inner.update(acc[1:], d.changes.rows, d.changes.slots)
}

func (d *distinctInFrames) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	d.inner.emit(acc[1:], slot, out, col)
}

func (d *distinctInFrames) overflowing() overflowing {
	inner := overflowingOf(d.inner)
	if inner == nil {
		return nil
	}
	return overflowingFunc(func(acc []objstate.Column, slot uint32) bool { return inner.overflows(acc[1:], slot) })
}

// valueCounts is a multiset of keys. It is stored as a set, because only the accumulators of frames
// that never lose a row are stored.
type valueCounts struct {
	counts map[string]int64
	size   int
}

func countsAt(c *objstate.Column, slot uint32) *valueCounts {
	if o := c.Object(slot); o != nil {
		return o.(*valueCounts)
	}
	v := &valueCounts{counts: map[string]int64{}}
	for _, key := range decodeQueue(c.Strings[slot]).values {
		v.add([]byte(key), 1)
	}
	c.SetObject(slot, v)
	return v
}

// add reports whether the key has appeared or disappeared.
func (v *valueCounts) add(key []byte, sign int64) bool {
	was := v.counts[string(key)]
	if was+sign == 0 {
		delete(v.counts, string(key))
	} else {
		v.counts[string(key)] = was + sign
		if was != 0 {
			return false
		}
	}
	v.size += int(sign) * len(key)
	return true
}

// Append implements objstate.Object.
func (v *valueCounts) Append(dst []byte) []byte {
	return (&valueList{values: slices.Collect(maps.Keys(v.counts))}).Append(dst)
}

// Size implements objstate.Object.
func (v *valueCounts) Size() int { return 256 + v.size + 48*len(v.counts) }
