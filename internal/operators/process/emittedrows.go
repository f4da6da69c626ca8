package process

import (
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/uncleared"
	"github.com/sabot-stream/sabot/objstate"
)

// emittedRows is the event times and keys of the rows that a process function has emitted. A key is the number of
// its slot until the rows are passed on.
type emittedRows struct {
	n         int  // number of rows
	committed int  // those of the calls before the current one
	bytes     int  // size of their text
	bare      bool // neither times nor keys are needed
	times     []int64
	slots     []uint32
}

func (e *emittedRows) add(time int64, slot uint32) {
	e.n++
	if !e.bare {
		e.times, e.slots = append(e.times, time), append(e.slots, slot)
	}
}

// changed reports whether the current call has emitted rows.
func (e *emittedRows) changed() bool { return e.n > e.committed }

// commit keeps the rows of the current call.
func (e *emittedRows) commit() { e.committed = e.n }

// rollback removes the rows of the current call.
func (e *emittedRows) rollback() {
	if e.n = e.committed; !e.bare {
		e.times, e.slots = e.times[:e.n], e.slots[:e.n]
	}
}

// take returns the data of all rows and removes them. It makes room for a few more, because the next batch is mostly
// about as large.
func (e *emittedRows) take(keys *objstate.Keys) (rows batch.Rows) {
	if !e.bare {
		rows.Times = e.times
		rows.Hashes, rows.Keys = keys.KeysOf(e.slots)
		e.times, e.slots = uncleared.WithCap[int64](e.n+e.n/8+1), e.slots[:0]
	}
	e.n, e.committed, e.bytes = 0, 0, 0
	return rows
}
