package changelog

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// blindWriter stores the last row of each key without reading the table, so it keeps only uncommitted
// rows in memory. The first column of the table is 1, and the rows follow.
type blindWriter struct {
	table *objstate.Runs
	rows  *rowstore.Rows

	// Scratch space.
	all      operator.Selection
	inserted []int32
	written  []uint32
}

// blindRows returns the cheaper layout for rows that are only written. Columns of numbers have no
// pointers for the garbage collector to follow, but a string would need an allocation of its own.
func blindRows(fields []arrow.Field) *rowstore.Rows {
	if slices.ContainsFunc(fields, func(f arrow.Field) bool { return types.LayoutOf(f.Type) == types.Bytes }) {
		return rowstore.NewPacked(fields, 1)
	}
	return rowstore.NewColumnar(fields, 1)
}

func newBlindWriter(store *objstate.Store, rows *rowstore.Rows, spec objstate.Spec) *blindWriter {
	return &blindWriter{table: store.Runs(spec), rows: rows}
}

// write applies the rows of b. Those with a negative sign delete their keys. Signs may be nil.
func (w *blindWriter) write(b *batch.Batch, signs []int8) {
	w.inserted, w.written = w.inserted[:0], w.written[:0]
	for _, row := range w.all.Of(b) {
		if operator.SignAt(signs, row) < 0 {
			w.table.Delete(b.Hashes[row], b.Keys.At(int(row)))
			continue
		}
		at := w.table.Put(b.Hashes[row], b.Keys.At(int(row)))
		w.table.Cols[0].Ints[at] = 1
		w.inserted, w.written = append(w.inserted, row), append(w.written, at)
	}
	w.rows.Bind(b.Cols)
	w.rows.Put(w.table.Cols, w.inserted, w.written)
}
