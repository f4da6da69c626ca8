package merges

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/bench/harness/report"
)

// Options configures the simulation.
type Options struct {
	Snapshots  int   // one per simulated second
	Rows       int   // rows written per second
	Keys       int64 // key count of the update workloads
	Partitions int
	Lanes      int
	Throughput int64 // compaction I/O in bytes per second
	Seed       uint64
	Only       []string // names of the workloads; none: all
	Figures    io.Writer
	JSON       bool
}

// Result holds the figures of one workload. The first quarter of the simulation is a warm-up and
// not included, unless a field says otherwise.
type Result struct {
	// Space and SpaceMean are the maximum and mean space amplification: stored bytes per byte of
	// fully compacted live rows.
	Space, SpaceMean float64
	FanIn            int     // maximum read amplification, in segments per lookup
	FanInMean        float64 // mean read amplification over hashes and time
	Written          float64 // write amplification, relative to the bytes that snapshots wrote
	ExpiredRead      int64   // bytes read from segments of expired periods, including the warm-up
	Live             int64   // final size of the live rows if fully compacted
	Snapshot         int64   // mean size of a snapshot in bytes
	Tasks            int     // number of compactions, including the warm-up
}

// Bench simulates the selected workloads and prints their figures.
func Bench(ctx context.Context, o Options) error {
	if err := o.validate(); err != nil {
		return err
	}
	for _, w := range workloads(o) {
		if len(o.Only) > 0 && !slices.Contains(o.Only, w.name) {
			continue
		}
		r, err := Run(ctx, o, w.name)
		if err != nil {
			return fmt.Errorf("workload %s: %w", w.name, err)
		}
		if err := o.print(w.name, r); err != nil {
			return err
		}
	}
	return nil
}

// Run simulates the workload with the given name.
func Run(ctx context.Context, o Options, name string) (Result, error) {
	for _, w := range workloads(o) {
		if w.name == name {
			return simulate(ctx, o, w.make(rand.New(rand.NewPCG(o.Seed, 2))))
		}
	}
	return Result{}, fmt.Errorf("unknown workload %q", name)
}

func (o Options) validate() error {
	var errs []error
	if o.Snapshots < 20 || o.Rows < 1 || o.Keys < 1 || o.Throughput < 1 {
		errs = append(errs, fmt.Errorf("%d snapshots, %d rows, %d keys, %d bytes per second: all must be positive, "+
			"with at least 20 snapshots", o.Snapshots, o.Rows, o.Keys, o.Throughput))
	}
	if o.Lanes < 1 || o.Partitions < o.Lanes {
		errs = append(errs, fmt.Errorf("%d partitions in %d lanes: each lane needs at least one", o.Partitions,
			o.Lanes))
	}
	var names []string
	for _, w := range workloads(o) {
		names = append(names, w.name)
	}
	for _, n := range o.Only {
		if !slices.Contains(names, n) {
			errs = append(errs, fmt.Errorf("unknown workload %q; choose from %s", n, strings.Join(names, ", ")))
		}
	}
	return errors.Join(errs...)
}

func simulate(ctx context.Context, o Options, w workload) (Result, error) {
	j, err := newJob(o, w)
	if err != nil {
		return Result{}, err
	}
	if err := j.run(ctx); err != nil {
		return Result{}, err
	}
	if err := j.check(); err != nil {
		return Result{}, fmt.Errorf("stored rows differ from live rows: %w", err)
	}
	t := j.stats
	return Result{
		Space:       t.space,
		SpaceMean:   t.spaceSum / float64(t.snapshots),
		FanIn:       t.fanIn,
		FanInMean:   t.fanInSum / float64(t.snapshots),
		Written:     float64(j.bucket.written-t.warmedAll) / float64(t.snapshotBytes-t.warmed),
		ExpiredRead: t.expiredRead,
		Live:        t.live,
		Snapshot:    (t.snapshotBytes - t.warmed) / int64(t.snapshots),
		Tasks:       t.tasks,
	}, nil
}

func (o Options) print(workload string, r Result) (err error) {
	figure := func(name, unit string, value float64) {
		err = errors.Join(err, report.Print(o.Figures, o.JSON, workload+": "+name, unit, value))
	}
	figure("space amplification, worst", "ratio", r.Space)
	figure("space amplification, mean", "ratio", r.SpaceMean)
	figure("read fan-in, worst", "segments", float64(r.FanIn))
	figure("read fan-in, mean", "segments", r.FanInMean)
	figure("write amplification", "ratio", r.Written)
	figure("read of expired periods", "bytes", float64(r.ExpiredRead))
	figure("live state", "bytes", float64(r.Live))
	figure("snapshot size", "bytes", float64(r.Snapshot))
	figure("compactions", "tasks", float64(r.Tasks))
	return err
}
