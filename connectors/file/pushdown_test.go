package file_test

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// wanted is the predicate's column. A row passes if the value is 1.
const wanted = "c0_int64"

var onlyWanted = &connectors.Predicate{Columns: []string{wanted}, Rows: func(columns []arrow.Array, n int) (rows []int32) {
	for i := range n {
		if columns[0].(*array.Int64).Value(i) == 1 {
			rows = append(rows, int32(i))
		}
	}
	return rows
}}

// rowsFrom reads a file from a position on, and returns its rows as text and the positions between chunks.
func rowsFrom(t *testing.T, path string, at connectors.Position, predicate *connectors.Predicate) (rows [][]string, after []connectors.Position,
	err error) {
	t.Helper()
	src := file.Source{URL: path}
	schema, splits, err := src.Describe(t.Context(), connectors.DescribeRequest{})
	if err != nil {
		t.Fatal(err)
	}
	r, err := src.Open(t.Context(),
		connectors.OpenRequest{Schema: schema, Split: splits[0], Position: at, MaxRows: 50, Predicate: predicate})
	if err != nil {
		return nil, nil, err
	}
	defer r.Close()
	for {
		c, err := r.Read(t.Context())
		if errors.Is(err, io.EOF) {
			return rows, after, nil
		}
		if err != nil {
			return nil, nil, err
		}
		if predicate != nil && !slices.Equal(c.Selection, predicate.Rows(c.Rows.Columns(), int(c.Rows.NumRows()))) {
			t.Fatalf("the chunk before %q says that rows %v are needed", c.After, c.Selection)
		}
		for i := range int(c.Rows.NumRows()) {
			row := make([]string, c.Rows.NumCols())
			for k, col := range c.Rows.Columns() {
				row[k] = col.ValueStr(i)
			}
			rows = append(rows, row)
		}
		after = append(after, c.After)
		c.Rows.Release()
	}
}

// Selected rows are complete, even if the reader starts in the middle. The other rows are complete in the column that
// decides.
func TestParquetPredicatePushdown(t *testing.T) {
	tier.Integration(t)
	rng := rand.New(rand.NewPCG(5, 6))
	for round := range 10 {
		schema := schemaOf(round%2 == 0, append([]arrow.DataType{arrow.PrimitiveTypes.Int64}, canonical...)...)
		var recs []arrow.RecordBatch
		for range 1 + rng.IntN(4) {
			rec, flags := random(rng, schema, rng.IntN(300)), array.NewInt64Builder(memory.DefaultAllocator)
			selectivity := rng.Float64() * rng.Float64()
			for range rec.NumRows() {
				flag := int64(0)
				if rng.Float64() < selectivity {
					flag = 1
				}
				flags.Append(flag)
			}
			recs = append(recs, array.NewRecordBatch(schema, append([]arrow.Array{flags.NewArray()}, rec.Columns()[1:]...), rec.NumRows()))
		}
		path := write(t, "in.parquet", parquetBytes(t, nil, recs...))
		want, positions, err := rowsFrom(t, path, "", nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, at := range append([]connectors.Position{""}, positions...) {
			got, _, err := rowsFrom(t, path, at, onlyWanted)
			if err != nil {
				t.Fatalf("round %d, after %q: %v", round, at, err)
			}
			for i, row := range want[len(want)-len(got):] {
				if row[0] != got[i][0] || (row[0] == "1" && !slices.Equal(row, got[i])) {
					t.Fatalf("round %d, after %q, row %d is %q, want %q", round, at, i, got[i], row)
				}
			}
			if at == "" && len(got) != len(want) {
				t.Fatalf("round %d: %d rows, want %d", round, len(got), len(want))
			}
		}
	}
}

// The pages of a row group without a needed row are not read, apart from the column that decides.
func TestParquetPassesRowGroups(t *testing.T) {
	schema := arrow.NewSchema([]arrow.Field{{Name: wanted, Type: arrow.PrimitiveTypes.Int64}, {Name: "text", Type: arrow.BinaryTypes.String}}, nil)
	group := func(flag int64, text string) arrow.RecordBatch {
		b := array.NewRecordBuilder(memory.DefaultAllocator, schema)
		defer b.Release()
		for i := range 100 {
			b.Field(0).(*array.Int64Builder).Append(flag)
			b.Field(1).(*array.StringBuilder).Append(fmt.Sprint(text, i))
		}
		return b.NewRecordBatch()
	}
	body := parquetBytes(t, nil, group(1, "first"), group(0, "damaged"), group(1, "last"))
	for i := range len(body) - 7 {
		if string(body[i:i+7]) == "damaged" && i < len(body)/2 {
			copy(body[i-4:], "\xff\xff\xff\xff") // the length of the text
		}
	}
	path := write(t, "in.parquet", body)
	if _, _, err := rowsFrom(t, path, "", nil); err == nil {
		t.Error("a damaged page can be read, so the test proves nothing")
	}
	rows, _, err := rowsFrom(t, path, "", onlyWanted)
	if err != nil || len(rows) != 300 || rows[299][1] != "last99" {
		t.Errorf("%d rows, %v; want 300 without an error", len(rows), err)
	}
}
