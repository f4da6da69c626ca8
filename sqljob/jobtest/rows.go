package jobtest

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/sql/slt"
)

// row is a row of an immutable batch.
type row struct {
	batch arrow.RecordBatch
	index int
}

func rowsOf(batches ...arrow.RecordBatch) (rows []row) {
	for _, b := range batches {
		for i := range int(b.NumRows()) {
			rows = append(rows, row{b, i})
		}
	}
	return rows
}

// text returns a string that identifies the values of the named columns, or of all if there are none.
func (r row) text(names ...string) string {
	var cells []string
	for c, f := range r.batch.Schema().Fields() {
		if len(names) == 0 || slices.Contains(names, f.Name) {
			cells = append(cells, r.cell(c, session.Column{Type: f.Type}))
		}
	}
	return slt.Row(cells)
}

func (r row) cell(c int, as session.Column) string {
	values := r.batch.Column(c)
	if values.IsNull(r.index) || values.DataType().ID() == arrow.NULL {
		return slt.Null
	}
	return slt.Cell(string(as.AppendText(nil, vector.ValueAt(values, r.index))))
}

// rowsOutside returns the rows of the batches that are not among others.
func rowsOutside(batches, others []arrow.RecordBatch) []row {
	isShared := func(b arrow.RecordBatch) bool { return slices.Contains(others, b) }
	return rowsOf(slices.DeleteFunc(slices.Clone(batches), isShared)...)
}

// without returns the difference of two multisets, in the order of rows.
func without(rows, others []row) (rest []row) {
	if len(rows) == 0 || len(others) == 0 {
		return rows
	}
	counts := map[string]int{}
	for _, r := range others {
		counts[r.text()]++
	}
	for _, r := range rows {
		if text := r.text(); counts[text] > 0 {
			counts[text]--
		} else {
			rest = append(rest, r)
		}
	}
	return rest
}

// batchOf copies the columns of a schema from at least one row into a new batch.
func batchOf(schema *arrow.Schema, rows []row) (arrow.RecordBatch, error) {
	var parts []arrow.RecordBatch
	for len(rows) > 0 {
		first, n := rows[0], 1 // a run of adjacent rows
		for n < len(rows) && rows[n] == (row{first.batch, first.index + n}) {
			n++
		}
		rows = rows[n:]
		part, err := batch.ProjectByName(first.batch.NewSlice(int64(first.index), int64(first.index+n)), schema)
		if err != nil {
			return nil, err
		}
		parts = append(parts, part)
	}
	return connectors.NewOutput(connectors.OutputID{}, parts...).Collect()
}
