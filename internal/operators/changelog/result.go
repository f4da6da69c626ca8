package changelog

import (
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/operators/operator"
	"github.com/sabot-stream/sabot/internal/operators/rowstore"
	"github.com/sabot-stream/sabot/objstate"
)

// resultTable is checkpoint.ResultKind.
const resultTable = "result"

// presentColumn keeps a row whose values are all null from counting as deleted.
var presentColumn = arrow.Field{Name: "present", Type: types.Int64}

// resultFields returns the columns of a sink's rows without the last one, connectors.OpColumn.
func resultFields(rows *arrow.Schema) []arrow.Field { return rows.Fields()[:rows.NumFields()-1] }

// resultWriter applies upserts to the result table of a sink, and passes them on.
type resultWriter struct {
	operator.Forward
	writer *blindWriter
	signs  []int8
}

// Batch implements Operator.
func (r *resultWriter) Batch(_ int, b *batch.Batch, out operator.Collector) error {
	ops := b.Cols[len(b.Cols)-1].(*array.String)
	r.signs = r.signs[:0]
	for row := range ops.Len() {
		sign := int8(1)
		if ops.Value(row) == connectors.OpDelete {
			sign = -1
		}
		r.signs = append(r.signs, sign)
	}
	r.writer.write(b, r.signs)
	return out.Emit(b)
}

// ResultReader reads the result table of a sink as inserts, in bounded steps.
type ResultReader struct {
	schema *arrow.Schema
	rows   *rowstore.Rows
	table  *objstate.Reader
	from   uint64 // the lowest hash that has not been read
}

// NewResultReader returns a reader of the table in store. Schema describes the sink's rows.
func NewResultReader(store *objstate.Store, sink string, schema *arrow.Schema) *ResultReader {
	rows := rowstore.NewColumnar(resultFields(schema), 1)
	spec := rows.Spec(sink, presentColumn)
	return &ResultReader{schema: schema, rows: rows, table: store.Reader(spec)}
}

// Next returns the next rows, or none at the end. The caller releases them.
func (r *ResultReader) Next() (recs []arrow.RecordBatch, err error) {
	const hashSpace = 1 << 32
	for len(recs) == 0 && r.from < hashSpace {
		rows, end, err := r.table.Slice(r.from, hashSpace)
		if err != nil {
			return nil, err
		}
		r.from = end
		out, n := batch.NewBuilder(r.schema), 0
		for i := range rows.Len() {
			r.rows.AppendRow(out, 0, rows.Cols, uint32(i))
			out.AppendString(len(r.rows.Fields), connectors.OpInsert)
			if n++; operator.BatchFull(n, out.StringBytes()) || i == rows.Len()-1 {
				b := batch.New(r.schema, out.Build(), n, nil)
				recs, n = append(recs, batch.ToRecord(b)), 0
				b.Release()
			}
		}
	}
	return recs, nil
}
