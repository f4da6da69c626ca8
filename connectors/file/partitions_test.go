package file_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/file"
)

// place writes a file below dir, with its folders.
func place(t testing.TB, dir, name string, body []byte) {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, body, 0o644); err != nil {
		t.Fatal(err)
	}
}

func fromJSON(t *testing.T, schema *arrow.Schema, rows string) arrow.RecordBatch {
	t.Helper()
	rec, _, err := array.RecordFromJSON(memory.DefaultAllocator, schema, strings.NewReader(rows))
	if err != nil {
		t.Fatal(err)
	}
	return rec
}

// The names of folders become columns of the files in every format, with any selection of columns.
func TestPartitionsConform(t *testing.T) {
	own := arrow.NewSchema([]arrow.Field{{Name: "n", Type: arrow.PrimitiveTypes.Int64, Nullable: true}}, nil)
	folders := arrow.NewSchema([]arrow.Field{
		{Name: "dt", Type: arrow.FixedWidthTypes.Date32, Nullable: true},
		{Name: "the hour", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
		{Name: "who", Type: arrow.BinaryTypes.String, Nullable: true},
	}, nil)
	all := arrow.NewSchema(append(own.Fields(), folders.Fields()...), nil)
	want := fromJSON(t, all, `[{"n": 1, "dt": "2026-01-01", "the hour": 7, "who": "a/b=c%"},
		{"n": 2, "dt": "2026-01-01", "the hour": 7, "who": "a/b=c%"},
		{"n": 3, "dt": "2026-01-02", "the hour": null, "who": ""}]`)
	first, second := fromJSON(t, own, `[{"n": 1}, {"n": 2}]`), fromJSON(t, own, `[{"n": 3}]`)
	for name, body := range map[string]func(arrow.RecordBatch) []byte{
		"a.parquet": func(r arrow.RecordBatch) []byte { return parquetBytes(t, nil, r) },
		"a.arrow":   func(r arrow.RecordBatch) []byte { return arrowBytes(t, false, r) },
		"a.csv":     func(r arrow.RecordBatch) []byte { return textOf(r, "n\n", "", "\n") },
		"a.jsonl":   func(r arrow.RecordBatch) []byte { return textOf(r, "", `{"n": `, "}\n") },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			place(t, dir, "dt=2026-01-01/the%20hour=07/who=a%2Fb%3Dc%25/"+name, body(first))
			place(t, dir, "dt=2026-01-02/the%20hour=__HIVE_DEFAULT_PARTITION__/who=/"+name, body(second))
			conntest.Source(t, opener(file.Source{URL: dir + "/**/a.*", Partitions: folders}), want)
		})
	}
}

// textOf returns the rows of a column of numbers as text.
func textOf(r arrow.RecordBatch, head, before, after string) []byte {
	text := head
	for i := range r.Column(0).Len() {
		text += before + r.Column(0).ValueStr(i) + after
	}
	return []byte(text)
}

func TestPartitionProblems(t *testing.T) {
	dt := cols("dt:int")
	for _, c := range []struct {
		file, body string
		source     file.Source
		want       string
	}{
		{"a.csv", "n\n1\n", file.Source{Partitions: dt}, "is not in a folder dt=VALUE; move the file"},
		{"dt=x/a.csv", "n\n1\n", file.Source{Partitions: dt}, `column "dt": "x" is not a valid bigint; rename the folder`},
		{"dt=1/a.csv", "n,dt\n1,2\n", file.Source{Partitions: dt}, "remove it from the partitions to read it from the files"},
		{"dt=1/a.csv", "n\n1\n", file.Source{Partitions: arrow.NewSchema([]arrow.Field{{Name: "dt",
			Type: arrow.ListOf(arrow.PrimitiveTypes.Int64)}}, nil)}, "cannot be read from"},
	} {
		dir := t.TempDir()
		place(t, dir, c.file, []byte(c.body))
		c.source.URL = filepath.Join(dir, c.file)
		_, _, err := c.source.Describe(t.Context(), connectors.DescribeRequest{})
		if sabot.KindOf(err) != sabot.Invalid || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want an Invalid error with %q", c.file, err, c.want)
		}
	}
}

// A file that arrives in a wrong place while a job runs is a single dead letter.
func TestMisplacedFile(t *testing.T) {
	dir := t.TempDir()
	place(t, dir, "dt=yesterday/a.csv", []byte("n\n1\n2\n"))
	s := file.Source{URL: dir, Partitions: cols("dt:int")}
	schema := cols("n:int", "dt:int")
	split := connectors.Split{ID: connectors.SplitID(filepath.Join(dir, "dt=yesterday/a.csv"))}
	r, err := s.Open(t.Context(), connectors.OpenRequest{Schema: schema, Split: split})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	c, err := r.Read(t.Context())
	if err != nil || len(c.Bad) != 1 || c.Bad[0].Column != "dt" || string(c.Bad[0].Raw) != string(split.ID) {
		t.Errorf("the file gave %+v, %v; want one bad record with its path", c, err)
	}
	if _, err := r.Read(t.Context()); !errors.Is(err, io.EOF) {
		t.Errorf("after it: %v, want io.EOF", err)
	}
	again, err := s.Open(t.Context(), connectors.OpenRequest{Schema: schema, Split: split, Position: c.After})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := again.Read(t.Context()); !errors.Is(err, io.EOF) {
		t.Errorf("after a restart: %v, want io.EOF", err)
	}
}
