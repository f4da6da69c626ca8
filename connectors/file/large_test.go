package file_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/compress"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// uneven returns rows that are mostly short. Some have megabytes, alone or several in a row.
func uneven(t *testing.T) arrow.RecordBatch {
	t.Helper()
	b := array.NewRecordBuilder(memory.DefaultAllocator,
		arrow.NewSchema([]arrow.Field{{Name: "n", Type: arrow.PrimitiveTypes.Int64},
			{Name: "text", Type: arrow.BinaryTypes.String, Nullable: true}}, nil))
	defer b.Release()
	long := strings.Repeat("0123456789abcdef", 3<<20/16)
	for n := range 6000 {
		b.Field(0).(*array.Int64Builder).Append(int64(n))
		text := b.Field(1).(*array.StringBuilder)
		switch {
		case n%7 == 0:
			text.AppendNull()
		case n == 3000 || (n > 5000 && n < 5005):
			text.Append(long)
		case n > 4000 && n < 4050:
			text.Append(long[:200<<10])
		default:
			text.Append(long[:n%20])
		}
	}
	return b.NewRecordBatch()
}

// In every format, a chunk has about a megabyte or one row, and reading can resume after each
// chunk.
func TestChunksAreBoundedByBytes(t *testing.T) {
	tier.Integration(t)
	rec := uneven(t)
	defer rec.Release()
	var csv, jsonl bytes.Buffer
	for f, to := range map[file.Format]*bytes.Buffer{file.CSV: &csv, file.JSONL: &jsonl} {
		rows, err := array.NewRecordReader(rec.Schema(), []arrow.RecordBatch{rec})
		if err == nil {
			err = file.Write(to, f, rows)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, body := range map[string][]byte{
		"dictionary.parquet": parquetBytes(t,
			[]parquet.WriterProperty{parquet.WithCompression(compress.Codecs.Zstd),
				parquet.WithDictionaryPageSizeLimit(1 << 30)}, rec),
		"plain.parquet": parquetBytes(t, []parquet.WriterProperty{parquet.WithDictionaryDefault(false)}, rec),
		"v2.parquet": parquetBytes(t,
			[]parquet.WriterProperty{parquet.WithCompression(compress.Codecs.Snappy),
				parquet.WithDataPageVersion(parquet.DataPageV2)}, rec),
		"in.arrow": arrowBytes(t, false, rec),
		"in.csv":   csv.Bytes(),
		"in.jsonl": jsonl.Bytes(),
	} {
		t.Run(name, func(t *testing.T) {
			src := file.Source{URL: write(t, name, body), Schema: rec.Schema()}
			schema, splits, err := src.Describe(t.Context(), connectors.DescribeRequest{})
			if err != nil {
				t.Fatal(err)
			}
			reader := func(at connectors.Position) connectors.Reader {
				r, err := src.Open(t.Context(), connectors.OpenRequest{Schema: schema, Split: splits[0], Position: at})
				if err != nil {
					t.Fatalf("open at %q: %v", at, err)
				}
				return r
			}
			r := reader("")
			row, chunks := int64(0), 0
			for ; ; chunks++ {
				c, err := r.Read(context.Background())
				if errors.Is(err, io.EOF) {
					break
				}
				if err != nil {
					t.Fatal(err)
				}
				n := c.Rows.NumRows()
				same(t, c.Rows, rec.NewSlice(row, row+n))
				if size := batch.Bytes(c.Rows.Columns()); n > 1 && size > 5<<20 {
					t.Errorf("%d rows from row %d on have %d bytes", n, row, size)
				}
				row += n
				if chunks%10 == 0 { // resume from here with a new reader
					if err := r.Close(); err != nil {
						t.Fatal(err)
					}
					r = reader(c.After)
				}
				c.Rows.Release()
			}
			if row != rec.NumRows() {
				t.Errorf("%d rows, want %d", row, rec.NumRows())
			}
			if err := r.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}

func same(t *testing.T, got, want arrow.RecordBatch) {
	t.Helper()
	defer want.Release()
	for i := range want.Columns() {
		if !array.Equal(got.Column(i), want.Column(i)) {
			t.Fatalf("column %q of %d rows differs from what was written%s", want.ColumnName(i), want.NumRows(),
				fmt.Sprintf(" (%.100s)", got.Column(i)))
		}
	}
}
