package parquet_test

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/internal/codec/parquet"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// The float16 column selects the fallback writer. Both writers must keep field IDs and accept
// dictionaries, and a scan must resume and filter across row groups.
func TestRoundTrip(t *testing.T) {
	const idKey = "PARQUET:field_id"
	for _, extra := range []arrow.DataType{arrow.PrimitiveTypes.Int8, arrow.FixedWidthTypes.Float16} {
		t.Run(extra.Name(), func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			dictionary := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: arrow.BinaryTypes.String}
			schema := arrow.NewSchema([]arrow.Field{
				{Name: "extra", Type: extra, Nullable: true},
				{Name: "n", Type: arrow.PrimitiveTypes.Int64, Metadata: arrow.MetadataFrom(map[string]string{idKey: "7"})},
				{Name: "s", Type: dictionary},
			}, nil)
			rec, _, err := array.RecordFromJSON(memory.DefaultAllocator, schema, strings.NewReader(
				`[{"n":0,"s":"a"}, {"n":1,"s":"b"}, {"n":0,"s":"a"}, {"n":1,"s":"c"}]`))
			must(err)
			defer rec.Release()
			var body bytes.Buffer
			w, err := parquet.NewWriter(&body, schema)
			must(err)
			for range 3 {
				must(w.Write(rec))
				must(w.EndRowGroup())
			}
			must(w.Close())

			f, err := parquet.Open("test", bytes.NewReader(body.Bytes()))
			must(err)
			if id, _ := f.Schema().Field(1).Metadata.GetValue(idKey); id != "7" || f.NumRows() != 12 {
				t.Errorf("field ID %q and %d rows, want 7 and 12", id, f.NumRows())
			}
			s, err := f.Scan(parquet.ScanOptions{Columns: []int{2, 1}, StartRow: 6, FilterColumns: []int{1}, Filter: nonzero})
			must(err)
			defer s.Close()
			var got []string
			for rec, selection, err := s.Next(); err != io.EOF; rec, selection, err = s.Next() {
				must(err)
				for _, row := range selection {
					got = append(got, rec.Column(0).ValueStr(int(row)))
				}
				rec.Release()
			}
			if want := []string{"c", "b", "c"}; !slices.Equal(got, want) {
				t.Errorf("selected %q, want %q", got, want)
			}
		})
	}
}

func nonzero(rec arrow.RecordBatch) (rows []int32, _ error) {
	for i, n := range rec.Column(0).(*array.Int64).Int64Values() {
		if n != 0 {
			rows = append(rows, int32(i))
		}
	}
	return rows, nil
}
