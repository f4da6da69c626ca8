// Package invoke measures the invocations of a function whose state exceeds its memory and its
// disk.
//
// The job joins changing orders to their customers, and keeps the join and an aggregate. Its bucket
// is a folder behind a model of S3 and of a function's network link. The invocations run in this
// process, but share nothing except the disk cache. Each case starts with an empty cache.
package invoke

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/sabot-stream/sabot/bench/harness/buckets"
	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/internal/cli/amount"
)

// Options are the flags of the benchmark.
type Options struct {
	Orders      amount.Count `default:"800k" help:"Number of orders, each with 1.5 kB of state (default ${default})." placeholder:"N"`
	Rows        []int        `default:"100,1000,10000" help:"Changed orders per invocation; each number is measured."`
	Disks       []int64      `default:"512" help:"Sizes of the function's disk in MB; each is measured."`
	Invocations int          `default:"1" help:"Number of invocations of each case, whose mean counts."`
	JSON        bool         `help:"Print the figures as JSON."`
}

// Bench loads the tables, runs the invocations, checks the result and prints the figures.
func Bench(ctx context.Context, o Options, w io.Writer) error {
	if o.Orders < ordersPerCustomer || o.Invocations < 1 {
		return fmt.Errorf("--orders must be at least %d, and --invocations positive", ordersPerCustomer)
	}
	dir, err := os.MkdirTemp("", "sabot-invoke-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	j, err := load(ctx, dir, int(o.Orders))
	if err != nil {
		return fmt.Errorf("load the tables: %w", err)
	}
	defer j.bucket.Close()
	size, err := buckets.SizeOf(filepath.Join(dir, "bucket"))
	if err == nil {
		err = report.Print(w, o.JSON, "bucket after the load", "bytes", float64(size))
	}
	if err != nil {
		return err
	}
	for _, disk := range o.Disks {
		for _, rows := range o.Rows {
			name := fmt.Sprintf("%d rows, %d MB of disk", rows, disk)
			sum, err := j.measure(ctx, rows, disk, o.Invocations)
			if err == nil {
				err = o.print(w, name, sum)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return j.check(ctx)
}

// measure returns the total traffic of some invocations in a new environment.
func (j *job) measure(ctx context.Context, rows int, diskMB int64, invocations int) (sum traffic, err error) {
	cache := filepath.Join(j.dir, "cache")
	defer os.RemoveAll(cache)
	for range invocations {
		if err := j.update(rows); err != nil {
			return sum, err
		}
		store, began := newRemote(j.bucket), time.Now()
		if err := j.invoke(ctx, store.bucket, cache, diskMB<<20/4*3); err != nil {
			return sum, err
		}
		sum.duration += time.Since(began)
		store.addTo(&sum)
	}
	return sum, nil
}

func (o Options) print(w io.Writer, name string, sum traffic) error {
	mean := func(figure, unit string, total float64) error {
		return report.Print(w, o.JSON, name+": "+figure, unit, total/float64(o.Invocations))
	}
	repeats := float64(max(1, sum.bytes)) / float64(max(1, sum.distinct))
	return errors.Join(
		mean("duration", "s", sum.duration.Seconds()),
		mean("trips", "trips", float64(sum.trips)),
		mean("reads", "requests", float64(sum.reads)),
		mean("writes", "requests", float64(sum.writes)),
		mean("bytes read", "bytes", float64(sum.bytes)),
		report.Print(w, o.JSON, name+": bytes read over distinct bytes", "ratio", repeats),
	)
}
