package changelog

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// emittedRows collects the changes of a step of normalize, and turns them into batches. Packed rows
// are immutable, so it can collect them while their slots change, and then build each column in one
// loop.
//
// An insert that is the only change of its key needs no copy. If there are many such inserts, they
// follow the other changes as a selection of the input. The changes of each key thus keep their
// order, and both halves of an update stay adjacent, where a consumer that ignores the updated
// columns can cancel them.
type emittedRows struct {
	layout  *rowstore.Rows
	table   *objstate.KeyRows
	builder *rowstore.ChangeBuilder
	timed   bool
	input   *batch.Batch // of the current step
	changes []emittedChange

	// Scratch space.
	cols     []objstate.Column // like the table's columns, but only the packed column has values
	all      []uint32          // 0, 1, 2 and so on, for each row in cols
	repeated []uint8           // by slot: the number of its changes, up to 2
}

// emittedChange is the insert or retraction of a row.
type emittedChange struct {
	packed string
	time   int64
	slot   uint32
	row    int32 // the row of the input that has the same values and time, or noRow
	sign   int8
}

// noRow stands for a row that the input does not contain.
const noRow = -1

const (
	// maxEmitted limits the changes that wait. A full batch of updates remains below it.
	maxEmitted = 4 * operator.EmitRows
	// Fewer than minPassed rows are cheaper to copy than to emit as a second batch.
	minPassed = 256
)

func newEmittedRows(packed *rowstore.Rows, table *objstate.KeyRows, t operator.RowType) *emittedRows {
	return &emittedRows{layout: packed, table: table, builder: rowstore.NewChangeBuilder(t), timed: t.Timed,
		cols: make([]objstate.Column, packed.First+1)}
}

// add buffers the current row of a slot.
func (e *emittedRows) add(slot uint32, sign int8, row int32) {
	cols := e.table.Cols
	packed, time := cols[e.layout.First].Strings[slot], cols[normalizedTime].Ints[slot]
	e.changes = append(e.changes, emittedChange{packed: packed, time: time, slot: slot, row: row, sign: sign})
}

func (e *emittedRows) full() bool { return len(e.changes) >= maxEmitted }

// flush emits the buffered changes, if any.
func (e *emittedRows) flush(out operator.Collector) error {
	passed := e.takePassed()
	err := e.emitCopies(out)
	clear(e.changes)
	e.changes = e.changes[:0]
	if err != nil || len(passed) == 0 {
		return err
	}
	b, schema := e.input, e.builder.Schema
	cols := slices.Clone(b.Cols[:schema.NumFields()])
	for _, c := range cols {
		c.Retain()
	}
	b.Retain()
	inserts := batch.Derive(b, schema, cols)
	inserts.Rows = batch.Rows{Hashes: b.Hashes, Keys: b.Keys}
	if e.timed {
		inserts.Times = b.Times
	}
	if len(passed) < b.N {
		inserts.Sel = passed
	}
	return out.Emit(inserts)
}

// takePassed returns a selection of the input, and removes the changes that it stands for.
func (e *emittedRows) takePassed() (rows []int32) {
	// A sparse selection would make consumers hold many rows that they do not need.
	isDense := func(n int) bool { return 3*n >= e.input.N }
	isFromInput := func(c emittedChange) bool { return c.row != noRow }
	if !isDense(len(e.changes)) || !slices.ContainsFunc(e.changes, isFromInput) || !e.canPassInput() {
		return nil
	}
	e.repeated = append(e.repeated[:0], make([]uint8, e.table.Len())...)
	for i := range e.changes {
		n := &e.repeated[e.changes[i].slot]
		*n = min(*n+1, 2)
	}
	passes := func(c emittedChange) bool { return isFromInput(c) && e.repeated[c.slot] == 1 }
	rows = make([]int32, 0, len(e.changes))
	for _, c := range e.changes {
		if passes(c) {
			rows = append(rows, c.row)
		}
	}
	if !isDense(len(rows)) || len(rows) < min(minPassed, len(e.changes)) {
		return nil
	}
	e.changes = slices.DeleteFunc(e.changes, passes)
	return rows
}

// canPassInput reports whether the rows of the input look exactly as their retractions will.
func (e *emittedRows) canPassInput() bool {
	schema := e.builder.Schema
	if e.timed && e.input.Times == nil {
		return false
	}
	for i, c := range e.input.Cols[:schema.NumFields()] {
		f := schema.Field(i)
		if c.DataType().ID() == arrow.DICTIONARY || (!f.Nullable && c.NullN() > 0) { // such a null is stored as zero
			return false
		}
	}
	return true
}

// emitCopies unpacks the changes into new batches.
func (e *emittedRows) emitCopies(out operator.Collector) error {
	packed := &e.cols[e.layout.First]
	for rest := e.changes; len(rest) > 0; {
		n, bytes, keyBytes := 0, 0, 0
		for ; n < len(rest) && !operator.BatchFull(n, bytes); n++ {
			bytes += len(rest[n].packed)
			keyBytes += len(e.table.Key(rest[n].slot))
		}
		e.builder.ReserveMetadata(n, keyBytes)
		for _, c := range rest[:n] {
			packed.Strings = append(packed.Strings, c.packed)
			e.builder.AddMetadata(c.sign, c.time, e.table.Hash(c.slot), e.table.Key(c.slot))
		}
		for len(e.all) < n {
			e.all = append(e.all, uint32(len(e.all)))
		}
		e.layout.AppendTo(e.builder.Builder, 0, e.cols, e.all[:n])
		packed.Reset()
		if err := e.builder.Flush(out); err != nil {
			return err
		}
		rest = rest[n:]
	}
	return nil
}
