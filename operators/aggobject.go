package operators

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/objstate"
)

// accumulator is the accumulator of one aggregate in one slot, as a Go value.
type accumulator interface {
	objstate.Object
	// merge adds the rows of another accumulator of the same aggregate, which stays as it is.
	merge(other accumulator)
}

// objectFunc is an aggregate function whose accumulators are Go values: sets, lists, sketches, and those
// of user-defined functions.
type objectFunc interface {
	// decode returns the accumulator that Append has encoded, or an empty one for "".
	decode(text string) accumulator
	// bind sets the batch whose rows add reads.
	bind(b *batch.Batch)
	// add adds a row, or takes it back if sign is negative.
	add(to accumulator, row int32, sign int64)
	// result appends the result to a column.
	result(of accumulator, out *batch.Builder, col int)
}

// manyResults is an objectFunc that appends many results faster than one at a time.
type manyResults interface {
	results(of []accumulator, out *batch.Builder, col int)
}

// objectAgg keeps the accumulators of a function in a column of state, which encodes them when a snapshot
// writes it.
type objectAgg struct {
	f     objectFunc
	timed bool // the accumulators contain event times
	signs []int8
	many  []accumulator // scratch of emitAll
}

// The name of the column with accumulators.
const (
	objectColumn      = "object"
	timedObjectColumn = "timed object"
)

func (a *objectAgg) accumulators() []arrow.Field {
	name := objectColumn
	if a.timed {
		name = timedObjectColumn
	}
	return []arrow.Field{{Name: name, Type: arrow.BinaryTypes.Binary}}
}

func (a *objectAgg) bind(b *batch.Batch) {
	a.f.bind(b)
	a.signs = b.Signs
}

// at returns the accumulator of a slot.
func (a *objectAgg) at(acc []objstate.Column, slot uint32) accumulator {
	if o := acc[0].Object(slot); o != nil {
		return o.(accumulator)
	}
	o := a.f.decode(acc[0].Texts[slot])
	acc[0].SetObject(slot, o)
	return o
}

func (a *objectAgg) update(acc []objstate.Column, rows []int32, slots []uint32) {
	for k, s := range slots {
		a.f.add(a.at(acc, s), rows[k], signAt(a.signs, rows[k]))
	}
}

func (a *objectAgg) merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	a.at(acc, i).merge(a.at(from, j))
	return true
}

func (a *objectAgg) emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	a.f.result(a.at(acc, slot), out, col)
}

// emitAll is emit for many slots.
func (a *objectAgg) emitAll(acc []objstate.Column, slots []uint32, out *batch.Builder, col int) {
	f, ok := a.f.(manyResults)
	if !ok {
		for _, slot := range slots {
			a.emit(acc, slot, out, col)
		}
		return
	}
	a.many = a.many[:0]
	for _, slot := range slots {
		a.many = append(a.many, a.at(acc, slot))
	}
	f.results(a.many, out, col)
	clear(a.many)
}
