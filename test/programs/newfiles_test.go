package programs

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"
)

// A job reads files that were added while it was stopped, whether it had finished or not.
func TestNewFilesAreRead(t *testing.T) {
	j := newJob(t, "flights", slice)
	in := filepath.Join(j.dir, "in")
	if err := os.Mkdir(in, 0o755); err != nil {
		t.Fatal(err)
	}
	j.input = filepath.Join(in, "*.parquet")
	copyRows(t, slice, filepath.Join(in, "a.parquet"), 0, 60_000)
	j.killCommitted()
	copyRows(t, slice, filepath.Join(in, "b.parquet"), 60_000, 110_000)
	out, stderr, code := j.run("--until-idle")
	if code != 0 {
		t.Fatalf("--until-idle exited with %d\n%s", code, stderr)
	}
	mustContain(t, out, "Read all available input: 110,000 rows so far")
	copyRows(t, slice, filepath.Join(in, "c.parquet"), 110_000, 150_000)
	j.finish()
	j.exact(mustFlights(t, slice))
	mustContain(t, j.finish(), "has already ended", "no new input", "150,000 rows")
}

// copyRows writes a range of the rows of a Parquet file to another one.
func copyRows(t *testing.T, from, to string, first, end int64) {
	t.Helper()
	f, err := file.OpenParquetFile(from, false)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	r, err := pqarrow.NewFileReader(f, pqarrow.ArrowReadProperties{BatchSize: f.NumRows()}, memory.DefaultAllocator)
	if err != nil {
		t.Fatal(err)
	}
	all, err := r.GetRecordReader(t.Context(), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer all.Release()
	if !all.Next() {
		t.Fatalf("%s has no rows: %v", from, all.Err())
	}
	out, err := os.Create(to)
	if err != nil {
		t.Fatal(err)
	}
	w, err := pqarrow.NewFileWriter(all.Schema(), out, parquet.NewWriterProperties(), pqarrow.DefaultWriterProps())
	if err != nil {
		t.Fatal(err)
	}
	part := all.RecordBatch().NewSlice(first, end)
	defer part.Release()
	if err := w.Write(part); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
}
