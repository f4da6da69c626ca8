// Package state measures jobs with large keyed state. [Bench] covers state that exceeds memory,
// [BenchSettings] the effect of tuning, and [BenchLarge] recovery and checkpoint times by state
// size.
//
// Each job runs in a child process. It first loads every key once, and then reads random keys.
package state

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/internal/storage/metered"
	"github.com/sabot-stream/sabot/objstore/bucketurl"
	"github.com/sabot-stream/sabot/run"
)

// Case describes one run of the job.
type Case struct {
	Bucket     string
	Keys       int64 // number of keys, each with about 100 bytes of state
	Rows       int64 // rows to read after the load phase
	Dist       Distribution
	Memory     int64 // memory limit of the process in bytes; 0: none
	Checkpoint time.Duration
	Partitions int           // number of partitions; 0: the default
	TTL        time.Duration // TTL of a key's state, by processing time; 0: none
	Profile    string        // file for a CPU profile; empty: none
}

// Result holds the measurements of a run.
type Result struct {
	Seconds float64 // from the end of the load phase to the last commit
	Rows    int64   // rows committed in that time
	First   float64 // seconds from the start of the process to its first output; 0: no output
	RSS     int64   // peak memory use of the process in bytes
	Written Sum     // objects written since the start of the process
	CPU     float64 // CPU seconds; set only for a child process
}

type event struct{ Key, Value int64 }

type tally struct {
	Key   int64
	Count int64
}

// job returns a job that counts the rows of each key, and keeps the last row with padding, so that
// a key has about 100 bytes of state.
func (c Case) job(mark *progress, first func()) *sabot.Job {
	job := sabot.NewJob("state")
	filler := strings.Repeat("x", 64)
	var opts []sabot.StateOption
	if c.TTL > 0 {
		opts = append(opts, sabot.TTL(c.TTL), sabot.TTLClock(sabot.ByProcessingTime))
	}
	events := job.Source("events", generator{keys: c.Keys, rows: c.Rows, dist: c.Dist, mark: mark})
	sabot.Process(events.KeyBy("key"), "tally", func(p *sabot.Proc[int64, event, tally]) {
		count := sabot.NewValue[int64](p, "count", opts...)
		last := sabot.NewValue[string](p, "last", opts...)
		p.OnRow(func(e event) error {
			n, _ := count.Get()
			count.Put(n + 1)
			last.Put(filler)
			if e.Value&1023 == 0 {
				p.Emit(tally{e.Key, n + 1})
			}
			return nil
		})
	}).Immediate("out", callback.Immediate(func(context.Context, []tally) error {
		first()
		return nil
	}))
	return job
}

// Run runs a case in this process until all its rows are committed.
func Run(ctx context.Context, c Case) (r Result, err error) {
	began := time.Now()
	var mark progress
	var first atomic.Int64
	var log requests
	bucket, err := bucketurl.Open(ctx, c.Bucket)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, bucket.Close()) }()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	// The source is unbounded, so cancel the job after the last commit.
	watched := make(chan int64, 1)
	go func() { watched <- await(ctx, mark.done, c.Keys+c.Rows, stop) }()
	_, err = run.Run(ctx, c.job(&mark, func() { first.CompareAndSwap(0, int64(time.Since(began))) }),
		run.Options{
			Store:      log.watch(bucket, false),
			Bucket:     c.Bucket,
			Memory:     c.Memory,
			Checkpoint: c.Checkpoint,
			Partitions: c.Partitions,
			Retain:     -1,
		})
	stop()
	end := <-watched
	if err != nil && !errors.Is(err, context.Canceled) {
		return Result{}, fmt.Errorf("run the job with %d keys: %w", c.Keys, err)
	}
	r = Result{Rows: min(c.Rows, mark.delivered.Load()), First: time.Duration(first.Load()).Seconds(),
		RSS: process.PeakRSS()}
	if b := mark.filled.Load(); b != 0 && end != 0 {
		r.Seconds = float64(end-b) / 1e9
	}
	for _, q := range log.until(time.Now()) {
		if q.op == metered.Put {
			r.Written = Sum{r.Written.N + 1, r.Written.Bytes + q.bytes}
		}
	}
	return r, nil
}
