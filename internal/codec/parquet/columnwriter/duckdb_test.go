package columnwriter_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/sabot-stream/sabot/internal/codec/parquet/columnwriter"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// DuckDB copies a file with all types to another one, which then has the same rows.
func TestDuckDBReads(t *testing.T) {
	program := servertest.DuckDB(t)
	const rows = 100_000
	rng := rand.New(rand.NewPCG(5, 6))
	var fields []arrow.Field
	var columns []arrow.Array
	for _, typ := range types {
		if typ == arrow.Null {
			continue // DuckDB has no such type
		}
		for k, s := range []shape{{1, 0, 1, 1}, {300, 10, 100, 20}, {1 << 40, 0, 1, 30}} {
			fields = append(fields, arrow.Field{Name: fmt.Sprintf("c%d_%d", len(fields), k), Type: typ, Nullable: true})
			columns = append(columns, random(rng, typ, rows, s))
		}
	}
	schema := arrow.NewSchema(fields, nil)
	var b bytes.Buffer
	w, err := columnwriter.New(&b, schema)
	if err != nil {
		t.Fatal(err)
	}
	if err := w.Write(array.NewRecordBatch(schema, columns, rows)); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	ours, theirs := filepath.Join(t.TempDir(), "ours.parquet"), filepath.Join(t.TempDir(), "theirs.parquet")
	if err := os.WriteFile(ours, b.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
	script := fmt.Sprintf("copy (from '%s') to '%s' (format parquet)", ours, theirs)
	if out, err := exec.Command(program, "-c", script).CombinedOutput(); err != nil {
		t.Fatalf("duckdb: %v: %s", err, out)
	}
	in, err := os.Open(theirs)
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	got, err := pqarrow.ReadTable(t.Context(), in, parquet.NewReaderProperties(nil), pqarrow.ArrowReadProperties{},
		memory.DefaultAllocator)
	if err != nil {
		t.Fatal(err)
	}
	for i, f := range fields {
		equal(t, fmt.Sprintf("%s (%s)", f.Name, f.Type), got.Column(i).Data(), columns[i])
	}
}
