package file

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"

	"github.com/sabot-stream/sabot/arrow/text"
	"github.com/sabot-stream/sabot/connectors/internal/conform"
	"github.com/sabot-stream/sabot/formats"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/codec/parquet"
	"github.com/sabot-stream/sabot/internal/rows/uncleared"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// encode serializes rows deterministically.
func (s Sink) encode(rows array.RecordReader) (objstore.Pieces, error) {
	var b uncleared.Chunks
	err := s.encodeTo(&b, rows)
	return b.List(), err
}

// Write encodes rows to w as a Sink would. It buffers at most one batch or one Parquet row group.
// It neither closes w nor releases the reader.
func Write(w io.Writer, f Format, rows array.RecordReader) error {
	return Sink{Format: f}.encodeTo(w, rows)
}

// WriteFile creates or replaces one file, whose name is the sink's URL.
func (s Sink) WriteFile(ctx context.Context, rows array.RecordReader) error {
	if _, err := formatOf("", s.format()); err != nil || s.Format == Lines {
		return invalidf("cannot write the format %q: use parquet, csv, jsonl, arrow or avro", s.Format)
	}
	var body bytes.Buffer
	if err := s.encodeTo(&body, rows); err != nil {
		return invalidf("encode as %s: %w", s.format(), err)
	}
	if !strings.Contains(s.URL, "://") {
		return os.WriteFile(s.URL, body.Bytes(), 0o666)
	}
	folder, key := bucketurl.Split(s.URL)
	b, err := bucketurl.Open(ctx, folder)
	if err != nil {
		return err
	}
	return errors.Join(b.Put(ctx, key, body.Bytes()), b.Close())
}

func (s Sink) encodeTo(w io.Writer, rows array.RecordReader) error {
	to, err := s.newWriter(w, rows.Schema())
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

type writer = formats.FileWriter

// rowGroupWriter is a writer that buffers rows until their row group ends.
type rowGroupWriter interface {
	EndRowGroup() error
}

func (s Sink) newWriter(w io.Writer, schema *arrow.Schema) (writer, error) {
	switch s.format() {
	case Avro:
		if s.Avro == nil {
			return nil, errNoAvro
		}
		return s.Avro.NewWriter(w, schema)
	case Parquet:
		to, err := parquet.NewWriter(w, conform.ExportSchema(schema))
		if err != nil {
			return nil, err
		}
		return exportWriter{to, to.Schema}, nil
	case Arrow:
		schema = conform.ExportSchema(schema)
		w, err := ipc.NewFileWriter(w, ipc.WithSchema(schema))
		return exportWriter{w, schema}, err
	case CSV:
		return newCSVWriter(w, schema)
	}
	return &jsonlWriter{to: w}, nil
}

// NewArrowStream returns a writer of Arrow's streaming format, which converts the columns as for an Arrow file.
// If a value does not fit its new type, the error wraps a *formats.Bad.
func NewArrowStream(w io.Writer, schema *arrow.Schema) formats.FileWriter {
	schema = conform.ExportSchema(schema)
	return exportWriter{ipc.NewWriter(w, ipc.WithSchema(schema)), schema}
}

// FormatOf returns the format for a file's extension, or an Invalid error if it is unknown.
func FormatOf(path string) (Format, error) { return formatOf(withoutQuery(path), "") }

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

// WriteFile encodes rows to a local file as a Sink would. It replaces an existing file atomically.
func WriteFile(path string, f Format, rows array.RecordReader) error {
	tmp := filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+"-"+clock.Real().Random(8))
	out, err := os.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666) // the umask applies, as to any new file
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	err = errors.Join(Write(out, f, rows), out.Close())
	if err == nil {
		err = os.Rename(tmp, path)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", path, err), os.Remove(tmp))
	}
	return nil
}

// exportWriter applies conform.Export to each batch.
type exportWriter struct {
	writer
	schema *arrow.Schema
}

// Write implements writer.
func (w exportWriter) Write(rows arrow.RecordBatch) error {
	rec, err := conform.Export(rows, w.schema)
	if err != nil {
		return err
	}
	defer rec.Release()
	return w.writer.Write(rec)
}

// EndRowGroup implements rowGroupWriter.
func (w exportWriter) EndRowGroup() error {
	if g, ok := w.writer.(rowGroupWriter); ok {
		return g.EndRowGroup()
	}
	return nil
}
