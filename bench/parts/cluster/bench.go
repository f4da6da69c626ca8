package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/bench/harness/buckets"
	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// Options configures Run and Soak. Its tags define the flags of sabot-bench.
type Options struct {
	Bucket  string `help:"Empty bucket to use: a folder or URL (default: a model of S3)." placeholder:"URL"`
	MinIO   string `name:"minio" help:"MinIO binary to start and to use as the bucket." placeholder:"PATH"`
	JSON    bool   `help:"Print one JSON object per result."`
	Verbose bool   `help:"Report progress on standard error."`
	Keep    bool   `help:"Keep the logs of all processes, and print their location."`

	Program []string  `kong:"-"` // command that calls Main
	Figures io.Writer `kong:"-"` // receives the results
	Only    []string  `kong:"-"` // parts to measure; empty: all
	Quick   bool      `kong:"-"` // short runs with little state
}

// Bench holds the state of one run of the benchmark.
type Bench struct {
	opt    Options
	dir    string // folder of logs and samples
	bucket string // URL of the bucket; empty: each cluster starts a model of S3
	minio  func() // stops MinIO; nil: it was not started
	failed error  // errors from writing figures
}

// withBench sets up a bucket and a folder for logs, calls f, and cleans up.
func withBench(ctx context.Context, opt Options, f func(*Bench) error) (err error) {
	dir, err := os.MkdirTemp("", "sabot-bench")
	if err != nil {
		return err
	}
	b := &Bench{opt: opt, dir: dir, bucket: opt.Bucket}
	defer func() {
		if b.minio != nil {
			b.minio()
		}
		if opt.Keep {
			b.logf("logs are in %s", dir)
			return
		}
		err = errors.Join(err, os.RemoveAll(dir))
	}()
	switch {
	case opt.MinIO != "" && opt.Bucket != "":
		return sabot.WithKind(sabot.Invalid, errors.New("--minio starts its own bucket: omit --bucket"))
	case opt.MinIO != "":
		if b.bucket, b.minio, err = buckets.StartMinIO(ctx, opt.MinIO, dir); err != nil {
			return err
		}
	case opt.Bucket != "":
		if err := checkEmpty(ctx, opt.Bucket); err != nil {
			return err
		}
	}
	return f(b)
}

// checkEmpty rejects a bucket with objects, where jobs from an earlier run would resume.
func checkEmpty(ctx context.Context, url string) error {
	bucket, err := bucketurl.Open(ctx, url)
	if err != nil {
		return err
	}
	defer bucket.Close()
	for o, err := range bucket.List(ctx, "") {
		if err != nil {
			return err
		}
		return sabot.WithKind(sabot.Invalid, fmt.Errorf("bucket %s contains %s: use an empty bucket", url, o.Key))
	}
	return nil
}

func (b *Bench) figure(name, unit string, value float64) {
	b.failed = errors.Join(b.failed, report.Print(b.opt.Figures, b.opt.JSON, name, unit, value))
}

// seconds prints a duration as a figure.
func (b *Bench) seconds(name string, value time.Duration) {
	b.figure(name, "s", value.Seconds())
}

// pick returns quick in a --quick run, and full otherwise.
func pick[T any](b *Bench, quick, full T) T {
	if b.opt.Quick {
		return quick
	}
	return full
}
