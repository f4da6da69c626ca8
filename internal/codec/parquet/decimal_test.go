package parquet

import (
	"bytes"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/apache/arrow-go/v18/parquet"
	pq "github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/schema"
)

func TestDecimalsStoredAsIntegers(t *testing.T) {
	for _, physical := range []parquet.Type{parquet.Types.Int32, parquet.Types.Int64} {
		column := schema.MustPrimitive(schema.NewPrimitiveNodeLogical("d", parquet.Repetitions.Optional,
			schema.NewDecimalLogicalType(9, 2), physical, 0, -1))
		var content bytes.Buffer
		w := pq.NewParquetWriter(&content,
			schema.MustGroup(schema.NewGroupNode("schema", parquet.Repetitions.Required, schema.FieldList{column}, -1)))
		group, err := w.AppendRowGroupChecked()
		if err != nil {
			t.Fatal(err)
		}
		c, err := group.NextColumn()
		levels := []int16{1, 1, 0, 1}
		switch c := c.(type) {
		case *pq.Int32ColumnChunkWriter:
			_, err = c.WriteBatch([]int32{7, -999999999, 123}, levels, nil)
		case *pq.Int64ColumnChunkWriter:
			_, err = c.WriteBatch([]int64{7, -999999999, 123}, levels, nil)
		}
		if err != nil || w.Close() != nil {
			t.Fatal("cannot write the file: ", err)
		}
		batches, err := scanAll(content.Bytes(), ScanOptions{StartRow: 1})
		if err != nil {
			t.Fatal(err)
		}
		got := batches[0].Column(0).(*array.Decimal128)
		if !arrow.TypeEqual(got.DataType(), &arrow.Decimal128Type{Precision: 9, Scale: 2}) || got.Len() != 3 ||
			got.Value(0) != decimal128.FromI64(-999999999) || !got.IsNull(1) || got.Value(2) != decimal128.FromI64(123) {
			t.Errorf("%s: %s %v", physical, got.DataType(), got)
		}
	}
}
