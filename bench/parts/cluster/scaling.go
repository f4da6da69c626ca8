package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/cli/cost"
	"github.com/sabot-stream/sabot/internal/coord"
	"github.com/sabot-stream/sabot/view"
)

// sqlRun is one run of a job in sqljobs.go. Each process has one thread, so its CPU time shows how
// long it would take on a machine of its own.
type sqlRun struct {
	query          string
	workers, lanes int
	idleViews      int
	rows           int
	rate           int // rows per second; 0: all rows are a backlog
}

// sqlUsage is what a run has used, apart from its start.
type sqlUsage struct {
	cpu, busiest float64 // seconds, of all workers and of one
	coordinator  float64 // seconds
	requests     cost.Requests
	manifest     *pb.Manifest
}

// scaledRows returns enough sales to keep each of 16 workers busy with a join for seconds.
func (b *Bench) scaledRows(query string) int {
	if query == "star" {
		return pick(b, 400_000, 6_400_000)
	}
	return pick(b, 400_000, 16_000_000)
}

// lanes measures the CPU time per row of one worker with more and more lanes.
func (b *Bench) lanes(ctx context.Context) error {
	for _, query := range []string{"sum", "distinct", "join", "star"} {
		for _, lanes := range []int{1, 8, 32} {
			run := sqlRun{query: query, workers: 1, lanes: lanes, rows: b.scaledRows(query) / 4}
			used, err := b.runSQL(ctx, run)
			if err != nil {
				return err
			}
			b.figure(fmt.Sprintf("%s_%d_lanes_cpu", query, lanes), "ns/row", 1e9*used.cpu/float64(run.rows))
		}
	}
	return nil
}

// speedup measures the CPU time of one worker over that of the busiest of several, and their requests.
func (b *Bench) speedup(ctx context.Context) error {
	for _, query := range []string{"join", "star"} {
		var alone float64
		for _, workers := range []int{1, 4, 16} {
			used, err := b.runSQL(ctx, sqlRun{query: query, workers: workers, lanes: 1, rows: b.scaledRows(query)})
			if err != nil {
				return err
			}
			if workers == 1 {
				alone = used.cpu
			}
			name, millions := fmt.Sprintf("%s_%d_workers_", query, workers), float64(b.scaledRows(query))/1e6
			b.figure(name+"cpu", "ns/row", 1e3*used.cpu/millions)
			b.figure(name+"coordinator", "ns/row", 1e3*used.coordinator/millions)
			b.figure(name+"busiest", "%", 100*used.busiest/used.cpu)
			b.figure(name+"speedup", "x", alone/used.busiest)
			b.figure(name+"reads", "per million rows", used.requests.Reads/millions)
			b.figure(name+"writes", "per million rows", used.requests.Writes/millions)
		}
	}
	return nil
}

// bill compares the price of four workers' requests at a steady rate with the estimate of sabot cost,
// and with the price beside idle views.
func (b *Bench) bill(ctx context.Context) error {
	const workers, rate = 4, 50_000
	seconds := pick(b, 1, 24)
	for _, run := range []sqlRun{{query: "join"}, {query: "star"}, {query: "join", idleViews: 50}} {
		run.workers, run.lanes, run.rows, run.rate = workers, 1, rate*seconds, rate
		used, err := b.runSQL(ctx, run)
		if err != nil {
			return err
		}
		job := cost.Default()
		job.Rate, job.Files, job.State = rate, 0, cost.StateOf(used.manifest)
		if job.Shuffles, err = cost.ShufflesOf(used.manifest); err != nil {
			return err
		}
		name := fmt.Sprintf("%s_%d_idle_views_", run.query, run.idleViews)
		b.figure(name+"measured", "$/month", used.requests.Dollars()/float64(seconds))
		b.figure(name+"estimated", "$/month", cost.Total(job.ClusterRequests(workers)))
	}
	return nil
}

// runSQL starts a cluster, waits until it has read the dimensions, and then lets the sales arrive.
func (b *Bench) runSQL(ctx context.Context, run sqlRun) (used sqlUsage, err error) {
	b.logf("%+v", run)
	// The first files are not measured, because each worker then opens connections and grows its heap.
	warmUp := run.rows / rowsPerFile / 4
	sales := warmUp*rowsPerFile + run.rows
	files, err := b.salesFiles(sales)
	if err != nil {
		return used, err
	}
	name := fmt.Sprintf("%s-%d-%d-%d-%d", run.query, run.workers, run.lanes, run.idleViews, run.rows)
	input := filepath.Join(b.dir, name, "input")
	c, err := b.cluster(name, coord.DefaultInterval(run.workers), "--kind=sql", "--query="+run.query,
		"--files="+input, fmt.Sprint("--idle-views=", run.idleViews))
	if err != nil {
		return used, err
	}
	defer c.close()
	c.oneCPU = true
	c.env = []string{fmt.Sprint("SABOT_LANES=", run.lanes), "SABOT_MEMORY=1365MiB"} // as in Terraform and Helm
	if err := writeDimensions(input); err != nil {
		return used, err
	}
	w, err := c.launch(ctx, 1, run.workers)
	if err != nil {
		return used, err
	}
	defer w.close()
	loaded := int64(dimensionRows * strings.Count(scaledQueries[run.query], "join "))
	isReady := func(m *pb.Manifest) bool { return len(m.Groups) == run.workers && checkpoint.RowsRead(m) == loaded }
	if _, err := w.until(ctx, "the dimensions", isReady); err != nil {
		return used, err
	}
	process := func(files []string) error {
		if err := deliver(ctx, files, filepath.Join(input, "sales"), run.rate); err != nil {
			return err
		}
		loaded += int64(len(files) * rowsPerFile)
		return w.rows(ctx, loaded)
	}
	if err := process(files[:warmUp]); err != nil {
		return used, err
	}
	used, err = c.usageDuring(ctx, func() error { return process(files[warmUp:]) })
	if err != nil {
		return used, err
	}
	used.manifest = w.last()
	return used, w.checkSales(ctx, int64(sales))
}

// deliver links files into a folder, at the given rows per second unless that is 0.
func deliver(ctx context.Context, files []string, dir string, rate int) error {
	for _, path := range files {
		if err := os.Link(path, filepath.Join(dir, filepath.Base(path))); err != nil {
			return err
		}
		if rate == 0 {
			continue
		}
		if err := clock.Real().Sleep(ctx, rowsPerFile*time.Second/time.Duration(rate)); err != nil {
			return err
		}
	}
	return nil
}

// usageDuring returns the CPU time and the requests of all processes while work runs.
func (c *cluster) usageDuring(ctx context.Context, work func() error) (used sqlUsage, err error) {
	before := map[string]process.Metrics{}
	for name := range c.procs {
		if before[name], err = c.scrape(ctx, name); err != nil {
			return used, err
		}
	}
	if err := work(); err != nil {
		return used, err
	}
	for name := range c.procs {
		during, err := c.scrape(ctx, name)
		if err != nil {
			return used, err
		}
		for series := range during {
			during[series] -= before[name][series]
		}
		requests := cost.RequestsOf(callsIn(during))
		used.requests.Reads += requests.Reads
		used.requests.Writes += requests.Writes
		cpu := during["process_cpu_seconds_total"]
		if strings.HasPrefix(name, "worker") {
			used.cpu += cpu
			used.busiest = max(used.busiest, cpu)
		} else {
			used.coordinator += cpu
		}
	}
	return used, nil
}

// checkSales returns an error unless the view has counted each sale once.
func (w *watch) checkSales(ctx context.Context, want int64) error {
	commit, err := view.Open(ctx, w.bucket, "bench")
	if err != nil {
		return err
	}
	result, err := commit.Find("result")
	if err != nil {
		return err
	}
	var got int64
	for rows, err := range result.Scan(ctx, "n") {
		if err != nil {
			return err
		}
		for _, n := range batch.Int64s(rows.Column(0)) {
			got += n
		}
	}
	if got != want {
		return fmt.Errorf("the view has counted %d of %d sales", got, want)
	}
	return nil
}
