package columnreader_test

import (
	"context"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/sabot-stream/sabot/internal/codec/parquet/columnreader"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// BenchmarkReader reads all columns of the flights, which have dictionaries, in batches of 8192 rows.
func BenchmarkReader(b *testing.B) {
	f, err := file.OpenParquetFile("../../../../testdata/flights.parquet", false)
	if err != nil {
		b.Fatal(err)
	}
	defer f.Close()
	arrow, err := pqarrow.NewFileReader(f, pqarrow.ArrowReadProperties{BatchSize: 8192}, memory.DefaultAllocator)
	if err != nil {
		b.Fatal(err)
	}
	perRow := func(b *testing.B) {
		b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(f.NumRows()), "ns/row")
	}
	b.Run("column", func(b *testing.B) {
		for b.Loop() {
			for g := range f.NumRowGroups() {
				for c := range f.MetaData().Schema.NumColumns() {
					readColumn(b, f, g, c, arrow)
				}
			}
		}
		perRow(b)
	})
	b.Run("arrow-go", func(b *testing.B) {
		for b.Loop() {
			r, err := arrow.GetRecordReader(context.Background(), nil, nil)
			if err != nil {
				b.Fatal(err)
			}
			for r.Next() {
			}
			r.Release()
		}
		perRow(b)
	})
}

func readColumn(b *testing.B, f *file.Reader, group, leaf int, arrow *pqarrow.FileReader) {
	pages, err := f.RowGroup(group).GetColumnPageReader(leaf)
	if err != nil {
		b.Fatal(err)
	}
	of := f.MetaData().Schema.Column(leaf)
	typ := columnreader.TypeOf(of.PhysicalType(), arrow.Manifest.ColIndexToField[leaf].Field.Type)
	r := columnreader.NewReader(pages, typ, of.MaxDefinitionLevel() > 0, memory.DefaultAllocator)
	defer r.Close()
	for {
		rows, err := r.Next(8192)
		if err != nil {
			b.Fatal(err)
		}
		n := rows.Len()
		rows.Release()
		if n == 0 {
			return
		}
	}
}
