package aggfunc

import (
	"cmp"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// extreme is the common part of min, max, first and last over append-only input. Each keeps a
// single value. First and last compare event times and break ties by value, which makes them
// independent of arrival order.
type extreme struct {
	argument
	timed    bool // first and last
	greatest bool // max and last
	times    []int64
}

func (e *extreme) Bind(b *batch.Batch) {
	e.argument.Bind(b)
	e.Ints, e.times = e.AsInts(), b.Times
}

func (e *extreme) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	appendStored(out, col, &acc[0], slot)
}

func (e *extreme) fields(t arrow.DataType) []arrow.Field {
	return []arrow.Field{{Name: "value", Type: t, Nullable: true}, {Name: "at", Type: types.Int64}}
}

func (e *extreme) small() bool { return true }

// better reports whether a new value at time t replaces the current value at time old. order is the
// result of comparing the new value with the current value.
func (e *extreme) better(t int64, old int64, order int) bool {
	if e.timed && t != old {
		return t > old == e.greatest
	}
	return order > 0 == e.greatest && order != 0
}

func (e *extreme) time(row int32) int64 {
	if e.timed {
		return e.times[row]
	}
	return 0
}

// intExtreme is the extreme for the layouts Int, Uint and Bool.
type intExtreme struct {
	extreme
	unsigned, boolean bool
}

func (a *intExtreme) accumulators() []arrow.Field { return a.fields(types.Int64) }

func (a *intExtreme) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	if a.boolean && acc[0].Valid[slot] {
		out.AppendBool(col, acc[0].Ints[slot] != 0)
		return
	}
	appendStored(out, col, &acc[0], slot)
}

func (a *intExtreme) update(acc []objstate.Column, rows []int32, slots []uint32) {
	values, valid, times := acc[0].Ints, acc[0].Valid, acc[1].Ints
	if a.Nulls == nil && !a.timed && !a.unsigned { // fast path: min or max without nulls
		// Comparisons are unpredictable, so this loop is written to compile to conditional moves.
		for k, s := range slots {
			v, best := a.Ints[rows[k]], values[s]
			if !valid[s] {
				best = v
			}
			valid[s] = true
			if a.greatest {
				best = max(best, v)
			} else {
				best = min(best, v)
			}
			values[s] = best
		}
		return
	}
	for k, s := range slots {
		r := rows[k]
		if a.IsNull(int(r)) {
			continue
		}
		v, now := a.Ints[r], a.time(r)
		if !valid[s] || a.better(now, times[s], a.compare(v, values[s])) {
			values[s], valid[s], times[s] = v, true, now
		}
	}
}

func (a *intExtreme) compare(x, y int64) int {
	if a.unsigned {
		return cmp.Compare(uint64(x), uint64(y))
	}
	return cmp.Compare(x, y)
}

func (a *intExtreme) merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	v, old, at := from[0].Ints[j], acc[0].Ints[i], from[1].Ints[j]
	if from[0].Valid[j] && (!acc[0].Valid[i] || a.better(at, acc[1].Ints[i], a.compare(v, old))) {
		acc[0].Ints[i], acc[0].Valid[i], acc[1].Ints[i] = v, true, at
	}
	return true
}

// floatExtreme is the extreme for the layout Float. NaN is greater than any other value.
type floatExtreme struct{ extreme }

func (a *floatExtreme) accumulators() []arrow.Field { return a.fields(types.Float64) }

func (a *floatExtreme) update(acc []objstate.Column, rows []int32, slots []uint32) {
	values, valid, times := acc[0].Floats, acc[0].Valid, acc[1].Ints
	for k, s := range slots {
		r := rows[k]
		if a.IsNull(int(r)) {
			continue
		}
		v, now := a.Floats[r], a.time(r)
		if !valid[s] || a.better(now, times[s], operator.CompareFloats(v, values[s])) {
			values[s], valid[s], times[s] = v, true, now
		}
	}
}

func (a *floatExtreme) merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	v, old, at := from[0].Floats[j], acc[0].Floats[i], from[1].Ints[j]
	if from[0].Valid[j] && (!acc[0].Valid[i] || a.better(at, acc[1].Ints[i], operator.CompareFloats(v, old))) {
		acc[0].Floats[i], acc[0].Valid[i], acc[1].Ints[i] = v, true, at
	}
	return true
}

// bytesExtreme is the extreme for the layout Bytes.
type bytesExtreme struct {
	extreme
	typ   arrow.DataType        // of the accumulator
	order func(a, b string) int // nil if the values sort by their bytes
	last  string                // the most recently stored value
}

func newBytesExtreme(e extreme, t arrow.DataType) *bytesExtreme {
	a := &bytesExtreme{extreme: e, typ: t}
	if types.IsExtension(t) { // state has no such columns
		a.typ = types.Binary
	}
	if types.HasSortKey(t) {
		a.order = types.Comparator(t)
	}
	return a
}

// compare orders equal values, such as 1.0 and 1.00, by their bytes, as ranked does.
func (a *bytesExtreme) compare(x, y string) int {
	if a.order != nil && x != y {
		if d := a.order(x, y); d != 0 {
			return d
		}
	}
	return strings.Compare(x, y)
}

func (a *bytesExtreme) accumulators() []arrow.Field { return a.fields(a.typ) }

func (a *bytesExtreme) update(acc []objstate.Column, rows []int32, slots []uint32) {
	values, valid, times := acc[0].Strings, acc[0].Valid, acc[1].Ints
	for k, s := range slots {
		r := rows[k]
		if a.IsNull(int(r)) {
			continue
		}
		v, now := a.String(int(r)), a.time(r)
		if !valid[s] || a.better(now, times[s], a.compare(v, values[s])) {
			if v != a.last {
				a.last = strings.Clone(v) // with sorted input, many slots share this copy
			}
			values[s], valid[s], times[s] = a.last, true, now
		}
	}
}

func (a *bytesExtreme) merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	v, old, at := from[0].Strings[j], acc[0].Strings[i], from[1].Ints[j]
	if from[0].Valid[j] && (!acc[0].Valid[i] || a.better(at, acc[1].Ints[i], a.compare(v, old))) {
		acc[0].Strings[i], acc[0].Valid[i], acc[1].Ints[i] = v, true, at
	}
	return true
}
