// Command flink runs the same SQL jobs alternately on Sabot and Apache Flink, and compares their CPU
// time:
//
//	make bench-flink QUERIES=q4,q5 EVENTS=5M
//
// Both publish Parquet files exactly once. Flink checkpoints every 16 seconds, which is Sabot's
// longest interval for a backlog.
//
// Sabot is timed from process start to exit. Flink is timed in a warm JVM, excluding JIT compilation
// and the fixed cost of starting and stopping a job.
//
// CPU time is compared because elapsed time depends on what else the machine does. Where a choice
// had to be made, it favors Flink: warming up matters little to a job that runs for months.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"

	"github.com/sabot-stream/sabot/internal/cli/amount"
)

type options struct {
	queries string
	events  amount.Count
	dir     string
	core    int
	runs    int
	heap    string
	json    bool
}

func main() {
	var o options
	flag.StringVar(&o.queries, "queries", "",
		"jobs to run: q0 to q23, pattern, pattern_relative (default: all)")
	flag.TextVar(&o.events, "events", amount.Count(2e6), "number of Nexmark events, such as 500k or 5M")
	flag.StringVar(&o.dir, "dir", "out/bench-flink", "folder for cached input and results")
	flag.IntVar(&o.core, "core", runtime.NumCPU()-1, "CPU to pin both systems to, using taskset; -1: any")
	flag.IntVar(&o.runs, "runs", 3, "runs per job and system; the median is reported")
	flag.StringVar(&o.heap, "heap", "4g", "heap size of Flink's JVM")
	flag.BoolVar(&o.json, "json", false, "print one JSON object per result")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := o.run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// run measures each job and prints its figures, with Flink as the baseline.
func (o options) run(ctx context.Context) (err error) {
	jobs, err := o.jobs(ctx)
	if err != nil {
		return err
	}
	work := filepath.Join(o.dir, "work")
	if err := os.RemoveAll(work); err != nil {
		return err
	}
	if work, err = filepath.Abs(work); err != nil {
		return err
	}
	jvm, err := o.startFlink(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, jvm.stop()) }()
	var failed []error // the other jobs still run
	for _, j := range jobs {
		r, err := o.measure(ctx, jvm, j, work)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err == nil {
			err = r.print(j.name, o.json)
		}
		if err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", j.name, err))
		}
	}
	return errors.Join(failed...)
}
