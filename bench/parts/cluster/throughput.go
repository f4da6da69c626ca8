package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

// unlimited effectively disables the generator's rate limit.
const unlimited = "--pace=1e9"

// throughput measures committed rows per second with different numbers of single-CPU workers, and
// reports the median of several runs.
func (b *Bench) throughput(ctx context.Context) error {
	rates := map[int][]float64{}
	counts := []int{1, 2, 4}
	for run := range pick(b, 1, 3) {
		for _, workers := range counts {
			b.logf("rows per second, %d workers, run %d", workers, run)
			c, err := b.cluster(fmt.Sprintf("throughput-%d-%d", workers, run), time.Second, unlimited, "--emit", "1000")
			if err != nil {
				return err
			}
			c.oneCPU = true
			rate, err := c.rate(ctx, workers, pick(b, time.Second, 5*time.Second), pick(b, 2*time.Second, 15*time.Second))
			if err != nil {
				return err
			}
			rates[workers] = append(rates[workers], rate)
		}
	}
	for _, workers := range counts {
		b.figure(fmt.Sprintf("throughput_%d_workers", workers), "rows/s", report.Median(rates[workers]))
	}
	return nil
}

// rate runs the cluster and closes it. It returns the rows per second between two commits that are
// about d apart.
func (c *cluster) rate(ctx context.Context, workers int, warmUp, d time.Duration) (float64, error) {
	defer c.close()
	w, err := c.up(ctx, 1, workers)
	if err != nil {
		return 0, err
	}
	defer w.close()
	if err := clock.Real().Sleep(ctx, warmUp); err != nil {
		return 0, err
	}
	first := w.last()
	if err := clock.Real().Sleep(ctx, d); err != nil {
		return 0, err
	}
	if _, err := w.until(ctx, "a checkpoint",
		func(manifest *pb.Manifest) bool {
			return checkpoint.RowsRead(manifest) > checkpoint.RowsRead(first)
		}); err != nil {
		return 0, err
	}
	last := w.last()
	took := time.Duration(last.CommittedUs-first.CommittedUs) * time.Microsecond
	return float64(checkpoint.RowsRead(last)-checkpoint.RowsRead(first)) / took.Seconds(), nil
}

// latency measures end-to-end latency, from a row's scheduled creation time to its arrival at a
// committed sink.
func (b *Bench) latency(ctx context.Context) error {
	for _, interval := range []time.Duration{200 * time.Millisecond, time.Second} {
		for _, workers := range []int{1, 2} {
			b.logf("latency with a checkpoint every %s, %d workers", interval, workers)
			c, err := b.cluster(fmt.Sprintf("latency-%dms-%d", interval.Milliseconds(), workers), interval,
				"--pace=1000")
			if err != nil {
				return err
			}
			all, err := c.latencies(ctx, workers, pick(b, 3*time.Second, 20*time.Second))
			if err != nil {
				return err
			}
			name := fmt.Sprintf("latency_%dms_%d_workers", interval.Milliseconds(), workers)
			b.seconds(name+"_p50", report.Quantile(all, 0.5))
			b.seconds(name+"_p99", report.Quantile(all, 0.99))
		}
	}
	return nil
}

// immediateLatency measures the time from the source through a shuffle to an at-least-once sink, at a low rate.
func (b *Bench) immediateLatency(ctx context.Context) error {
	b.logf("latency of an immediate sink")
	c, err := b.cluster("immediate-latency", time.Second, "--pace=200", "--immediate")
	if err != nil {
		return err
	}
	all, err := c.latencies(ctx, 2, pick(b, 3*time.Second, 20*time.Second))
	if err != nil {
		return err
	}
	b.seconds("immediate_latency_p50", report.Quantile(all, 0.5))
	b.seconds("immediate_latency_p99", report.Quantile(all, 0.99))
	return nil
}

// latencies runs the cluster and closes it. It returns the latencies of the rows that arrive within
// d.
func (c *cluster) latencies(ctx context.Context, workers int, d time.Duration) ([]time.Duration, error) {
	defer c.close()
	w, err := c.up(ctx, 1, workers)
	if err != nil {
		return nil, err
	}
	defer w.close()
	from := time.Now().UnixMicro()
	if err := clock.Real().Sleep(ctx, d); err != nil {
		return nil, err
	}
	var all []time.Duration
	err = samples(c.samples(), func(s sample) {
		if s.at >= from {
			all = append(all, time.Duration(s.at-s.row[1])*time.Microsecond)
		}
	})
	if err == nil && len(all) == 0 {
		err = fmt.Errorf("the sinks of %d workers received no rows in the measured time", workers)
	}
	return all, err
}
