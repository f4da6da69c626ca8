// Command moreflights generates a burst of input for `make cluster` by repeating the ten days of
// flights in testdata. Each burst continues in event time where the previous burst ended.
//
// Rows are distributed round-robin over 16 files. All files therefore span the same time range, and
// watermark alignment stalls no reader.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"
)

const (
	files  = 16
	copies = 8
	period = 10 * 24 * 3600 * 1_000_000 // span of the original flights in microseconds
)

func main() {
	from := flag.String("from", "testdata/flights.parquet", "Parquet `file` with the original flights")
	to := flag.String("to", "", "`folder` to create for the output")
	burst := flag.Int("burst", 0, "`number` of the burst, from 0")
	flag.Parse()
	if err := generate(*from, *to, *burst); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// generate writes to a temporary folder and renames it at the end, so that an interrupted run leaves no
// incomplete input.
func generate(from, to string, burst int) error {
	flights, err := read(from)
	if err != nil {
		return fmt.Errorf("read %s: %w", from, err)
	}
	defer flights.Release()
	partial := filepath.Join(filepath.Dir(to), "."+filepath.Base(to)) // a hidden folder is not read
	if err := errors.Join(os.RemoveAll(partial), os.MkdirAll(partial, 0o755)); err != nil {
		return err
	}
	errs := make([]error, files)
	var wg sync.WaitGroup
	for n := range files {
		wg.Go(func() {
			errs[n] = write(filepath.Join(partial, fmt.Sprintf("flights-%02d.parquet", n)), flights, n, burst)
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return os.Rename(partial, to)
}

func read(path string) (arrow.RecordBatch, error) {
	f, err := file.OpenParquetFile(path, false)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	r, err := pqarrow.NewFileReader(f, pqarrow.ArrowReadProperties{BatchSize: f.NumRows()}, memory.DefaultAllocator)
	if err != nil {
		return nil, err
	}
	all, err := r.GetRecordReader(context.Background(), nil, nil)
	if err != nil {
		return nil, err
	}
	defer all.Release()
	if !all.Next() {
		return nil, errors.Join(errors.New("the file has no rows"), all.Err())
	}
	b := all.RecordBatch()
	b.Retain()
	return b, nil
}

// write writes file n: every 16th flight, starting with flight n, for each repetition.
func write(path string, flights arrow.RecordBatch, n, burst int) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer f.Close()
	w, err := pqarrow.NewFileWriter(flights.Schema(), f, parquet.NewWriterProperties(), pqarrow.DefaultWriterProps())
	if err != nil {
		return err
	}
	for r := range copies {
		b := array.NewRecordBuilder(memory.DefaultAllocator, flights.Schema())
		for c, col := range flights.Columns() {
			appendStrided(b.Field(c), col, n, arrow.Timestamp(burst*copies+r)*period)
		}
		part := b.NewRecordBatch()
		err := w.Write(part)
		part.Release()
		b.Release()
		if err != nil {
			return err
		}
	}
	return w.Close()
}

// appendStrided appends every 16th value of a column, starting at index n. It adds shift to
// timestamps.
func appendStrided(to array.Builder, col arrow.Array, n int, shift arrow.Timestamp) {
	for i := n; i < col.Len(); i += files {
		if col.IsNull(i) {
			to.AppendNull()
			continue
		}
		switch x := col.(type) {
		case *array.Timestamp:
			to.(*array.TimestampBuilder).Append(x.Value(i) + shift)
		case *array.Int64:
			to.(*array.Int64Builder).Append(x.Value(i))
		case *array.LargeString:
			to.(*array.LargeStringBuilder).Append(x.Value(i))
		default:
			panic(fmt.Sprintf("column of unsupported type %s", col.DataType()))
		}
	}
}
