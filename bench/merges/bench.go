package merges

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
)

// Options configures the simulation.
type Options struct {
	Snapshots  int   // number of snapshots, one a second
	Rows       int   // rows written in each second
	Keys       int64 // number of keys of workloads that update rows
	Partitions int
	Lanes      int
	Throughput int64 // bytes a second that a worker's compactions read and write
	Seed       uint64
	Only       []string // names of the workloads; none: all
	Figures    io.Writer
	JSON       bool
}

// Figure is one measurement.
type Figure struct {
	Name  string  `json:"name"`
	Unit  string  `json:"unit"`
	Value float64 `json:"value"`
}

// Result holds the figures of one workload. The first quarter of the simulation is a warm-up and
// not included, unless a field says otherwise.
type Result struct {
	// Space and SpaceMean are bytes in the bucket for each byte of live rows, encoded once:
	// maximum, and mean over time
	Space, SpaceMean float64
	FanIn            int     // highest number of references that cover one place of the hash space
	FanInMean        float64 // references that a lookup consults, mean over places and time
	Written          float64 // bytes written for each byte that snapshots wrote
	ExpiredRead      int64   // bytes read from segments of expired periods, including the warm-up
	Live             int64   // bytes of live rows, encoded once, at the end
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
		r, err := simulate(ctx, o, w.make(rand.New(rand.NewPCG(o.Seed, 2))))
		if err != nil {
			return fmt.Errorf("workload %s: %w", w.name, err)
		}
		o.print(w.name, r)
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
		errs = append(errs,
			fmt.Errorf("%d cuts, %d rows, %d keys, %d bytes a second: there must be at least 20 cuts, and all must "+
				"be positive", o.Snapshots,
				o.Rows, o.Keys, o.Throughput))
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
	t := j.tally
	return Result{
		Space:       t.space,
		SpaceMean:   t.spaceSum / float64(t.snapshots),
		FanIn:       t.fanIn,
		FanInMean:   t.fanInSum / float64(t.snapshots),
		Written:     float64(j.bucket.written-t.warmedAll) / float64(t.first-t.warmed),
		ExpiredRead: t.expiredRead,
		Live:        t.live,
		Snapshot:    (t.first - t.warmed) / int64(t.snapshots),
		Tasks:       t.tasks,
	}, nil
}

func (o Options) print(name string, r Result) {
	for _, f := range []Figure{
		{"space amplification, worst", "ratio", r.Space},
		{"space amplification, mean", "ratio", r.SpaceMean},
		{"read fan-in, most", "segments", float64(r.FanIn)},
		{"read fan-in, mean", "segments", r.FanInMean},
		{"write amplification", "ratio", r.Written},
		{"read of expired periods", "bytes", float64(r.ExpiredRead)},
		{"live state", "bytes", float64(r.Live)},
		{"written by a cut", "bytes", float64(r.Snapshot)},
		{"compactions", "tasks", float64(r.Tasks)},
	} {
		f.Name = name + ": " + f.Name
		if o.JSON {
			b, _ := json.Marshal(f) // a struct of strings and a number can always be encoded
			fmt.Fprintf(o.Figures, "%s\n", b)
			continue
		}
		fmt.Fprintf(o.Figures, "%-45s %14.6g %s\n", f.Name, f.Value, f.Unit)
	}
}
