package changelog

import (
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// emittedRows builds batches of changes from packed rows. These are immutable, so it can collect them
// while their slots change, and then build each column in one loop.
type emittedRows struct {
	layout  *rowstore.Rows
	changes *rowstore.ChangeBuilder
	cols    []objstate.Column // like the table's columns, but only the packed column has values
	slots   []uint32          // 0, 1, 2 and so on, for each row in cols
	bytes   int               // of these rows
}

func newEmittedRows(packed *rowstore.Rows, t operator.RowType) *emittedRows {
	return &emittedRows{layout: packed, changes: rowstore.NewChangeBuilder(t),
		cols: make([]objstate.Column, packed.First+1)}
}

// add buffers the current row of a key.
func (e *emittedRows) add(keys *objstate.Keys, slot uint32, sign int8, time int64) {
	row, rows := keys.Cols[e.layout.First].Strings[slot], &e.cols[e.layout.First]
	rows.Strings = append(rows.Strings, row)
	e.slots = append(e.slots, uint32(len(e.slots)))
	e.bytes += len(row)
	e.changes.AddMetadata(sign, time, keys.Hash(slot), keys.Key(slot))
}

func (e *emittedRows) full() bool { return operator.BatchFull(len(e.slots), e.bytes) }

// flush emits the buffered rows, if any.
func (e *emittedRows) flush(out operator.Collector) error {
	e.layout.AppendTo(e.changes.Builder, 0, e.cols, e.slots)
	e.cols[e.layout.First].Reset()
	e.slots, e.bytes = e.slots[:0], 0
	return e.changes.Flush(out)
}
