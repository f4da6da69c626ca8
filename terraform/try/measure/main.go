// Command measure is a Lambda function that times requests to a bucket, and replies with a table that
// compares them with the model of S3 in our benchmarks. terraform/try-aws deploys it, because the
// model describes requests from within the bucket's region.
//
// It writes below the URL in the variable BUCKET, and leaves its objects for the script to remove.
package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/aws/aws-lambda-go/lambda"

	"github.com/sabot-stream/sabot/internal/testutil/fault"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
)

// The numbers of requests of each kind, and the sizes of their objects.
const (
	smallRequests, smallBytes = 300, 4 << 10
	largeRequests, largeBytes = 5, 16 << 20
)

func main() { lambda.Start(function{os.Getenv("BUCKET")}) }

type function struct{ bucket string }

// Invoke implements lambda.Handler, which lets the reply be plain text.
func (f function) Invoke(ctx context.Context, _ []byte) ([]byte, error) {
	b, err := bucketurl.Open(ctx, f.bucket)
	if err != nil {
		return nil, err
	}
	defer b.Close()
	return compare(ctx, b, fault.S3())
}

// compare measures a bucket, and returns the table.
func compare(ctx context.Context, b objstore.Bucket, model fault.Model) ([]byte, error) {
	key := func(i int) string { return fmt.Sprintf("small/%d/%d", i/10, i%10) }
	write := func(i int) error { return b.Put(ctx, key(i), make([]byte, smallBytes)) }
	read := func(i int) error {
		_, err := b.GetRange(ctx, key(i), 0, smallBytes)
		return err
	}
	list := func(i int) error {
		for _, err := range b.List(ctx, fmt.Sprintf("small/%d/", i/10)) {
			if err != nil {
				return err
			}
		}
		return nil
	}

	var text bytes.Buffer
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(table, "ms\tmedian\tmodel\tp99\tmodel\tslowest\t")
	for _, kind := range []struct {
		name    string
		request func(int) error
		model   fault.Latency
	}{{"write", write, model.Write}, {"read", read, model.Read}, {"list", list, model.List}} {
		times, err := sortedTimes(smallRequests, kind.request)
		if err != nil {
			return nil, fmt.Errorf("%s small objects: %w", kind.name, err)
		}
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\t%d\t%d\t\n", kind.name,
			percentile(times, 50).Milliseconds(), kind.model.Median.Milliseconds(),
			percentile(times, 99).Milliseconds(), kind.model.P99.Milliseconds(), slices.Max(times).Milliseconds())
	}
	if err := table.Flush(); err != nil {
		return nil, err
	}

	if err := b.Put(ctx, "large", make([]byte, largeBytes)); err != nil {
		return nil, fmt.Errorf("write a large object: %w", err)
	}
	times, err := sortedTimes(largeRequests, func(int) error {
		_, err := b.GetRange(ctx, "large", 0, largeBytes)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read a large object: %w", err)
	}
	modeled := model.Read.Median.Seconds() + largeBytes/model.BytesPerSecond
	fmt.Fprintf(&text, "  A read of %d MiB takes %d ms, and %.0f ms in the model.\n",
		largeBytes>>20, percentile(times, 50).Milliseconds(), 1000*modeled)
	return text.Bytes(), nil
}

// sortedTimes makes n requests, one at a time, and returns their durations in ascending order.
func sortedTimes(n int, request func(i int) error) ([]time.Duration, error) {
	times := make([]time.Duration, n)
	for i := range times {
		start := time.Now()
		if err := request(i); err != nil {
			return nil, err
		}
		times[i] = time.Since(start)
	}
	slices.Sort(times)
	return times, nil
}

func percentile(sorted []time.Duration, p int) time.Duration { return sorted[(len(sorted)-1)*p/100] }
