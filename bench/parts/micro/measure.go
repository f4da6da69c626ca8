package micro

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/objstate"
)

// Options selects the benchmarks and the output format.
type Options struct {
	JSON  bool     `help:"Print one JSON object per result."`
	Quick bool     `help:"Use fewer rounds, less state and short jobs, as a smoke test."`
	Only  []string `help:"Run only measurements whose names start with one of these prefixes (default: all)." placeholder:"PREFIX"`

	Figures io.Writer `kong:"-"` // receives the results
}

// Benchmark is a task that both Sabot and a baseline perform. Each round yields one value per unit.
type Benchmark struct {
	Name  string
	Units []Unit
	Large bool                                      // skipped in a --quick run
	Open  func(quick bool) (r *Comparison, e error) // called just before the first round
}

// Unit describes one figure of a Benchmark. The figure's name is the benchmark's name plus Suffix.
type Unit struct {
	Suffix         string
	Name           string
	HigherIsBetter bool // higher values are better
}

// Comparison is a Benchmark that has been set up. Close releases its resources and may be nil.
type Comparison struct {
	Sabot, Baseline Side
	Close           func() error
}

// Side runs one round and returns its measurements in the order of Benchmark.Units.
type Side func(context.Context) ([]float64, error)

// After minRounds, a benchmark continues until it reaches maxRounds or timeBudget. Many short
// rounds make the median robust against background load.
const (
	minRounds   = 7
	quickRounds = 3
	maxRounds   = 41
	timeBudget  = 2 * time.Second
)

// Run runs this package's benchmarks that opt selects.
func Run(ctx context.Context, opt Options) error { return Measure(ctx, Benchmarks(), opt) }

// Measure runs the benchmarks that opt selects and prints their figures.
func Measure(ctx context.Context, benchmarks []Benchmark, opt Options) error {
	if err := opt.check(benchmarks); err != nil {
		return err
	}
	out := &printer{w: opt.Figures, asJSON: opt.JSON}
	for _, w := range benchmarks {
		if (w.Large && opt.Quick) || !slices.ContainsFunc(w.names(), opt.wants) {
			continue
		}
		figures, err := w.measure(ctx, opt.Quick)
		if err != nil {
			return fmt.Errorf("measure %s: %w", w.Name, err)
		}
		for _, f := range figures {
			if !opt.wants(f.Name) {
				continue
			}
			if err := out.print(f); err != nil {
				return err
			}
		}
	}
	return nil
}

// check rejects prefixes that match no figure.
func (o Options) check(benchmarks []Benchmark) error {
	var names []string
	for _, w := range benchmarks {
		names = append(names, w.names()...)
	}
	for _, only := range o.Only {
		if !slices.ContainsFunc(names, func(n string) bool { return strings.HasPrefix(n, only) }) {
			return sabot.WithKind(sabot.Invalid, fmt.Errorf("no figure's name starts with %q; choose from %s", only,
				strings.Join(names, ", ")))
		}
	}
	return nil
}

func (o Options) wants(name string) bool {
	return len(o.Only) == 0 || slices.ContainsFunc(o.Only,
		func(only string) bool { return strings.HasPrefix(name, only) })
}

func (w Benchmark) names() (names []string) {
	for _, u := range w.Units {
		names = append(names, w.Name+u.Suffix)
	}
	return names
}

// measure alternates between the two sides. The first round is a warm-up.
func (w Benchmark) measure(ctx context.Context, quick bool) (figures []Figure, err error) {
	r, err := w.Open(quick)
	if err != nil {
		return nil, err
	}
	if r.Close != nil {
		defer func() { err = errors.Join(err, r.Close()) }()
	}
	begun := time.Now()
	more := func(i int) bool {
		if quick {
			return i <= quickRounds
		}
		return i <= minRounds || (i <= maxRounds && time.Since(begun) < timeBudget)
	}
	ours, theirs := make([][]float64, len(w.Units)), make([][]float64, len(w.Units))
	for i := 0; more(i); i++ {
		for _, s := range []struct {
			side Side
			to   [][]float64
		}{{r.Sabot, ours}, {r.Baseline, theirs}} {
			values, err := s.side.round(ctx)
			if err != nil {
				return nil, err
			}
			for u, v := range values {
				if i > 0 {
					s.to[u] = append(s.to[u], v)
				}
			}
		}
	}
	for u, name := range w.names() {
		f := Figure{Name: name, Unit: w.Units[u].Name, Value: report.Median(ours[u]), Baseline: report.Median(theirs[u])}
		f.Ratio = f.Baseline / f.Value
		if w.Units[u].HigherIsBetter {
			f.Ratio = f.Value / f.Baseline
		}
		figures = append(figures, f)
	}
	return figures, nil
}

// round runs one round. It collects garbage first, so that earlier rounds do not add to its cost.
// Like a lane, it recovers storage panics as errors.
func (s Side) round(ctx context.Context) (values []float64, err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	defer func() {
		if r := recover(); r != nil {
			failed, ok := r.(*objstate.StorageError)
			if !ok {
				panic(r)
			}
			err = failed
		}
	}()
	runtime.GC()
	return s(ctx)
}

// wallTime returns the elapsed time of f.
func wallTime(f func() error) (time.Duration, error) {
	begun := time.Now()
	err := f()
	return time.Since(begun), err
}

// threadCPU returns the CPU time of f, which must do all its work on the calling goroutine.
func threadCPU(f func() error) (time.Duration, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	return between(threadTime, f)
}

// processCPU returns the CPU time of the whole process while f runs.
func processCPU(f func() error) (time.Duration, error) { return between(processTime, f) }

func between(now func() (time.Duration, error), f func() error) (time.Duration, error) {
	begun, err := now()
	if err == nil {
		err = f()
	}
	ended, err2 := now()
	return ended - begun, errors.Join(err, err2)
}

// ThreadTime measures f, which handles n items on the calling goroutine, in CPU nanoseconds per
// item.
func ThreadTime(n int, f func() error) Side { return perItem(threadCPU, n, f) }

// ProcessTime is like ThreadTime, but includes the CPU time of all goroutines.
func ProcessTime(n int, f func() error) Side { return perItem(processCPU, n, f) }

// WallTime is like ThreadTime, but measures elapsed time.
func WallTime(n int, f func() error) Side { return perItem(wallTime, n, f) }

func perItem(measure func(func() error) (time.Duration, error), n int, f func() error) Side {
	return func(context.Context) ([]float64, error) {
		d, err := measure(f)
		return []float64{float64(d.Nanoseconds()) / float64(n)}, err
	}
}

// Milliseconds returns a side that measures the elapsed time of f.
func Milliseconds(f func() error) Side {
	return func(context.Context) ([]float64, error) {
		d, err := wallTime(f)
		return []float64{d.Seconds() * 1e3}, err
	}
}

// nsPer returns a Benchmark with a single figure in nanoseconds per item.
func nsPer(name, item string, open func(quick bool) (*Comparison, error)) Benchmark {
	return Benchmark{Name: name, Units: []Unit{{Name: "ns/" + item}}, Open: open}
}
