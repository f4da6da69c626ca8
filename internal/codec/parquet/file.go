package parquet

import (
	"fmt"
	"io"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/parquet"
	pq "github.com/apache/arrow-go/v18/parquet/file"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/codec/parquet/arrowcheck"
	"github.com/sabot-stream/sabot/internal/codec/parquet/assembly"
)

// Input is the content of a file. The caller closes it, if necessary, after the last scan.
type Input = arrowcheck.Input

// File is a Parquet file whose footer has been read. It supports one Scanner at a time.
type File struct {
	name    string
	in      Input
	raw     *pq.Reader
	columns []*assembly.Node
	props   *parquet.ReaderProperties // shared with raw, and tuned for each row group
	mem     *budgetAllocator
	schema  *arrow.Schema
}

// Open reads a file's footer. The name appears in errors, which are of kind Invalid or Corrupt.
func Open(name string, in Input) (_ *File, err error) {
	defer arrowcheck.Recover(name, &err)
	f := &File{name: name, in: in, props: parquet.NewReaderProperties(nil)}
	f.mem = &budgetAllocator{Allocator: arrowcheck.Allocator(in)}
	if err := f.open(); err != nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("read %s: %w", name, arrowcheck.UnexpectedEOF(err)))
	}
	var fields []arrow.Field
	for _, c := range f.columns {
		fields = append(fields, c.Field)
	}
	f.schema = arrow.NewSchema(fields, nil)
	return f, arrowcheck.Decimals(name, f.schema)
}

func (f *File) open() error {
	footer, err := readFooter(f.in)
	if err != nil {
		return err
	}
	origin, err := embeddedSchema(footer)
	if err != nil {
		return err
	}
	if f.columns, err = assembly.Columns(footer.Schema, origin); err != nil {
		return err
	}
	content := io.NewSectionReader(f.in, 0, f.in.Size())
	f.raw, err = pq.NewParquetReader(content, pq.WithReadProps(f.props), pq.WithMetadata(footer))
	return err
}

// Schema returns the top-level columns. Field IDs are in the field metadata, as PARQUET:field_id.
func (f *File) Schema() *arrow.Schema { return f.schema }

// NumRows returns the row count from the footer.
func (f *File) NumRows() int64 { return f.raw.NumRows() }

// NumRowGroups returns the number of row groups.
func (f *File) NumRowGroups() int { return f.raw.NumRowGroups() }

// RowsBefore returns the number of rows that precede a row group, which may be NumRowGroups.
func (f *File) RowsBefore(group int) (rows int64) {
	for _, g := range f.raw.MetaData().RowGroups[:group] {
		rows += g.GetNumRows()
	}
	return rows
}

// PageBytes estimates the uncompressed size of the pages that a scan of all columns holds at one time.
// A column chunk without page counts is taken for one page: DuckDB's pages can have 100 MB.
func (f *File) PageBytes() (most int64) {
	for _, group := range f.raw.MetaData().RowGroups {
		var bytes int64
		for _, chunk := range group.Columns {
			if chunk.MetaData == nil { // encrypted
				continue
			}
			var pages int64
			for _, stats := range chunk.MetaData.EncodingStats {
				pages += int64(stats.Count)
			}
			bytes += chunk.MetaData.TotalUncompressedSize / max(1, pages)
		}
		most = max(most, bytes)
	}
	return most
}
