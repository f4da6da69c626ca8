package parquet

import (
	"io"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/compress"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/codec/parquet/columnwriter"
)

// Row groups are limited because writers, and many readers, hold a whole group in memory.
const (
	rowGroupRows  = 1 << 20
	rowGroupBytes = 64 << 20 // before encoding
)

// encoder is a columnwriter.Writer or, for other schemas, an arrowEncoder.
type encoder interface {
	Write(arrow.RecordBatch) error
	EndRowGroup() error
	Close() error
}

// Writer writes a Snappy-compressed file with bounded row groups. Equal batches produce identical
// bytes. It is not safe for concurrent use.
type Writer struct {
	Schema *arrow.Schema // as stored: string dictionaries are replaced by their value type

	to          encoder
	rows, bytes int64 // size of the current row group
}

// NewWriter returns a Writer, which never closes the destination. Field IDs are taken from the
// field metadata PARQUET:field_id. String columns may be dictionary-encoded in any batch.
func NewWriter(to io.Writer, schema *arrow.Schema) (*Writer, error) {
	fields, meta := schema.Fields(), schema.Metadata()
	for i, f := range fields {
		if d, ok := f.Type.(*arrow.DictionaryType); ok && columnwriter.IsStringDictionary(d) {
			fields[i].Type = d.ValueType
		}
	}
	if schema = arrow.NewSchema(fields, &meta); columnwriter.Supports(schema) {
		w, err := columnwriter.New(to, schema)
		return &Writer{Schema: schema, to: w}, err
	}
	props := parquet.NewWriterProperties(
		parquet.WithCreatedBy("sabot"), parquet.WithCompression(compress.Codecs.Snappy), parquet.WithStats(true))
	withoutClose := struct{ io.Writer }{to}
	w, err := pqarrow.NewFileWriter(schema, withoutClose, props, pqarrow.DefaultWriterProps())
	return &Writer{Schema: schema, to: &arrowEncoder{FileWriter: w, schema: schema}}, err
}

// Write appends rows. The caller keeps ownership of the batch.
func (w *Writer) Write(rows arrow.RecordBatch) error {
	for at := int64(0); at < rows.NumRows(); {
		n := min(rows.NumRows()-at, rowGroupRows-w.rows)
		part := rows.NewSlice(at, at+n)
		err := w.to.Write(part)
		w.rows, w.bytes, at = w.rows+n, w.bytes+batch.Bytes(part.Columns()), at+n
		part.Release()
		if err != nil {
			return err
		}
		if w.rows == rowGroupRows || w.bytes >= rowGroupBytes {
			if err := w.EndRowGroup(); err != nil {
				return err
			}
		}
	}
	return nil
}

// EndRowGroup ends the current row group early, which frees its buffers.
func (w *Writer) EndRowGroup() error {
	w.rows, w.bytes = 0, 0
	return w.to.EndRowGroup()
}

// Close writes the last row group and the footer.
func (w *Writer) Close() error { return w.to.Close() }

// arrowEncoder is the fallback to arrow-go, which supports all types.
type arrowEncoder struct {
	*pqarrow.FileWriter
	schema *arrow.Schema
	open   bool // a row group has been started
}

// Write implements encoder.
func (w *arrowEncoder) Write(rows arrow.RecordBatch) error {
	if !w.open {
		if err := w.NewBufferedRowGroupChecked(); err != nil {
			return err
		}
		w.open = true
	}
	// arrow-go requires every batch to have exactly the file's schema.
	cols := slices.Clone(rows.Columns())
	for i, c := range cols {
		if !arrow.TypeEqual(c.DataType(), w.schema.Field(i).Type) {
			plain, err := batch.DecodeDictionary(c)
			if err != nil {
				return err
			}
			defer plain.Release()
			cols[i] = plain
		}
	}
	rec := array.NewRecordBatch(w.schema, cols, rows.NumRows())
	defer rec.Release()
	return w.WriteBuffered(rec)
}

// EndRowGroup implements encoder. Arrow-go ends a row group when the next one begins.
func (w *arrowEncoder) EndRowGroup() error {
	w.open = false
	return nil
}
