package backend

import (
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// Result is a session.Output that keeps a copy of one result. Its memory belongs to the garbage
// collector.
type Result struct {
	Columns []session.Column
	Batches []arrow.RecordBatch
	Tag     string
}

// Begin implements session.Output.
func (r *Result) Begin(columns []session.Column) error {
	r.Columns = append([]session.Column{}, columns...)
	return nil
}

// Rows implements session.Output.
func (r *Result) Rows(rec arrow.RecordBatch) error {
	builder := vector.NewBuilder(rec.Schema())
	for c, column := range rec.Columns() {
		v := vector.Of(column)
		for i := range v.Len {
			if v.IsNull(i) {
				builder.AppendNull(c)
			} else {
				builder.Append(c, v.Value(i))
			}
		}
	}
	rec = array.NewRecordBatch(rec.Schema(), builder.Build(), rec.NumRows())
	r.Batches = append(r.Batches, rec)
	return nil
}

// End implements session.Output.
func (r *Result) End(tag string) error {
	r.Tag = tag
	return nil
}

// Send passes the result to another output.
func (r *Result) Send(out session.Output) error {
	err := out.Begin(r.Columns)
	for i := 0; err == nil && i < len(r.Batches); i++ {
		err = out.Rows(r.Batches[i])
	}
	if err != nil {
		return err
	}
	return out.End(r.Tag)
}

// Since returns the changes that turn an earlier result with the same columns into r: first the
// deleted rows, and then the inserted rows, with the operation in a last column. There are no
// batches if nothing has changed.
func (r *Result) Since(earlier *Result) *Result {
	surplus := map[string]int{}
	r.eachRow(func(row string) { surplus[row]++ })
	earlier.eachRow(func(row string) { surplus[row]-- })
	changes := &Result{Columns: append(slices.Clone(r.Columns),
		session.Column{Name: connectors.OpColumn, Type: types.String})}
	var fields []arrow.Field
	for _, c := range changes.Columns {
		fields = append(fields, arrow.Field{Name: c.Name, Type: c.Type, Nullable: true})
	}
	schema := arrow.NewSchema(fields, nil)
	builder := vector.NewBuilder(schema)
	add := func(sign int, op string) func(string) {
		return func(row string) {
			if surplus[row]*sign <= 0 {
				return
			}
			surplus[row] -= sign
			decodeRow(builder, r.Columns, row)
			builder.AppendString(len(r.Columns), op)
		}
	}
	earlier.eachRow(add(-1, string(connectors.OpDelete)))
	r.eachRow(add(1, string(connectors.OpInsert)))
	if rows := int64(builder.Len()); rows > 0 {
		changes.Batches = []arrow.RecordBatch{array.NewRecordBatch(schema, builder.Build(), rows)}
	}
	return changes
}

// eachRow passes each row in the form of encodeRow.
func (r *Result) eachRow(visit func(row string)) {
	var row []byte
	for _, rec := range r.Batches {
		columns := session.Vectors(rec)
		for i := range int(rec.NumRows()) {
			row = encodeRow(row[:0], columns, i)
			visit(string(row))
		}
	}
}

// encodeRow appends row i as the elements of a struct.
func encodeRow(dst []byte, columns []vector.Vector, i int) []byte {
	for c := range columns {
		dst = columns[c].AppendElement(dst, i)
	}
	return dst
}

// decodeRow appends the first of some encoded rows to a builder, and returns the others.
func decodeRow(to *vector.Builder, columns []session.Column, rows string) string {
	for c := range columns {
		v, null, rest := types.NextElement(rows)
		rows = rest
		if null {
			to.AppendNull(c)
		} else {
			to.Append(c, v)
		}
	}
	return rows
}

// discard is an output that drops the rows.
type discard struct{}

func (discard) Begin([]session.Column) error { return nil }
func (discard) Rows(arrow.RecordBatch) error { return nil }
func (discard) End(string) error             { return nil }
