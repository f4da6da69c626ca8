package file_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/internal/testutil/nestedtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

var columnarFormats = []file.Format{file.Parquet, file.Arrow}

// encodeSlices writes rec as three batches, which share its arrays at odd offsets.
func encodeSlices(t testing.TB, f file.Format, rec arrow.RecordBatch) []byte {
	t.Helper()
	n := rec.NumRows()
	parts := []arrow.RecordBatch{rec.NewSlice(0, n/7), rec.NewSlice(n/7, n/2), rec.NewSlice(n/2, n)}
	rows, err := array.NewRecordReader(rec.Schema(), parts)
	var b bytes.Buffer
	if err = errors.Join(err, file.Write(&b, f, rows)); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// folderOf returns a source that reads the contents in order.
func folderOf(t testing.TB, f file.Format, contents ...[]byte) file.Source {
	t.Helper()
	dir := t.TempDir()
	for i, b := range contents {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("%d.%s", i, f)), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return file.Source{URL: filepath.Join(dir, "*")}
}

// scanLines returns the rows after a position as JSON. schema defaults to the described schema.
func scanLines(t testing.TB, s file.Source, schema *arrow.Schema, at connectors.Position) (lines []string, _ error) {
	described, splits, err := s.Describe(t.Context(), connectors.DescribeRequest{})
	if err != nil {
		return nil, err
	}
	if schema == nil {
		schema = described
	}
	for _, split := range splits {
		r, err := s.Open(t.Context(), connectors.OpenRequest{Schema: schema, Split: split, Position: at, MaxRows: 333})
		if err != nil {
			return nil, err
		}
		defer r.Close()
		for c, err := r.Read(t.Context()); !errors.Is(err, io.EOF); c, err = r.Read(t.Context()) {
			if err != nil {
				return nil, err
			}
			lines = append(lines, nestedtest.Lines(c.Rows)...)
			c.Rows.Release()
		}
	}
	return lines, nil
}

func expectLines(t *testing.T, s file.Source, schema *arrow.Schema, at connectors.Position, want ...string) {
	t.Helper()
	got, err := scanLines(t, s, schema, at)
	if err != nil {
		t.Fatal(err)
	}
	nestedtest.Equal(t, got, want)
}

func oneColumn(t arrow.DataType) *arrow.Schema {
	return arrow.NewSchema([]arrow.Field{{Name: "c0", Type: t, Nullable: true}}, nil)
}

func TestNestedRoundTrip(t *testing.T) {
	tier.Integration(t)
	for seed := range uint64(12) {
		g := nestedtest.New(seed)
		in := g.Batch(g.Schema(3), 500)
		switch seed {
		case 0: // rows that exceed a page
			g.MaxLen = 40_000
			in = g.Batch(oneColumn(types.ListOf(types.String)), 5)
		case 1:
			g.MaxLen, g.NullRate = 2, 0.01
			in = g.Batch(oneColumn(g.Type(types.MaxDepth)), 50)
		}
		pruned := oneColumn(g.Prune(in.Schema().Field(0).Type))
		part, err := batch.Project(in.Column(0), pruned.Field(0).Type)
		if err != nil {
			t.Fatal(err)
		}
		row := g.Int64N(in.NumRows())
		rest := nestedtest.Lines(array.NewRecordBatch(pruned, []arrow.Array{part}, in.NumRows()))[row:]
		for _, f := range columnarFormats {
			t.Run(fmt.Sprint(seed, f), func(t *testing.T) {
				s := folderOf(t, f, encodeSlices(t, f, in))
				expectLines(t, s, in.Schema(), "", nestedtest.Lines(in)...)
				expectLines(t, s, pruned, connectors.Position(fmt.Sprint("row ", row)), rest...)
			})
		}
	}
}

// DuckDB copies each file, and so checks both the writer and the reader.
func TestNestedParquetThroughDuckDB(t *testing.T) {
	program := servertest.DuckDB(t)
	for seed, options := range []string{"", ", parquet_version v2, compression zstd", ", row_group_size 2048"} {
		g := nestedtest.New(uint64(seed))
		in := g.Batch(g.Schema(10), 2200)
		ours, theirs := folderOf(t, file.Parquet, encodeSlices(t, file.Parquet, in)), filepath.Join(t.TempDir(), "a.parquet")
		script := fmt.Sprintf("copy (from read_parquet('%s')) to '%s' (format parquet%s)", ours.URL, theirs, options)
		if out, err := exec.Command(program, "-c", script).CombinedOutput(); err != nil {
			t.Fatalf("duckdb: %v: %s", err, out)
		}
		expectLines(t, file.Source{URL: theirs}, in.Schema(), "", nestedtest.Lines(in)...)
	}
}

func TestNestedSchemasEvolve(t *testing.T) {
	unknown := types.StructOf(arrow.Field{Name: "items", Type: types.ListOf(arrow.Null)})
	versions := []arrow.RecordBatch{
		fromJSON(t, oneColumn(unknown), `[{"c0": {"items": [null]}}, {}]`),
		fromJSON(t, oneColumn(types.Named("struct(items struct(n int32, v int64)[])")),
			`[{"c0": {"items": [{"n": 1, "v": 7}, null]}}]`),
		fromJSON(t, oneColumn(types.Named("struct(note string, items struct(v string, n float64)[])")),
			`[{"c0": {"note": "x", "items": [{"n": 1.5, "v": "7"}]}}]`),
	}
	for _, f := range columnarFormats {
		var contents [][]byte
		for _, rec := range versions {
			contents = append(contents, encodeSlices(t, f, rec))
		}
		s := folderOf(t, f, contents...)
		expectLines(t, s, nil, "", `{"c0":{"items":[null],"note":null}}`, `{"c0":null}`,
			`{"c0":{"items":[{"n":1,"v":7},null],"note":null}}`, `{"c0":{"items":[{"n":1.5,"v":"7"}],"note":"x"}}`)
		expectLines(t, s, oneColumn(types.Named("struct(note string)")), "",
			`{"c0":{"note":null}}`, `{"c0":null}`, `{"c0":{"note":null}}`, `{"c0":{"note":"x"}}`)
		_, err := scanLines(t, s, oneColumn(types.Named("struct(items struct(n int32)[])")), "")
		if err == nil || !strings.Contains(err.Error(), "field n: is double precision, and a value does not fit") {
			t.Errorf("%s: narrowing 1.5 gave %v", f, err)
		}
	}
}

func TestJSONColumnsOfFiles(t *testing.T) {
	for _, f := range columnarFormats {
		source := func(of arrow.DataType, values string) file.Source {
			return folderOf(t, f, encodeSlices(t, f, fromJSON(t, oneColumn(of), values)))
		}
		s := source(types.JSON, `[{"c0": "{\"b\": 1, \"a\": 2}"}]`)
		expectLines(t, s, nil, "", `{"c0":{"a":2,"b":1}}`)
		expectLines(t, s, oneColumn(types.String), "", `{"c0":"{\"b\": 1, \"a\": 2}"}`)

		s = source(types.JSON, `[{"c0": "{"}]`)
		if _, err := scanLines(t, s, nil, ""); err == nil || !strings.Contains(err.Error(), "declare the column as text") {
			t.Errorf("%s: malformed JSON gave %v", f, err)
		}
		s.Schema = oneColumn(types.String)
		expectLines(t, s, nil, "", `{"c0":"{"}`)

		s = source(types.Named("struct(b int64, a string[])"), `[{"c0": {"b": 1, "a": ["x"]}}]`)
		s.Schema = oneColumn(types.JSON)
		expectLines(t, s, nil, "", `{"c0":{"a":["x"],"b":1}}`)
	}
}

func TestNestedMapsAreWrittenWithUniqueKeys(t *testing.T) {
	schema := oneColumn(types.Named("map(string, int64)[]"))
	twice := fromJSON(t, schema, `[{"c0": [[{"key": "a", "value": 1}, {"key": "a", "value": 2}]]}]`)
	once := fromJSON(t, schema, `[{"c0": [[{"key": "a", "value": 2}]]}]`)
	if !bytes.Equal(encodeSlices(t, file.Parquet, twice), encodeSlices(t, file.Parquet, once)) {
		t.Error("the file has the overwritten entry")
	}
}

func TestNestedInt96AndInvalidUTF8(t *testing.T) {
	element := types.StructOf(arrow.Field{Name: "at", Type: arrow.FixedWidthTypes.Timestamp_ns},
		arrow.Field{Name: "s", Type: types.String})
	rec := fromJSON(t, oneColumn(types.ListOf(element)), `[{"c0": [null, {"at": "2024-02-29T01:02:03Z", "s": "a~~z"}]}]`)
	var b bytes.Buffer
	err := pqarrow.WriteTable(array.NewTableFromRecords(rec.Schema(), []arrow.RecordBatch{rec}), &b, 10,
		parquet.NewWriterProperties(), pqarrow.NewArrowWriterProperties(pqarrow.WithDeprecatedInt96Timestamps(true)))
	if err != nil {
		t.Fatal(err)
	}
	s := folderOf(t, file.Parquet, bytes.ReplaceAll(b.Bytes(), []byte("a~~z"), []byte("a\xff~z")))
	expectLines(t, s, nil, "", `{"c0":[null,{"at":"2024-02-29T01:02:03","s":"a`+"\uFFFD"+`~z"}]}`)
}

// A damaged file must yield either a classified error or rows that operators can read.
func FuzzColumnar(f *testing.F) {
	for seed := range uint64(4) {
		g := nestedtest.New(seed)
		in := g.Batch(g.Schema(2), 30)
		for i, format := range columnarFormats {
			intact := encodeSlices(f, format, in)
			f.Add(uint8(i), intact)
			for range 25 {
				damaged := slices.Clone(intact)
				damaged[g.IntN(len(damaged))] = byte(g.Uint32())
				f.Add(uint8(i), damaged)
			}
		}
	}
	f.Fuzz(func(t *testing.T, format uint8, content []byte) {
		_, err := scanLines(t, folderOf(t, columnarFormats[format%2], content), nil, "")
		if kind := sabot.KindOf(err); err != nil && kind != sabot.Invalid && kind != sabot.Corrupt {
			t.Fatalf("the error has kind %v: %v", kind, err)
		}
	})
}
