package aggfunc

import (
	"cmp"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstate"
)

// extreme is the common part of min, max, first and last over append-only input. Each keeps a
// single value. First and last compare event times, then positions, and then values, so they do
// not depend on the order in which the rows of different splits arrive.
type extreme struct {
	argument
	timed      bool // first and last
	positioned bool // they store a position after the time
	greatest   bool // max and last
	timeColumn int  // among the accumulators
	rows       batch.Rows
}

// place is the event time and the position of a row.
type place struct{ time, position int64 }

// positionField is the optional accumulator with the position of the row that first or last has chosen.
func positionField() arrow.Field {
	return arrow.Field{Name: positionColumn, Type: types.Int64, Nullable: true}
}

const positionColumn = "position"

// UsesPositions reports whether some aggregates break ties by batch.Rows.Positions.
func UsesPositions(aggs []plan.Agg, in operator.RowType) bool {
	return !in.Changelog && slices.ContainsFunc(aggs, func(a plan.Agg) bool { return functions[a.Func].byTime })
}

// usesPositions is like UsesPositions. The rows of a frame have none.
func (c call) usesPositions() bool { return c.byTime && !c.Changelog && !c.InFrames }

func (e *extreme) Bind(b *batch.Batch) {
	e.argument.Bind(b)
	e.Ints, e.rows.Times, e.rows.Positions = e.AsInts(), b.Times, b.Positions
}

func (e *extreme) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	appendStored(out, col, &acc[0], slot)
}

func (e *extreme) fields(t arrow.DataType) []arrow.Field {
	return e.withPlace(arrow.Field{Name: "value", Type: t, Nullable: true})
}

// withPlace returns the accumulators of a value, followed by the accumulators of its place.
func (e *extreme) withPlace(value ...arrow.Field) []arrow.Field {
	fields := append(value, arrow.Field{Name: "at", Type: types.Int64})
	if e.positioned {
		fields = append(fields, positionField())
	}
	return fields
}

func (e *extreme) small() bool { return true }

// better reports whether a new value at a place replaces the current value of a slot. order is the
// result of comparing the new value with the current value.
func (e *extreme) better(acc []objstate.Column, slot uint32, at place, order int) bool {
	if e.timed {
		old := e.placeIn(acc, slot)
		order = cmp.Or(cmp.Compare(at.time, old.time), cmp.Compare(at.position, old.position), order)
	}
	return order > 0 == e.greatest && order != 0
}

// placeOf returns the place of a row of the bound batch.
func (e *extreme) placeOf(row int32) (at place) {
	if e.timed {
		at.time = e.rows.Times[row]
	}
	if e.positioned {
		at.position = e.rows.Position(int(row))
	}
	return at
}

func (e *extreme) placeIn(acc []objstate.Column, slot uint32) place {
	at := place{time: acc[e.timeColumn].Ints[slot]}
	if e.positioned {
		at.position = operator.PositionAt(&acc[e.timeColumn+1], slot)
	}
	return at
}

// accept completes a slot whose value has been replaced.
func (e *extreme) accept(acc []objstate.Column, slot uint32, at place) {
	acc[0].Valid[slot], acc[e.timeColumn].Ints[slot] = true, at.time
	if e.positioned {
		operator.SetPosition(&acc[e.timeColumn+1], slot, at.position)
	}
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
	values, valid := acc[0].Ints, acc[0].Valid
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
		v, at := a.Ints[r], a.placeOf(r)
		if !valid[s] || a.better(acc, s, at, a.compare(v, values[s])) {
			values[s] = v
			a.accept(acc, s, at)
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
	v, old, at := from[0].Ints[j], acc[0].Ints[i], a.placeIn(from, j)
	if from[0].Valid[j] && (!acc[0].Valid[i] || a.better(acc, i, at, a.compare(v, old))) {
		acc[0].Ints[i] = v
		a.accept(acc, i, at)
	}
	return true
}

// floatExtreme is the extreme for the layout Float. NaN is greater than any other value.
type floatExtreme struct{ extreme }

func (a *floatExtreme) accumulators() []arrow.Field { return a.fields(types.Float64) }

func (a *floatExtreme) update(acc []objstate.Column, rows []int32, slots []uint32) {
	values, valid := acc[0].Floats, acc[0].Valid
	for k, s := range slots {
		r := rows[k]
		if a.IsNull(int(r)) {
			continue
		}
		v, at := a.Floats[r], a.placeOf(r)
		if !valid[s] || a.better(acc, s, at, operator.CompareFloats(v, values[s])) {
			values[s] = v
			a.accept(acc, s, at)
		}
	}
}

func (a *floatExtreme) merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	v, old, at := from[0].Floats[j], acc[0].Floats[i], a.placeIn(from, j)
	if from[0].Valid[j] && (!acc[0].Valid[i] || a.better(acc, i, at, operator.CompareFloats(v, old))) {
		acc[0].Floats[i] = v
		a.accept(acc, i, at)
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
	values, valid := acc[0].Strings, acc[0].Valid
	for k, s := range slots {
		r := rows[k]
		if a.IsNull(int(r)) {
			continue
		}
		v, at := a.String(int(r)), a.placeOf(r)
		if !valid[s] || a.better(acc, s, at, a.compare(v, values[s])) {
			if v != a.last {
				a.last = strings.Clone(v) // with sorted input, many slots share this copy
			}
			values[s] = a.last
			a.accept(acc, s, at)
		}
	}
}

func (a *bytesExtreme) merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	v, old, at := from[0].Strings[j], acc[0].Strings[i], a.placeIn(from, j)
	if from[0].Valid[j] && (!acc[0].Valid[i] || a.better(acc, i, at, a.compare(v, old))) {
		acc[0].Strings[i] = v
		a.accept(acc, i, at)
	}
	return true
}
