package file_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/formats/avro"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// objectServer serves the given objects as S3 does, in the bucket "bucket". MinIO refuses some of the keys
// that S3 accepts.
func objectServer(t *testing.T, objects map[string]string) (query string) {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	modified := time.Date(2025, 3, 1, 0, 0, 0, 0, time.UTC)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if key := strings.TrimPrefix(r.URL.Path, "/bucket/"); key != "" {
			if body, ok := objects[key]; ok {
				w.Header().Set("ETag", `"1"`)
				if strings.HasSuffix(key, ".gz") { // as Firehose sets it
					w.Header().Set("Content-Encoding", "gzip")
				}
				http.ServeContent(w, r, "", modified, strings.NewReader(body))
			} else {
				http.NotFound(w, r)
			}
			return
		}
		var keys []string
		for key := range objects {
			if strings.HasPrefix(key, r.URL.Query().Get("prefix")) {
				keys = append(keys, key)
			}
		}
		slices.Sort(keys)
		fmt.Fprint(w, "<ListBucketResult><EncodingType>url</EncodingType>")
		for _, key := range keys {
			fmt.Fprintf(w,
				"<Contents><Key>%s</Key><Size>%d</Size><ETag>1</ETag><LastModified>%s</LastModified></Contents>",
				url.QueryEscape(key), len(objects[key]), modified.Format(time.RFC3339))
		}
		fmt.Fprint(w, "</ListBucketResult>")
	}))
	t.Cleanup(server.Close)
	return "?path_style=true&endpoint=" + server.URL
}

func TestAnyKeyCanBeRead(t *testing.T) {
	objects := map[string]string{"in/folder/": "", "in/.hidden.jsonl": `{"n":-1}`, "input/other.jsonl": `{"n":-1}`}
	var want []string
	for i, name := range []string{"/2025/a", "a//b", "a?b", "a?b=c.csv&d", `a\b`, "a\tb", "a%20b", "a#b", "[x]", "a*",
		"ñ"} {
		objects["in/"+name+".jsonl"] = fmt.Sprintf(`{"n":%d}`+"\n", i)
		want = append(want, fmt.Sprint(i))
	}
	got := readColumns(t, file.Source{URL: "s3://bucket/in/" + objectServer(t, objects)}, 100, "n")
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("the rows are %v, want %v", got, want)
	}
}

// readColumns returns some columns of all rows. It opens a new reader after each chunk of up to n rows.
func readColumns(t *testing.T, s file.Source, n int, columns ...string) []string {
	t.Helper()
	rows, err := tryColumns(t, s, n, columns...)
	if err != nil {
		t.Fatal(err)
	}
	return rows
}

func tryColumns(t *testing.T, s file.Source, n int, columns ...string) (rows []string, _ error) {
	all, splits, err := s.Describe(t.Context(), connectors.DescribeRequest{})
	if err != nil {
		return nil, err
	}
	var fields []arrow.Field
	for _, name := range columns {
		fields = append(fields, all.Field(all.FieldIndices(name)[0]))
	}
	for _, split := range splits {
		req := connectors.OpenRequest{Schema: arrow.NewSchema(fields, nil), Split: split, MaxRows: n, Described: all}
		for {
			c, err := firstChunk(t, s, req)
			if errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				return nil, err
			}
			req.Position = c.After
			if c.Rows == nil {
				continue
			}
			for i := range int(c.Rows.NumRows()) {
				var values []string
				for _, column := range c.Rows.Columns() {
					values = append(values, column.ValueStr(i))
				}
				rows = append(rows, strings.Join(values, " "))
			}
			c.Rows.Release()
		}
	}
	return rows, nil
}

func firstChunk(t *testing.T, s file.Source, req connectors.OpenRequest) (c connectors.Chunk, err error) {
	r, err := s.Open(t.Context(), req)
	if err != nil {
		return c, err
	}
	defer r.Close()
	tier.Wait(t, "a chunk", func() bool {
		c, err = r.Read(t.Context())
		return err != nil || c.After != ""
	})
	return c, err
}

func TestFilesOfUnknownFormatAreReported(t *testing.T) {
	objects := map[string]string{"in/a.jsonl": `{"n":1}`, "in/b_00037": `{"n":2}`, "in/c.gz": "x", "in/marker": "",
		"in/_hidden": "x"}
	dir := t.TempDir()
	for name, content := range objects {
		place(t, dir, name, []byte(content))
	}
	for _, url := range []string{dir + "/in", "s3://bucket/in/" + objectServer(t, objects)} {
		for _, watch := range []time.Duration{0, time.Second} {
			var warnings []string
			env := connectors.Env{Warn: func(text string) { warnings = append(warnings, text) }}
			if _, _, err := (file.Source{URL: url, Watch: watch}).Describe(t.Context(),
				connectors.DescribeRequest{Env: env}); err != nil {
				t.Fatal(err)
			}
			if len(warnings) != 1 || !strings.Contains(warnings[0], "2 files") || !strings.Contains(warnings[0],
				"in/b_00037:") {
				t.Errorf("%s, watch %s: the warnings are %q", url, watch, warnings)
			}
		}
	}
	if err := os.Remove(dir + "/in/a.jsonl"); err != nil {
		t.Fatal(err)
	}
	if _, err := tryColumns(t, file.Source{URL: dir + "/in"}, 1); err == nil || !strings.Contains(err.Error(),
		"set the option format") {
		t.Errorf("without any known file, the error is: %v", err)
	}
}

func declare(columns ...string) *arrow.Schema {
	var fields []arrow.Field
	for _, column := range columns {
		name, typeName, _ := strings.Cut(column, " ")
		kind := map[string]arrow.DataType{"int64": types.Int64, "string": types.String,
			"date": arrow.FixedWidthTypes.Date32}[typeName]
		fields = append(fields, arrow.Field{Name: name, Type: kind, Nullable: true})
	}
	return arrow.NewSchema(fields, nil)
}

// deliver writes the numbers from 1 to 5 as the column n, and returns the file's path.
func deliver(t *testing.T, dir string, format file.Format) string {
	rows, _, err := array.RecordFromJSON(memory.DefaultAllocator, declare("n int64"),
		strings.NewReader(`[{"n":1},{"n":2},{"n":3},{"n":4},{"n":5}]`))
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Release()
	sink := file.Sink{URL: dir, Format: format, Avro: avro.Files{}}
	if err := sink.Publish(t.Context(), connectors.NewOutput(outputID(1), rows)); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, outputID(1).String()+"."+string(format))
}

var allFormats = []file.Format{file.Parquet, file.Arrow, file.Avro, file.CSV, file.JSONL}

func TestADeclaredColumnThatOnlyAFolderHas(t *testing.T) {
	for _, format := range allFormats {
		t.Run(string(format), func(t *testing.T) {
			dir := t.TempDir()
			deliver(t, dir+"/dt=2025-03-01", format)
			s := file.Source{URL: dir, Watch: time.Second, Avro: avro.Files{}, Schema: declare("n int64", "dt date")}
			rows, err := tryColumns(t, s, 10, "n", "dt")
			if _, aside := errors.AsType[*connectors.SetAside](err); aside || err == nil || !strings.Contains(err.Error(),
				"partitions") {
				t.Errorf("the rows are %v, and the error is: %v", rows, err)
			}
			s.Partitions = declare("dt date")
			if rows := readColumns(t, s, 10, "n", "dt"); len(rows) != 5 || rows[0] != "1 2025-03-01" {
				t.Errorf("with partitions, the rows are %v", rows)
			}
		})
	}
}

func TestMetadataColumns(t *testing.T) {
	for _, format := range allFormats {
		t.Run(string(format), func(t *testing.T) {
			dir := t.TempDir()
			path := deliver(t, dir, format)
			var want []string
			for n := 1; n <= 5; n++ {
				want = append(want, fmt.Sprintf("%d %s", n, path))
			}
			for _, s := range []file.Source{
				{URL: dir, Avro: avro.Files{}, Metadata: true},
				{URL: dir, Avro: avro.Files{}, Schema: declare("_row int64", "n int64", "_file string")},
			} {
				for _, chunk := range []int{2, 100} {
					if got := readColumns(t, s, chunk, "_row", "_file"); !slices.Equal(got, want) {
						t.Errorf("in chunks of %d, the rows are %v, want %v", chunk, got, want)
					}
				}
				if got := readColumns(t, s, 3, "n", "_row"); !slices.Equal(got,
					[]string{"1 1", "2 2", "3 3", "4 4", "5 5"}) {
					t.Errorf("the rows are %v", got)
				}
			}
		})
	}
}

func TestMetadataOfTheWrongTypeIsRefused(t *testing.T) {
	for _, format := range allFormats {
		dir := t.TempDir()
		deliver(t, dir, format)
		_, err := tryColumns(t, file.Source{URL: dir, Avro: avro.Files{}, Schema: declare("n int64", "_row string")}, 1, "n")
		if want := `"_row" has type text, but must be bigint`; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got the error %v, want %s", format, err, want)
		}
	}
}

// Lines do not count the documents of such a file.
func TestRowNumbersOfConcatenatedDocuments(t *testing.T) {
	dir := t.TempDir()
	place(t, dir, "a.json", []byte(`{"n":1}{"n":"bad"}{"n":2}{"n":3}`))
	s := file.Source{URL: dir, Schema: declare("n int64", "_row int64")}
	for _, chunk := range []int{1, 2, 100} {
		if got := readColumns(t, s, chunk, "n", "_row"); !slices.Equal(got, []string{"1 1", "2 3", "3 4"}) {
			t.Errorf("in chunks of %d, the rows are %v", chunk, got)
		}
	}
}

// Firehose names no format, and puts nothing between documents. Hadoop marks folders with empty
// objects.
func TestObjectsOfFirehose(t *testing.T) {
	query := objectServer(t, map[string]string{
		"in/2026_$folder$":    "",
		"in/2026/stream-a":    `{"n":1}{"n":2}`,
		"in/2026/stream-b.gz": string(packed(t, ".gz", `{"n":3}{"n":4}`)),
	})
	got := readColumns(t, file.Source{URL: "s3://bucket/in/" + query, Format: file.JSON}, 100, "n")
	slices.Sort(got)
	if want := []string{"1", "2", "3", "4"}; !slices.Equal(got, want) {
		t.Errorf("the rows are %v, want %v", got, want)
	}
}
