package file_test

import (
	"bytes"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	pq "github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/schema"

	"github.com/sabot-stream/sabot/connectors/file"
)

// Other programs must not interpret Parquet timestamps as local time.
func TestTimesAreUTC(t *testing.T) {
	mem := memory.NewCheckedAllocator(memory.NewGoAllocator())
	defer mem.AssertSize(t, 0)
	b := array.NewRecordBuilder(mem, arrow.NewSchema([]arrow.Field{
		{Name: "n", Type: arrow.PrimitiveTypes.Int64},
		{Name: "at", Type: &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"}},
	}, nil))
	defer b.Release()
	b.Field(0).(*array.Int64Builder).Append(1)
	b.Field(1).(*array.TimestampBuilder).Append(1_700_000_000_000_000)
	rec := b.NewRecordBatch()
	defer rec.Release()
	rows, err := array.NewRecordReader(rec.Schema(), []arrow.RecordBatch{rec, rec})
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Release()
	var body bytes.Buffer
	if err := file.Write(&body, file.Parquet, rows); err != nil {
		t.Fatal(err)
	}
	r, err := pq.NewParquetReader(bytes.NewReader(body.Bytes()))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if r.NumRows() != 2 {
		t.Errorf("the file has %d rows, want 2", r.NumRows())
	}
	at, ok := r.MetaData().Schema.Column(1).LogicalType().(schema.TimestampLogicalType)
	if !ok || !at.IsAdjustedToUTC() {
		t.Errorf("the type of the times is %v, want one in UTC", r.MetaData().Schema.Column(1).LogicalType())
	}
}
