package file

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/arrow/uncleared"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/parquet/columnwriter"
	"github.com/sabot-stream/sabot/objstore"
)

// encode returns the rows in a format. Equal rows give equal bytes.
func encode(f Format, rows array.RecordReader) (objstore.Pieces, error) {
	var b uncleared.Chunks
	err := Write(&b, f, rows)
	return b.List(), err
}

// Write writes rows to w in the same format as a Sink. It holds one batch in memory, or one row
// group of Parquet. It neither closes w nor releases the reader.
func Write(w io.Writer, f Format, rows array.RecordReader) error {
	to, err := newWriter(w, f, rows.Schema())
	if err != nil {
		return err
	}
	for rows.Next() {
		if err := to.Write(rows.RecordBatch()); err != nil {
			return errors.Join(err, to.Close())
		}
	}
	return errors.Join(rows.Err(), to.Close())
}

// writer writes a file in one of the formats. Close completes the file, but does not close the
// destination.
type writer interface {
	Write(arrow.RecordBatch) error
	Close() error
}

// grouper is a writer that holds rows in memory until their row group ends.
type grouper interface {
	endRowGroup() error
}

func newWriter(w io.Writer, f Format, schema *arrow.Schema) (writer, error) {
	switch f {
	case Parquet:
		schema = inUTC(withoutDictionaries(schema))
		to, err := newParquetWriter(w, schema)
		return utcWriter{to, schema}, err
	case Arrow:
		schema = inUTC(schema)
		w, err := ipc.NewFileWriter(unclosed{w}, ipc.WithSchema(schema))
		return utcWriter{w, schema}, err
	case CSV:
		return newCSVWriter(w, schema)
	}
	return &jsonlWriter{to: w}, nil
}

// withoutDictionaries returns a schema with the types of the values in place of dictionaries of texts. Batches may
// have both.
func withoutDictionaries(s *arrow.Schema) *arrow.Schema {
	fields, meta := s.Fields(), s.Metadata()
	for i, f := range fields {
		if d, ok := f.Type.(*arrow.DictionaryType); ok && columnwriter.IsTexts(d) {
			fields[i].Type = d.ValueType
		}
	}
	return arrow.NewSchema(fields, &meta)
}

// FormatOf returns the format that a file's extension stands for. If there is none, the error is
// Invalid.
func FormatOf(path string) (Format, error) { return formatOf(path, "") }

// unclosed hides Close from the format writers, which would otherwise close the destination.
type unclosed struct{ io.Writer }

func (unclosed) Close() error { return nil }

// csvWriter writes a header and a record for each row.
type csvWriter struct {
	to      *bufio.Writer
	encoder formats.Encoder
	records formats.Messages
}

func newCSVWriter(to io.Writer, schema *arrow.Schema) (*csvWriter, error) {
	var format formats.CSV
	w := &csvWriter{to: bufio.NewWriter(to)}
	for i, f := range schema.Fields() {
		if i > 0 {
			w.to.WriteByte(format.Separator())
		}
		w.to.Write(format.AppendField(w.to.AvailableBuffer(), f.Name))
	}
	w.to.WriteByte('\n')
	var err error
	w.encoder, err = format.NewEncoder(context.Background(), formats.Topic{}, schema)
	return w, err
}

// Write implements writer.
func (w *csvWriter) Write(rows arrow.RecordBatch) error {
	w.records.Reset()
	if err := w.encoder.Encode(context.Background(), &w.records, rows); err != nil {
		return err
	}
	for i := range w.records.Len() {
		w.to.Write(w.records.At(i))
		if err := w.to.WriteByte('\n'); err != nil {
			return err
		}
	}
	return nil
}

// Close implements writer.
func (w *csvWriter) Close() error { return w.to.Flush() }

type jsonlWriter struct {
	to    io.Writer
	lines bytes.Buffer
}

// Write implements writer.
func (w *jsonlWriter) Write(rows arrow.RecordBatch) error {
	w.lines.Reset()
	if err := text.WriteJSONLines(&w.lines, rows); err != nil {
		return err
	}
	_, err := w.to.Write(w.lines.Bytes())
	return err
}

// Close implements writer.
func (w *jsonlWriter) Close() error { return nil }
