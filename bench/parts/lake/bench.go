// Package lake measures the Iceberg sink: appends compared with the Parquet sink, and upserts into
// a large table.
//
// The keys of the large table are scattered, so that no file can be skipped by its bounds. The
// upserts begin with an empty cache. Each job runs in a process of its own.
package lake

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/datagen"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/iceberg"
	"github.com/sabot-stream/sabot/run"
)

// Options are the flags of the benchmark.
type Options struct {
	Appends int64  `default:"20000000" help:"Number of rows to append."`
	Runs    int    `default:"3" help:"Number of runs of the appends, of which the median counts."`
	Rows    int64  `default:"100000000" help:"Number of rows in the large table."`
	Upserts int64  `default:"1000000" help:"Number of its rows to replace."`
	Memory  int64  `default:"1024" help:"Memory limit of each job, in MiB."`
	Profile string `help:"Prefix of the files for CPU profiles."`
	JSON    bool   `help:"Print the figures as JSON."`
}

// request is the argument of a child process.
type request struct {
	Options
	Job, Dir string
}

// reply is its result.
type reply struct {
	PeakRSS        int64 // bytes
	Rows, Replaced int64 // that the job count has found
	seconds, cpu   float64
}

// Bench runs the jobs, checks their results and prints the figures. Program is the command that calls
// RunMeasured.
func Bench(ctx context.Context, o Options, program []string, w io.Writer) error {
	dir, err := os.MkdirTemp("", "sabot-lake-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	spawn := func(job string) (r reply) {
		start := time.Now()
		if err == nil {
			r.cpu, err = process.Spawn(ctx, program, request{o, job, dir}, &r)
			r.seconds = time.Since(start).Seconds()
		}
		return r
	}
	check := func(rows, replaced int64) {
		if r := spawn("count"); err == nil && (r.Rows != rows || r.Replaced != replaced) {
			err = fmt.Errorf("the table has %d rows, %d of them replaced, but should have %d and %d", r.Rows, r.Replaced,
				rows, replaced)
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}
	var plain, appended []float64
	for range o.Runs {
		plain, appended = append(plain, spawn("parquet").cpu), append(appended, spawn("append").cpu)
		check(o.Appends, 0)
	}
	load, upsert := spawn("load"), spawn("upsert")
	check(o.Rows, o.Upserts)
	if err != nil {
		return err
	}
	return errors.Join(
		report.Print(w, o.JSON, "CPU time of the Parquet sink", "s", report.Median(plain)),
		report.Print(w, o.JSON, "CPU time of appending to Iceberg", "s", report.Median(appended)),
		report.Print(w, o.JSON, "time to fill the table by upserts", "s", load.seconds),
		report.Print(w, o.JSON, "peak memory while filling", "MiB", float64(load.PeakRSS>>20)),
		report.Print(w, o.JSON, "time to replace rows", "s", upsert.seconds),
		report.Print(w, o.JSON, "peak memory while replacing", "MiB", float64(upsert.PeakRSS>>20)))
}

// RunMeasured is the entry point of a child process. It runs the JSON request in arg, and writes a reply to w.
func RunMeasured(ctx context.Context, arg string, w io.Writer) error {
	var r request
	if err := json.Unmarshal([]byte(arg), &r); err != nil {
		return err
	}
	if r.Profile != "" {
		r.Profile += r.Job
	}
	var out reply
	err := process.Profiled(r.Profile, func() error {
		o := run.Options{Bucket: filepath.Join(r.Dir, "bucket"), Memory: r.Memory << 20, Existing: "adopt"}
		_, err := run.Run(ctx, r.build(&out), o)
		return err
	})
	out.PeakRSS = process.PeakRSS()
	return errors.Join(err, json.NewEncoder(w).Encode(out))
}

func (r request) build(out *reply) *sabot.Job {
	job, table := sabot.NewJob(r.Job), iceberg.Table{URL: filepath.Join(r.Dir, "table")}
	// The multiplier is odd, so distinct rows get distinct ids.
	write := func(rows, step int64, sink connectors.Sink) {
		id := sabot.Col("row").Mul(step).Mul(2654435761).Mod(1 << 32)
		job.Source("rows", datagen.Source{Rows: rows, Splits: 2, Bytes: 8}).
			Select(id.As("id"), sabot.Lit(r.Job).As("job"), sabot.Col("at"), sabot.Col("value"), sabot.Col("payload")).
			Sink("out", sink)
	}
	switch r.Job {
	case "parquet":
		write(r.Appends, 1, file.Sink{URL: filepath.Join(r.Dir, "files")})
	case "append":
		write(r.Appends, 1, &iceberg.Sink{Table: table})
	case "load":
		write(r.Rows, 1, &iceberg.Sink{Table: table, Key: []string{"id"}})
	case "upsert":
		write(r.Upserts, r.Rows/r.Upserts, &iceberg.Sink{Table: table, Key: []string{"id"}})
	case "count":
		type counts struct{ Rows, Replaced int64 }
		job.Source("table", iceberg.Source{Table: table, Columns: []string{"job"}}).KeyBy("job").
			Aggregate("counts", sabot.Count().As("rows"), sabot.Count().Where(sabot.Col("job").Eq("upsert")).As("replaced")).
			Final("final").Sink("out", callback.Committed(func(_ context.Context, _ connectors.OutputID, all []counts) error {
			for _, c := range all {
				out.Rows, out.Replaced = out.Rows+c.Rows, out.Replaced+c.Replaced
			}
			return nil
		}))
	}
	return job
}
