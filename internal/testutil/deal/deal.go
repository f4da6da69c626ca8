// Package deal writes flights as test input: spread over files that overlap in time, out of order,
// in several formats, and with nulls.
package deal

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/sabot-stream/sabot/internal/testutil/oracle"
)

// Options configures the files.
type Options struct {
	Seed     uint64
	Files    int
	Displace time.Duration // exclusive bound on out-of-orderness
	Format   string        // parquet, arrow, csv or jsonl
	Nulls    float64       // fraction of delays that are replaced by null
}

// Write writes the flights to dir/part-*.<format>. It returns the pattern of the files, and the
// flights as written.
func Write(dir string, flights []oracle.Flight, opt Options) (pattern string, written []oracle.Flight, err error) {
	r := rand.New(rand.NewPCG(opt.Seed, 7))
	parts := make([][]oracle.Flight, opt.Files)
	for _, f := range flights {
		if r.Float64() < opt.Nulls {
			f.Delay = nil
		}
		k := r.IntN(opt.Files)
		parts[k] = append(parts[k], f)
		written = append(written, f)
	}
	for k, p := range parts {
		displace(r, p, opt.Displace)
		path := filepath.Join(dir, fmt.Sprintf("part-%02d.%s", k, opt.Format))
		if err := write(path, opt.Format, p); err != nil {
			return "", nil, err
		}
	}
	return filepath.Join(dir, "part-*."+opt.Format), written, nil
}

// displace creates bounded disorder by sorting the flights by their time plus a random jitter below
// d.
func displace(r *rand.Rand, flights []oracle.Flight, d time.Duration) {
	if d == 0 {
		return
	}
	type at struct {
		t int64
		f oracle.Flight
	}
	keyed := make([]at, len(flights))
	for i, f := range flights {
		keyed[i] = at{f.Date + r.Int64N(d.Microseconds()), f}
	}
	slices.SortStableFunc(keyed, func(a, b at) int { return cmp.Compare(a.t, b.t) })
	for i, k := range keyed {
		flights[i] = k.f
	}
}

func write(path, format string, flights []oracle.Flight) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	defer f.Close()
	switch format {
	case "csv":
		return writeCSV(f, flights)
	case "jsonl":
		return writeJSONL(f, flights)
	}
	return writeColumns(f, format, flights)
}

func writeCSV(f *os.File, flights []oracle.Flight) error {
	w := csv.NewWriter(f)
	if err := w.Write([]string{"date", "delay", "distance", "origin", "destination"}); err != nil {
		return err
	}
	for _, x := range flights {
		delay := ""
		if x.Delay != nil {
			delay = strconv.FormatInt(*x.Delay, 10)
		}
		date := time.UnixMicro(x.Date).UTC().Format("2006-01-02 15:04:05")
		distance := strconv.FormatInt(x.Distance, 10)
		if err := w.Write([]string{date, delay, distance, x.Origin, x.Destination}); err != nil {
			return err
		}
	}
	w.Flush()
	return w.Error()
}

func writeJSONL(f *os.File, flights []oracle.Flight) error {
	e := json.NewEncoder(f)
	for _, x := range flights {
		if err := e.Encode(map[string]any{
			"date":        time.UnixMicro(x.Date).UTC().Format(time.RFC3339),
			"delay":       x.Delay,
			"distance":    x.Distance,
			"origin":      x.Origin,
			"destination": x.Destination,
		}); err != nil {
			return err
		}
	}
	return nil
}

// writeColumns writes a Parquet file, or an Arrow IPC file.
func writeColumns(f *os.File, format string, flights []oracle.Flight) error {
	schema := arrow.NewSchema([]arrow.Field{
		{Name: "date", Type: &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"}, Nullable: true},
		{Name: "delay", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
		{Name: "distance", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
		{Name: "origin", Type: arrow.BinaryTypes.String, Nullable: true},
		{Name: "destination", Type: arrow.BinaryTypes.String, Nullable: true},
	}, nil)
	var w interface {
		Write(arrow.RecordBatch) error
		Close() error
	}
	var err error
	if format == "arrow" {
		w, err = ipc.NewFileWriter(f, ipc.WithSchema(schema))
	} else {
		w, err = pqarrow.NewFileWriter(schema, f, parquet.NewWriterProperties(), pqarrow.DefaultWriterProps())
	}
	if err != nil {
		return err
	}
	b := array.NewRecordBuilder(memory.DefaultAllocator, schema)
	defer b.Release()
	for chunk := range slices.Chunk(flights, 50_000) {
		for _, x := range chunk {
			b.Field(0).(*array.TimestampBuilder).Append(arrow.Timestamp(x.Date))
			if x.Delay == nil {
				b.Field(1).AppendNull()
			} else {
				b.Field(1).(*array.Int64Builder).Append(*x.Delay)
			}
			b.Field(2).(*array.Int64Builder).Append(x.Distance)
			b.Field(3).(*array.StringBuilder).Append(x.Origin)
			b.Field(4).(*array.StringBuilder).Append(x.Destination)
		}
		rec := b.NewRecordBatch()
		err := w.Write(rec)
		rec.Release()
		if err != nil {
			return err
		}
	}
	return w.Close()
}
