package columnwriter

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/compress"
	"github.com/apache/arrow-go/v18/parquet/metadata"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"
)

// magic begins and ends a Parquet file.
const magic = "PAR1"

// Writer writes one file. It is not safe for concurrent use. Close it even after an error, to
// return its pooled buffers.
type Writer struct {
	to      output
	footer  *metadata.FileMetaDataBuilder
	fields  []arrow.Field
	columns []*column  // one per leaf
	work    *workspace // nil between row groups
	rows    int        // in the current row group
	groups  int
	err     error // sticky
}

// Supports reports whether New accepts a schema.
func Supports(s *arrow.Schema) bool {
	return s.NumFields() > 0 && !slices.Contains(leafEncoders(nil, s.Fields()), nil)
}

// leafEncoders appends an encoder for each leaf of the fields, or nil if its type is unsupported.
func leafEncoders(out []encoder, fields []arrow.Field) []encoder {
	for _, f := range fields {
		switch t := f.Type.(type) {
		case *arrow.StructType, *arrow.ListType, *arrow.MapType:
			out = leafEncoders(out, t.(arrow.NestedType).Fields())
		case arrow.ExtensionType:
			out = append(out, newEncoder(t.StorageType()))
		default:
			out = append(out, newEncoder(t))
		}
	}
	return out
}

// New returns a Writer, which never closes the destination. If the destination has a Keep method,
// like uncleared.Chunks, it takes ownership of the page buffers instead of copying them.
func New(to io.Writer, s *arrow.Schema) (*Writer, error) {
	props := parquet.NewWriterProperties(parquet.WithCompression(compress.Codecs.Snappy),
		parquet.WithCreatedBy("sabot"))
	leaves, err := pqarrow.ToParquet(s, props, pqarrow.DefaultWriterProps())
	if err != nil {
		return nil, fmt.Errorf("describe the columns of a Parquet file: %w", err)
	}
	w := &Writer{to: output{to: to}, fields: s.Fields()}
	meta := s.Metadata()
	keys := metadata.NewKeyValueMetadata()
	for i, k := range meta.Keys() {
		if err := keys.Append(k, meta.Values()[i]); err != nil {
			return nil, fmt.Errorf("write metadata %q: %w", k, err)
		}
	}
	w.footer = metadata.NewFileMetadataBuilder(leaves, props, keys)
	for i, v := range leafEncoders(nil, w.fields) {
		if v == nil {
			return nil, fmt.Errorf("column %q has an unsupported type", leaves.Column(i).Path())
		}
		w.columns = append(w.columns, &column{leaf: leaves.Column(i), values: v})
	}
	return w, nil
}

// Write adds rows to the current row group. The caller may release them afterwards.
func (w *Writer) Write(rows arrow.RecordBatch) error {
	if w.err != nil {
		return w.err
	}
	n := int(rows.NumRows())
	if n > math.MaxInt32-w.rows {
		return w.fail(errors.New("a row group has more than 2^31 rows"))
	}
	if w.work == nil {
		w.work = workspaces.Get().(*workspace)
	}
	s := shredder{w.columns, w.work}
	for i, f := range w.fields {
		if err := s.add(f, rows.Column(i)); err != nil {
			return w.fail(fmt.Errorf("column %q: %w", f.Name, err))
		}
	}
	w.rows += n
	return nil
}

// EndRowGroup writes the current row group, unless it is empty.
func (w *Writer) EndRowGroup() error {
	if w.rows == 0 || w.err != nil {
		return w.err
	}
	if err := w.begin(); err != nil {
		return err
	}
	if w.groups > math.MaxInt16 {
		return w.fail(errors.New("the file has more than 2^15 row groups"))
	}
	group := w.footer.AppendRowGroup()
	group.SetNumRows(w.rows)
	for _, c := range w.columns {
		if err := c.end(&w.to, w.work, group.NextColumnChunk()); err != nil {
			return w.fail(fmt.Errorf("column %q: %w", c.leaf.Path(), err))
		}
	}
	if err := group.Finish(0, int16(w.groups)); err != nil {
		return w.fail(err)
	}
	w.rows = 0
	w.groups++
	w.release()
	return nil
}

// Close ends the row group and writes the footer.
func (w *Writer) Close() error {
	defer w.release()
	if err := w.EndRowGroup(); err != nil {
		return err
	}
	if err := w.begin(); err != nil {
		return err
	}
	footer, err := w.footer.Finish()
	if err != nil {
		return w.fail(fmt.Errorf("build the footer: %w", err))
	}
	before := w.to.at
	if _, err := footer.WriteTo(&w.to, nil); err != nil {
		return w.fail(err)
	}
	end := binary.LittleEndian.AppendUint32(nil, uint32(w.to.at-before))
	_, err = w.to.Write(append(end, magic...))
	return w.fail(err)
}

// begin writes the leading magic number once.
func (w *Writer) begin() error {
	if w.to.at > 0 {
		return nil
	}
	_, err := w.to.Write([]byte(magic))
	return w.fail(err)
}

// fail records the first error.
func (w *Writer) fail(err error) error {
	if w.err == nil {
		w.err = err
	}
	return err
}

// release returns all buffers to their pools. A partitioned sink may have thousands of idle
// writers.
func (w *Writer) release() {
	for _, c := range w.columns {
		c.release()
	}
	if w.work != nil {
		workspaces.Put(w.work)
		w.work = nil
	}
}

// output tracks the file offset.
type output struct {
	to io.Writer
	at int64
}

// Write implements io.Writer.
func (o *output) Write(b []byte) (int, error) {
	n, err := o.to.Write(b)
	o.at += int64(n)
	return n, err
}

// keep writes buffers, transferring ownership if the destination supports it.
func (o *output) keep(pieces [][]byte) error {
	if to, ok := o.to.(interface{ Keep(pieces ...[]byte) }); ok {
		for _, b := range pieces {
			o.at += int64(len(b))
		}
		to.Keep(pieces...)
		return nil
	}
	for _, b := range pieces {
		if _, err := o.Write(b); err != nil {
			return err
		}
	}
	return nil
}
