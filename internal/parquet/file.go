package parquet

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/parquet"
	pq "github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"
	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/parquet/arrowcheck"
)

// Input is the content of a file. The caller closes it, if necessary, after the last scan.
type Input = arrowcheck.Input

// File is a Parquet file whose footer has been read. It supports one Scanner at a time.
type File struct {
	name   string
	in     Input
	raw    *pq.Reader
	reader *pqarrow.FileReader
	props  *parquet.ReaderProperties // shared with raw, and tuned for each row group
	mem    *budgetAllocator
	schema *arrow.Schema
}

// Open reads a file's footer. The name appears in errors, which are of kind Invalid or Corrupt.
func Open(name string, in Input) (_ *File, err error) {
	defer arrowcheck.Recover(name, &err)
	f := &File{name: name, in: in, props: parquet.NewReaderProperties(nil)}
	f.mem = &budgetAllocator{Allocator: arrowcheck.Allocator(in)}
	if f.raw, err = pq.NewParquetReader(io.NewSectionReader(in, 0, in.Size()), pq.WithReadProps(f.props)); err != nil {
		return nil, base.WithKind(base.Invalid,
			fmt.Errorf("read %s: it is not a Parquet file, or it is truncated: %w", name, err))
	}
	// arrow-go trusts the embedded Arrow schema, so validate it first.
	if stored := f.raw.MetaData().KeyValueMetadata().FindValue("ARROW:schema"); stored != nil {
		message, _ := base64.RawStdEncoding.DecodeString(strings.TrimRight(*stored, "=")) // arrow-go reports errors
		_, _, err = arrowcheck.Message(bytes.NewReader(message), 0)
	}
	if err == nil {
		f.reader, err = pqarrow.NewFileReader(f.raw, pqarrow.ArrowReadProperties{}, f.mem)
	}
	if err != nil {
		return nil, base.WithKind(base.Invalid, fmt.Errorf("read %s: %w", name, arrowcheck.UnexpectedEOF(err)))
	}
	var fields []arrow.Field
	for _, c := range f.reader.Manifest.Fields {
		if c.IsLeaf() {
			switch f.raw.MetaData().Schema.Column(c.ColIndex).LogicalType().(type) {
			case schema.JSONLogicalType, schema.EnumLogicalType: // arrow-go maps these to binary
				c.Field.Type = arrow.BinaryTypes.String
			}
		}
		fields = append(fields, *c.Field)
	}
	f.schema = arrow.NewSchema(fields, nil)
	return f, arrowcheck.Decimals(name, f.schema)
}

// Schema returns the top-level columns. Field IDs are in the field metadata, as PARQUET:field_id.
func (f *File) Schema() *arrow.Schema { return f.schema }

// NumRows returns the row count from the footer.
func (f *File) NumRows() int64 { return f.raw.NumRows() }
