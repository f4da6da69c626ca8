package file_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot/connectors/file"
)

// Later files may have more columns. Rows of files without them have nulls, as in CSV files. A
// column that is all null in one file takes its type from the other files.
func TestColumnsOfLaterFiles(t *testing.T) {
	field := func(name string, of arrow.DataType) arrow.Field {
		return arrow.Field{Name: name, Type: of, Nullable: true}
	}
	id, name := field("id", arrow.PrimitiveTypes.Int64), field("name", arrow.BinaryTypes.String)
	off, none := field("off", arrow.PrimitiveTypes.Int64), field("off", arrow.Null)
	first := arrow.NewSchema([]arrow.Field{id, none}, nil)
	recs := []arrow.RecordBatch{
		array.NewRecordBatch(first, []arrow.Array{fromJSON(t, arrow.NewSchema([]arrow.Field{id}, nil), `[{"id": 1}]`).Column(0),
			array.NewNull(1)}, 1),
		fromJSON(t, arrow.NewSchema([]arrow.Field{name, off, id}, nil), `[{"id": 2, "name": "x", "off": 7}, {"id": 3}]`),
	}
	for format, encode := range map[string]func(arrow.RecordBatch) []byte{
		"parquet": func(r arrow.RecordBatch) []byte { return parquetBytes(t, nil, r) },
		"arrow":   func(r arrow.RecordBatch) []byte { return arrowBytes(t, false, r) },
	} {
		dir := t.TempDir()
		for i, r := range recs {
			if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("%d.%s", i, format)), encode(r), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		rows, _, err := readAll(t, file.Source{URL: filepath.Join(dir, "*")})
		if err != nil {
			t.Fatalf("%s: %v", format, err)
		}
		if d := cmp.Diff([]string{"1|(null)|(null)", "2|7|x", "3|(null)|(null)"}, rows); d != "" {
			t.Errorf("%s (-want +got):\n%s", format, d)
		}
	}
}
