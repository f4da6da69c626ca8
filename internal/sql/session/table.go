package session

import (
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/sqlstate"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/arrow/vector"
	"github.com/sabot-stream/sabot/internal/parser"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/sql/algebra"
)

// memoryTable is a table without a connector. Its chunks are immutable, so a copy of the list is a
// snapshot.
type memoryTable struct {
	schema   *arrow.Schema
	chunks   []arrow.RecordBatch
	notNull  []int // columns
	key      []string
	keys     map[string]bool    // the encoded primary keys
	defaults []parser.Expr      // by column; nil for null
	declared []*parser.TypeName // by column; nil after CREATE TABLE AS
	source   string             // the text of the defaults
	zone     string             // the time zone of their literals
}

// rowID names the column that locates a row for UPDATE and DELETE. It has the index of the chunk in
// its upper half, and the index of the row in its lower half.
const rowID = "#row"

// numbered returns the rows with rowID as their last column.
func (t *memoryTable) numbered() algebra.Records {
	fields := append(t.schema.Fields(), arrow.Field{Name: rowID, Type: types.Int64})
	out := algebra.Records{Schema: arrow.NewSchema(fields, nil)}
	for c, chunk := range t.chunks {
		ids := vector.Vector{Type: types.Int64, Layout: types.Int, Len: int(chunk.NumRows())}
		ids.Ints = make([]int64, ids.Len)
		for i := range ids.Ints {
			ids.Ints[i] = int64(c)<<32 | int64(i)
		}
		columns := append(slices.Clip(chunk.Columns()), ids.Array())
		out.Batches = append(out.Batches, array.NewRecordBatch(out.Schema, columns, chunk.NumRows()))
	}
	return out
}

// change deletes the rows with the given ids and inserts others. It returns the deleted rows. If
// that would violate a constraint, it returns an error and changes nothing.
func (t *memoryTable) change(ids []int64, inserted []arrow.RecordBatch) (deleted []arrow.RecordBatch, err error) {
	chunks := slices.Clone(t.chunks)
	for slices.Sort(ids); len(ids) > 0; {
		c := ids[0] >> 32
		var gone, kept []int32
		for i := range int32(chunks[c].NumRows()) {
			if len(ids) > 0 && ids[0] == c<<32|int64(i) {
				gone, ids = append(gone, i), ids[1:]
			} else {
				kept = append(kept, i)
			}
		}
		deleted, chunks[c] = append(deleted, take(chunks[c], gone)), take(chunks[c], kept)
	}
	if err := t.checkNulls(inserted); err != nil {
		return nil, err
	}
	if err := t.updateKeys(deleted, inserted); err != nil {
		return nil, err
	}
	chunks = slices.DeleteFunc(append(chunks, inserted...), func(c arrow.RecordBatch) bool { return c.NumRows() == 0 })
	t.chunks = t.mergeLast(chunks)
	return deleted, nil
}

func take(rec arrow.RecordBatch, rows []int32) arrow.RecordBatch {
	columns := make([]arrow.Array, rec.NumCols())
	for c := range columns {
		columns[c] = batch.Take(rec.Column(c), rows)
	}
	return array.NewRecordBatch(rec.Schema(), columns, int64(len(rows)))
}

// mergeLast merges the last two chunks while they have similar sizes. Single inserts then leave
// only a logarithmic number of small chunks.
func (t *memoryTable) mergeLast(chunks []arrow.RecordBatch) []arrow.RecordBatch {
	for n := len(chunks); n > 1; n-- {
		a, b := chunks[n-2], chunks[n-1]
		if a.NumRows() > 2*b.NumRows() || a.NumRows()+b.NumRows() > batchRows ||
			batch.Bytes(a.Columns())+batch.Bytes(b.Columns()) > batchBytes {
			break
		}
		merged := newRecordBuilder(t.schema)
		merged.appendRecord(a)
		merged.appendRecord(b)
		chunks = append(chunks[:n-2], merged.record())
	}
	return chunks
}

func (t *memoryTable) checkNulls(inserted []arrow.RecordBatch) error {
	for _, rec := range inserted {
		for _, c := range t.notNull {
			if rec.Column(c).NullN() > 0 {
				return problem(sqlstate.NotNullViolation, "the column %q cannot be null", t.schema.Field(c).Name)
			}
		}
	}
	return nil
}

func (t *memoryTable) updateKeys(deleted, inserted []arrow.RecordBatch) error {
	if t.key == nil {
		return nil
	}
	present := map[string]bool{} // overrides t.keys
	for i, rec := range slices.Concat(deleted, inserted) {
		keys, columns, err := t.keysOf(rec)
		if err != nil {
			return err
		}
		for row := range int(rec.NumRows()) {
			key, insert := string(keys.Bytes[keys.Offsets[row]:keys.Offsets[row+1]]), i >= len(deleted)
			now, changed := present[key]
			exists := now || (!changed && t.keys[key])
			if insert && exists {
				return t.duplicate(columns, row)
			}
			present[key] = insert
		}
	}
	for key, now := range present {
		t.keys[key] = true
		if !now {
			delete(t.keys, key)
		}
	}
	return nil
}

func (t *memoryTable) keysOf(rec arrow.RecordBatch) (keys rowkey.Column, columns []arrow.Array, err error) {
	var fields []arrow.Field
	for _, name := range t.key {
		c := t.schema.FieldIndices(name)[0]
		fields, columns = append(fields, t.schema.Field(c)), append(columns, rec.Column(c))
	}
	encoder, err := rowkey.NewEncoder(fields)
	if err == nil {
		encoder.Encode(columns, int(rec.NumRows()), &keys)
	}
	return keys, columns, err
}

func (t *memoryTable) duplicate(key []arrow.Array, row int) error {
	var values []string
	for _, c := range key {
		values = append(values, string(AppendText(nil, c.DataType(), vector.ValueAt(c, row))))
	}
	return problem(sqlstate.UniqueViolation, "duplicate key: there is already a row with (%s) = (%s)",
		strings.Join(t.key, ", "), strings.Join(values, ", "))
}
