package file

import (
	"io"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/compress"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/parquet/columnwriter"
)

// A Parquet row group is held in memory until it is complete, both here and in readers that load it
// whole.
const (
	rowGroupRows  = 1 << 20
	rowGroupBytes = 64 << 20 // before encoding
)

// rowGroups writes a Parquet file. Package columnwriter has an implementation for nearly all rows, and arrowGroups is one
// for the others.
type rowGroups interface {
	// Write adds rows to the row group.
	Write(arrow.RecordBatch) error
	// EndRowGroup ends the row group, if it has rows.
	EndRowGroup() error
	// Close completes the file.
	Close() error
}

// parquetWriter writes row groups of a limited size.
type parquetWriter struct {
	to    rowGroups
	rows  int64 // of the row group
	bytes int64 // of these rows before encoding
}

func newParquetWriter(to io.Writer, schema *arrow.Schema) (*parquetWriter, error) {
	if columnwriter.Supports(schema) {
		w, err := columnwriter.New(to, schema)
		return &parquetWriter{to: w}, err
	}
	w, err := pqarrow.NewFileWriter(schema, unclosed{to}, parquet.NewWriterProperties(parquet.WithCreatedBy("sabot"),
		parquet.WithCompression(compress.Codecs.Snappy), parquet.WithStats(true)), pqarrow.DefaultWriterProps())
	return &parquetWriter{to: &arrowGroups{FileWriter: w}}, err
}

// Write implements writer.
func (w *parquetWriter) Write(rows arrow.RecordBatch) error {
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
			if err := w.endRowGroup(); err != nil {
				return err
			}
		}
	}
	return nil
}

// endRowGroup implements grouper.
func (w *parquetWriter) endRowGroup() error {
	w.rows, w.bytes = 0, 0
	return w.to.EndRowGroup()
}

// Close implements writer.
func (w *parquetWriter) Close() error { return w.to.Close() }

// arrowGroups writes columns of any type, such as lists, by means of arrow-go.
type arrowGroups struct {
	*pqarrow.FileWriter
	open bool // there is a row group
}

// Write implements rowGroups.
func (w *arrowGroups) Write(rows arrow.RecordBatch) error {
	if !w.open {
		if err := w.NewBufferedRowGroupChecked(); err != nil {
			return err
		}
		w.open = true
	}
	return w.WriteBuffered(rows)
}

// EndRowGroup implements rowGroups. Arrow-go ends a row group when the next one begins.
func (w *arrowGroups) EndRowGroup() error {
	w.open = false
	return nil
}
