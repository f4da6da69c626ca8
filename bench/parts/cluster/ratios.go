package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
)

// cpu measures the CPU time of four workers and their coordinator relative to one worker, for
// sessions over the same Parquet files.
func (b *Bench) cpu(ctx context.Context) error {
	rows, files := pick[int64](b, 2_000_000, 32_000_000), "--files="+filepath.Join(b.dir, "files")
	b.logf("writing %d rows", rows)
	if _, _, err := b.cpuOf(ctx, "cpu-input", 1, "--kind=input", files, fmt.Sprint("--rows=", rows)); err != nil {
		return err
	}
	var one, four []float64
	for run := range pick(b, 1, 3) {
		b.logf("CPU time, run %d", run)
		alone, _, err := b.cpuOf(ctx, fmt.Sprint("cpu-1-", run), 1, "--kind=sessions", files)
		if err != nil {
			return err
		}
		workers, coordinator, err := b.cpuOf(ctx, fmt.Sprint("cpu-4-", run), 4, "--kind=sessions", files)
		if err != nil {
			return err
		}
		one, four = append(one, float64(alone)/float64(rows)), append(four, float64(workers+coordinator)/float64(rows))
	}
	b.figure("cpu_1_worker", "ns/row", report.Median(one))
	b.figure("cpu_4_workers_and_coordinator", "ns/row", report.Median(four))
	b.figure("cpu_4_workers_over_1", "x", report.Median(four)/report.Median(one))
	return nil
}

// cpuOf runs a bounded job to its end, and returns the CPU time of its processes.
func (b *Bench) cpuOf(
	ctx context.Context, name string, n int, params ...string,
) (workers, coordinator time.Duration, err error) {
	c, err := b.cluster(name, time.Second, params...)
	if err != nil {
		return 0, 0, err
	}
	defer c.close()
	c.oneCPU = true
	w, err := c.launch(ctx, 1, n)
	if err != nil {
		return 0, 0, err
	}
	defer w.close()
	started := func(manifest *pb.Manifest) bool { return checkpoint.RowsRead(manifest) > 0 }
	if _, err := w.until(ctx, "rows", started); err != nil {
		return 0, 0, err
	}
	if len(w.last().Groups) != n && !b.opt.Quick {
		return 0, 0, errors.New("the job started before all workers had joined: the machine is too busy")
	}
	if _, err := w.until(ctx, "the end",
		func(manifest *pb.Manifest) bool { return manifest.FinishedUs != 0 }); err != nil {
		return 0, 0, err
	}
	procs, names := maps.Clone(c.procs), c.names("worker")
	c.down(false)
	for _, name := range names {
		workers += procs[name].TotalCPUTime()
	}
	return workers, procs["coordinator-0"].TotalCPUTime(), nil
}

// shuffleLatency measures the median latency of eight workers relative to one, at a low rate.
func (b *Bench) shuffleLatency(ctx context.Context) error {
	var medians []time.Duration
	for _, workers := range []int{1, 8} {
		b.logf("latency with a shuffle, %d workers", workers)
		c, err := b.cluster(fmt.Sprint("shuffle-latency-", workers), time.Second, "--pace=400")
		if err != nil {
			return err
		}
		c.oneCPU = true
		all, err := c.latencies(ctx, workers, pick(b, 3*time.Second, 12*time.Second))
		if err != nil {
			return err
		}
		medians = append(medians, report.Median(all))
		b.seconds(fmt.Sprintf("shuffle_latency_%d_workers_p50", workers), report.Median(all))
	}
	b.figure("shuffle_latency_8_workers_over_1", "x", float64(medians[1])/float64(medians[0]))
	return nil
}

// manifest measures the manifest size with 64 workers relative to four.
func (b *Bench) manifest(ctx context.Context) error {
	var sizes []float64
	counts := []int{4, pick(b, 8, 64)}
	for _, workers := range counts {
		b.logf("manifest size, %d workers", workers)
		size, err := b.manifestSize(ctx, workers)
		if err != nil {
			return err
		}
		sizes = append(sizes, size)
		b.figure(fmt.Sprintf("manifest_%d_workers", workers), "KB", size/1e3)
	}
	b.figure(fmt.Sprintf("manifest_%d_workers_over_4", counts[1]), "x", sizes[1]/sizes[0])
	return nil
}

// manifestSize returns the size of the largest manifest, over enough checkpoints for a few
// compactions.
func (b *Bench) manifestSize(ctx context.Context, workers int) (float64, error) {
	c, err := b.cluster(fmt.Sprint("manifest-", workers), time.Second, "--kind=visits", "--pace=4000")
	if err != nil {
		return 0, err
	}
	defer c.close()
	c.oneCPU = true
	w, err := c.up(ctx, 1, workers)
	if err != nil {
		return 0, err
	}
	defer w.close()
	largest := 0
	for range pick(b, 2, 20) {
		body, err := checkpoint.EncodeManifest(checkpoint.Bare(w.last()))
		if err != nil {
			return 0, err
		}
		largest = max(largest, len(body))
		if _, err := w.beyond(ctx, w.last()); err != nil {
			return 0, err
		}
	}
	return float64(largest), nil
}

// recovery measures how many checkpoint intervals four workers with 1 GB of state need to commit
// again after one is killed. The coordinator notices a kill at once, because the connection ends.
func (b *Bench) recovery(ctx context.Context) error {
	const workers, interval = 4, time.Second
	keys := pick[int64](b, 10_000, 1_000_000)
	b.logf("recovery: filling %d keys", keys)
	c, err := b.cluster("recovery", interval, fmt.Sprint("--keys=", keys), fmt.Sprint("--value=", valueBytes),
		"--emit=20")
	if err != nil {
		return err
	}
	c.env = []string{"SABOT_RETAIN=0"}
	defer c.close()
	c.oneCPU = true
	if err := c.prepare(ctx, fmt.Sprint("--pace=", min(40_000, keys/4)), 1, workers, keys); err != nil {
		return err
	}
	c.params = append(c.params, "--pace=1000")
	w, err := c.up(ctx, 1, workers)
	if err != nil {
		return err
	}
	defer w.close()
	b.figure("recovery_state", "MB", float64(checkpoint.Summarize(w.last()).Bytes)/1e6)
	var intervals []float64
	for range pick(b, 1, 3) {
		took, err := w.replaceWorker(ctx)
		if err != nil {
			return err
		}
		intervals = append(intervals, float64(took)/float64(interval))
	}
	b.figure("recovery_median", "intervals", report.Median(intervals))
	b.figure("recovery_longest", "intervals", slices.Max(intervals))
	return nil
}
