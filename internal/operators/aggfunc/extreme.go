package aggfunc

import (
	"cmp"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// extreme is the common part of min, max, first and last: each keeps one value and replaces it by a
// better one. First and last compare event times, and values only if the times are equal, so that
// the result does not depend on the order of rows.
type extreme struct {
	col      int
	typ      arrow.DataType
	timed    bool // first and last
	greatest bool // max and last
	times    []int64
	null     arrow.Array
}

func (e *extreme) fields(t arrow.DataType) []arrow.Field {
	return []arrow.Field{{Name: "value", Type: t, Nullable: true}, {Name: "at", Type: types.Int64}}
}

func (e *extreme) Small() bool { return true }

// better reports whether a value at time t replaces a slot's value at time old. order compares the
// new value with the old one.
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

func (e *extreme) bindTimes(b *batch.Batch) {
	if e.timed {
		e.times = b.Times
	}
}

// intExtreme handles integers, timestamps, dates and bools.
type intExtreme struct {
	extreme
	v []int64
}

func (a *intExtreme) accumulators() []arrow.Field { return a.fields(types.Int64) }

func (a *intExtreme) Bind(b *batch.Batch) {
	a.v, a.null = operator.Integers(b.Cols[a.col])
	a.bindTimes(b)
}

func (a *intExtreme) Update(acc []objstate.Column, rows []int32, slots []uint32) {
	values, valid, times := acc[0].Ints, acc[0].Valid, acc[1].Ints
	if a.null == nil && !a.timed && a.typ.ID() != arrow.UINT64 { // the most common case: min or max without nulls
		// Whether a value is better is often hard to predict, so no branch depends on it.
		for k, s := range slots {
			v, best := a.v[rows[k]], values[s]
			if !valid[s] {
				best = v
			}
			if valid[s] = true; a.greatest {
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
		if a.null != nil && a.null.IsNull(int(r)) {
			continue
		}
		v, now := a.v[r], a.time(r)
		if !valid[s] || a.better(now, times[s], a.compare(v, values[s])) {
			values[s], valid[s], times[s] = v, true, now
		}
	}
}

func (a *intExtreme) compare(x, y int64) int {
	if a.typ.ID() == arrow.UINT64 {
		return cmp.Compare(uint64(x), uint64(y))
	}
	return cmp.Compare(x, y)
}

func (a *intExtreme) Merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	v, old, at := from[0].Ints[j], acc[0].Ints[i], from[1].Ints[j]
	if from[0].Valid[j] && (!acc[0].Valid[i] || a.better(at, acc[1].Ints[i], a.compare(v, old))) {
		acc[0].Ints[i], acc[0].Valid[i], acc[1].Ints[i] = v, true, at
	}
	return true
}

func (a *intExtreme) Emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	switch {
	case !acc[0].Valid[slot]:
		out.AppendNull(col)
	case a.typ.ID() == arrow.BOOL:
		out.AppendBool(col, acc[0].Ints[slot] != 0)
	default:
		out.AppendInt(col, acc[0].Ints[slot])
	}
}

// floatExtreme handles floats. NaN is greater than any other value.
type floatExtreme struct {
	extreme
	v []float64
}

func (a *floatExtreme) accumulators() []arrow.Field { return a.fields(types.Float64) }

func (a *floatExtreme) Bind(b *batch.Batch) {
	a.v, a.null = operator.FloatsOf(b.Cols[a.col])
	a.bindTimes(b)
}

func (a *floatExtreme) Update(acc []objstate.Column, rows []int32, slots []uint32) {
	values, valid, times := acc[0].Floats, acc[0].Valid, acc[1].Ints
	for k, s := range slots {
		r := rows[k]
		if a.null != nil && a.null.IsNull(int(r)) {
			continue
		}
		v, now := a.v[r], a.time(r)
		if !valid[s] || a.better(now, times[s], operator.CompareFloats(v, values[s])) {
			values[s], valid[s], times[s] = v, true, now
		}
	}
}

func (a *floatExtreme) Merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	v, old, at := from[0].Floats[j], acc[0].Floats[i], from[1].Ints[j]
	if from[0].Valid[j] && (!acc[0].Valid[i] || a.better(at, acc[1].Ints[i], operator.CompareFloats(v, old))) {
		acc[0].Floats[i], acc[0].Valid[i], acc[1].Ints[i] = v, true, at
	}
	return true
}

func (a *floatExtreme) Emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	if !acc[0].Valid[slot] {
		out.AppendNull(col)
		return
	}
	out.AppendFloat(col, acc[0].Floats[slot])
}

// textExtreme handles strings and binary values.
type textExtreme struct {
	extreme
	text func(i int) string
	last string // the text that a slot has got last
}

func (a *textExtreme) accumulators() []arrow.Field { return a.fields(a.typ) }

func (a *textExtreme) Bind(b *batch.Batch) {
	c := b.Cols[a.col]
	a.null = nil
	if c.NullN() > 0 {
		a.null = c
	}
	switch c := c.(type) {
	case *array.String:
		a.text = c.Value
	case *array.Binary:
		a.text = func(i int) string { return string(c.Value(i)) }
	}
	a.bindTimes(b)
}

func (a *textExtreme) Update(acc []objstate.Column, rows []int32, slots []uint32) {
	values, valid, times := acc[0].Strings, acc[0].Valid, acc[1].Ints
	for k, s := range slots {
		r := rows[k]
		if a.null != nil && a.null.IsNull(int(r)) {
			continue
		}
		v, now := a.text(int(r)), a.time(r)
		if !valid[s] || a.better(now, times[s], strings.Compare(v, values[s])) {
			if v != a.last {
				a.last = strings.Clone(v) // many slots share it if rows come in order
			}
			values[s], valid[s], times[s] = a.last, true, now
		}
	}
}

func (a *textExtreme) Merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	v, old, at := from[0].Strings[j], acc[0].Strings[i], from[1].Ints[j]
	if from[0].Valid[j] && (!acc[0].Valid[i] || a.better(at, acc[1].Ints[i], strings.Compare(v, old))) {
		acc[0].Strings[i], acc[0].Valid[i], acc[1].Ints[i] = v, true, at
	}
	return true
}

func (a *textExtreme) Emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	if !acc[0].Valid[slot] {
		out.AppendNull(col)
		return
	}
	out.AppendString(col, acc[0].Strings[slot])
}
