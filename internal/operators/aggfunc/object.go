package aggfunc

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/objstate"
)

// accumulator is the accumulator of one aggregate in one slot, as a Go value.
type accumulator interface {
	objstate.Object
	// Merge adds the rows of another accumulator of the same aggregate, which stays as it is.
	Merge(other accumulator)
}

// objectFunc is an aggregate function whose accumulators are Go values: sets, lists, sketches, and those
// of user-defined functions.
type objectFunc interface {
	// Decode returns the accumulator that Append has encoded, or an empty one for "".
	Decode(text string) accumulator
	// Bind sets the batch whose rows add reads.
	Bind(b *batch.Batch)
	// Add adds a row, or takes it back if sign is negative.
	Add(to accumulator, row int32, sign int64)
	// Result appends the result to a column.
	Result(of accumulator, out *batch.Builder, col int)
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

func (a *objectAgg) Bind(b *batch.Batch) {
	a.f.Bind(b)
	a.signs = b.Signs
}

// at returns the accumulator of a slot.
func (a *objectAgg) at(acc []objstate.Column, slot uint32) accumulator {
	if o := acc[0].Object(slot); o != nil {
		return o.(accumulator)
	}
	o := a.f.Decode(acc[0].Strings[slot])
	acc[0].SetObject(slot, o)
	return o
}

func (a *objectAgg) Update(acc []objstate.Column, rows []int32, slots []uint32) {
	for k, s := range slots {
		a.f.Add(a.at(acc, s), rows[k], operator.SignAt(a.signs, rows[k]))
	}
}

func (a *objectAgg) Merge(acc []objstate.Column, i uint32, from []objstate.Column, j uint32) bool {
	a.at(acc, i).Merge(a.at(from, j))
	return true
}

func (a *objectAgg) Emit(acc []objstate.Column, slot uint32, out *batch.Builder, col int) {
	a.f.Result(a.at(acc, slot), out, col)
}

// emitAll is emit for many slots.
func (a *objectAgg) emitAll(acc []objstate.Column, slots []uint32, out *batch.Builder, col int) {
	f, ok := a.f.(manyResults)
	if !ok {
		for _, slot := range slots {
			a.Emit(acc, slot, out, col)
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
