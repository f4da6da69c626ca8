package parquet_test

import (
	"bytes"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	arrowparquet "github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/sabot-stream/sabot/internal/codec/parquet"
)

func TestTimeFloors(t *testing.T) {
	schema := arrow.NewSchema([]arrow.Field{{Name: "at", Type: arrow.FixedWidthTypes.Timestamp_ms}}, nil)
	b := array.NewRecordBuilder(memory.DefaultAllocator, schema)
	b.Field(0).(*array.TimestampBuilder).AppendValues([]arrow.Timestamp{2, 1, 5, 6, 9, 3, 8, 7}, nil)
	table := array.NewTableFromRecords(schema, []arrow.RecordBatch{b.NewRecordBatch()})
	const unknown = -1
	for hasStats, want := range map[bool][]int64{true: {1, 1, 3, 3, 3, 3, 7, 7, unknown}, false: {unknown, unknown}} {
		var content bytes.Buffer
		props := arrowparquet.NewWriterProperties(arrowparquet.WithStats(hasStats))
		if err := pqarrow.WriteTable(table, &content, 2, props, pqarrow.DefaultWriterProps()); err != nil {
			t.Fatal(err)
		}
		f, err := parquet.Open("times", bytes.NewReader(content.Bytes()))
		if err != nil {
			t.Fatal(err)
		}
		floors, err := f.TimeFloors(0)
		if err != nil {
			t.Fatal(err)
		}
		for row, ms := range want {
			if got := floors.From(int64(row)); got.IsZero() != (ms == unknown) || (ms != unknown && got.UnixMilli() != ms) {
				t.Errorf("with statistics %t, the rows from %d have the floor %s, want %d ms", hasStats, row, got, ms)
			}
		}
	}
}
