package view

import (
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
)

// Row is one row of a table. It may be kept and needs no release.
type Row struct {
	rec arrow.RecordBatch
	i   int
}

// Schema returns the row's columns.
func (r Row) Schema() *arrow.Schema { return r.rec.Schema() }

// Value returns the value of a column: bool, int64, uint64, float64, string, []byte,
// decimal128.Num, or time.Time in UTC for timestamps and dates; numeric.Number for numeric, and
// the text form for uuid, enums and similar types. See types.ToGo for the others. It returns nil if
// the value is null or there is no such column.
func (r Row) Value(column string) any {
	for i, f := range r.rec.Schema().Fields() {
		if f.Name == column {
			return valueOf(r.rec.Column(i), r.i)
		}
	}
	return nil
}

// Values returns the values of all columns.
func (r Row) Values() []any {
	out := make([]any, r.rec.NumCols())
	for i, c := range r.rec.Columns() {
		out[i] = valueOf(c, r.i)
	}
	return out
}

// Record returns the row as a record batch, which shares the row's memory.
func (r Row) Record() arrow.RecordBatch { return r.rec.NewSlice(int64(r.i), int64(r.i)+1) }

// RecordOf returns the rows of one key, as Get returns them, as a single record batch, or nil if
// there are none.
func RecordOf(rows []Row) arrow.RecordBatch {
	if len(rows) == 0 {
		return nil
	}
	first, last := rows[0], rows[len(rows)-1]
	return first.rec.NewSlice(int64(first.i), int64(last.i)+1)
}

func valueOf(c arrow.Array, i int) any {
	if c.IsNull(i) || types.LayoutOf(c.DataType()) == types.Unknown {
		return nil
	}
	return types.ToGo(c.DataType(), vector.ValueAt(c, i))
}
