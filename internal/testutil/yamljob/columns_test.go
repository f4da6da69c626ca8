package yamljob_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/extensions"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/sabot-stream/sabot/arrow/types"
)

// writeColumnar writes rows, given as JSON, as in.parquet and in.arrow.
func (f folder) writeColumnar(schema *arrow.Schema, rows string) {
	f.t.Helper()
	rec, _, err := array.RecordFromJSON(memory.DefaultAllocator, schema, strings.NewReader(rows))
	if err != nil {
		f.t.Fatal(err)
	}
	var pq, ar bytes.Buffer
	w, err := pqarrow.NewFileWriter(schema, &pq, parquet.NewWriterProperties(), pqarrow.DefaultWriterProps())
	if err != nil {
		f.t.Fatal(err)
	}
	i, err := ipc.NewFileWriter(&ar, ipc.WithSchema(schema))
	if err != nil {
		f.t.Fatal(err)
	}
	for _, w := range []interface {
		Write(arrow.RecordBatch) error
		Close() error
	}{w, i} {
		if err := w.Write(rec); err != nil {
			f.t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			f.t.Fatal(err)
		}
	}
	for name, b := range map[string][]byte{"in.parquet": pq.Bytes(), "in.arrow": ar.Bytes()} {
		if err := os.WriteFile(filepath.Join(f.path, name), b, 0o600); err != nil {
			f.t.Fatal(err)
		}
	}
}

// Columns whose type a job does not support do no harm until an operator uses them. Then the
// error names the operator.
func TestUnusedColumnsOfAnyType(t *testing.T) {
	ints := arrow.PrimitiveTypes.Int64
	tooDeep := arrow.ListOf(ints)
	for range types.MaxDepth {
		tooDeep = arrow.ListOf(tooDeep)
	}
	schema := arrow.NewSchema([]arrow.Field{{Name: "tags", Type: arrow.ListOf(ints), Nullable: true},
		{Name: "s", Type: arrow.StructOf(arrow.Field{Name: "n", Type: ints, Nullable: true},
			arrow.Field{Name: "m", Type: ints, Nullable: true}), Nullable: true},
		{Name: "m", Type: arrow.MapOf(arrow.BinaryTypes.String, ints), Nullable: true},
		{Name: "at", Type: tooDeep, Nullable: true},
		{Name: "id", Type: extensions.NewUUIDType(), Nullable: true},
		{Name: "n", Type: ints, Nullable: true}}, nil)
	for _, name := range []string{"in.parquet", "in.arrow"} {
		t.Run(name, func(t *testing.T) {
			f := newFolder(t, nil)
			f.writeColumnar(schema, `[{"tags":[1,2],"s":{"n":7,"m":8},"m":[{"key":"a","value":1}],"at":[],"id":"0f3b1c9e-1111-2222-3333-444455556666","n":1},
				{"tags":null,"s":null,"m":null,"at":null,"id":null,"n":2}]`)
			const head = "job: j\nsources: {in: {file: {url: DIR/"
			f.check(head+name+"}}}\noperators: {few: {from: in, select: {id: id, n: n}}}\nsinks: {out: {from: few, file: {url: DIR/out, format: jsonl}}}",
				`{"id":"0f3b1c9e-1111-2222-3333-444455556666","n":1}`, `{"id":null,"n":2}`)
			for text, want := range map[string]string{
				"sinks: {out: {from: in, file: {url: DIR/all, format: jsonl}}}": `job.yaml:3: sink "out": it reads all columns, but column "at" of source "in" has type bigint[][]`,
				"operators: {few: {from: in, select: {at: at}}}\nsinks: {out: {from: few, file: {url: DIR/all, format: jsonl}}}": `job.yaml:3: the columns of "few": ` +
					`column "at" has type ` + types.Name(tooDeep) + `, which jobs do not support`,
			} {
				_, err := f.run(strings.Replace(head, "job: j", "job: k", 1) + name + "}}}\n" + text)
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("error %v, want one with %s", err, want)
				}
			}
		})
	}
}

// A column that replaces another takes its place, whether or not the job reads the other one.
func TestColumnsBesideOthers(t *testing.T) {
	const in = "at,item,price,n,note\n2026-01-01T10:00:00Z,pen,2,3,x\n2026-01-01T10:30:00Z,ink,5,1,y\n"
	for operator, want := range map[string][]string{
		"add: {total: price * n, item: upper(item)}, drop: [note, at]": {
			`{"item":"PEN","price":2,"n":3,"total":6}`, `{"item":"INK","price":5,"n":1,"total":5}`},
		"drop: [at, n, note], add: {item: price + 1}": {`{"item":3,"price":2}`, `{"item":6,"price":5}`},
		"drop: [at], aggregate: {rows: count()}":      {`{"rows":2}`}, // reads no column at all
	} {
		newFolder(t, map[string]string{"in.csv": in}).check("job: j\nsources: {in: {file: DIR/in.csv}}\n"+
			"operators: {op: {from: in, "+operator+"}}\nsinks: {out: {from: op, file: {url: DIR/out, format: jsonl, final: true}}}", want...)
	}
	for operator, want := range map[string]string{
		"drop: [nte]":                        `did you mean "note"?`,
		"drop: [at, item, price, n, note]":   "no column is left",
		"add: {total: prize * n}":            `there is no column "prize"`,
		"add: {a: prize}, select: [n, note]": `there is no column "prize"`,
	} {
		dir := newFolder(t, map[string]string{"in.csv": in})
		if _, err := dir.run("job: j\nsources: {in: {file: DIR/in.csv}}\noperators: {op: {from: in, " + operator +
			"}}\nsinks: {out: {from: op, file: {url: DIR/out, format: jsonl}}}"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", operator, err, want)
		}
	}
}
