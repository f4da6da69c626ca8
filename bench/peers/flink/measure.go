package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/sabot-stream/sabot/bench/harness/buckets"
	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/internal/testutil/oracle"
	"github.com/sabot-stream/sabot/internal/testutil/oracle/nexmark"
)

// result holds CPU times in seconds.
type result struct {
	sabot float64 // from process start to exit
	flink float64 // a warm run, excluding JIT compilation and start
	start float64 // Flink's fixed cost per job
	jit   float64 // JIT compilation during the warm-up run
	rows  int     // size of the results, which are equal; 0: not compared
}

func (r result) print(name string, asJSON bool) error {
	return errors.Join(
		report.Compare(os.Stdout, asJSON, name, r.sabot, r.flink),
		report.Print(os.Stdout, asJSON, name+": Flink's start of a job", "s", r.start),
		report.Print(os.Stdout, asJSON, name+": Flink's JIT compiler", "s", r.jit),
		report.Print(os.Stdout, asJSON, name+": results compared", "rows", float64(r.rows)))
}

// measure alternates between the systems, so that background load affects both equally.
func (o options) measure(ctx context.Context, flink *jvm, j job, work string) (r result, err error) {
	defer os.RemoveAll(work)
	at := func(system string, run int) string {
		return filepath.Join(work, fmt.Sprintf("%s-%s-%d", j.name, system, run))
	}
	first, err := flink.run(j.name, j.warm.path, at("flink", 0))
	if err != nil {
		return r, err
	}
	r.jit = first.JIT
	if _, err := o.sabot(ctx, j.name, j.warm.path, at("sabot", 0)); err != nil {
		return r, err
	}
	if r.rows, err = compare(j, filepath.Join(at("sabot", 0), "out"), filepath.Join(at("flink", 0), "out")); err != nil {
		return r, err
	}
	var ours, theirs, starts []float64
	for i := 1; i <= o.runs; i++ {
		cpu, err := o.sabot(ctx, j.name, j.input.path, at("sabot", i))
		if err != nil {
			return r, err
		}
		ours = append(ours, cpu)
		f, err := flink.run(j.name, j.input.path, at("flink", i))
		if err != nil {
			return r, err
		}
		theirs = append(theirs, f.CPU-f.JIT)
		if f, err = flink.run(j.name, j.few.path, at("few", i)); err != nil {
			return r, err
		}
		starts = append(starts, f.CPU-f.JIT)
		if err := os.RemoveAll(work); err != nil {
			return r, err
		}
	}
	r.sabot = report.Median(ours)
	// Fit a line through the two input sizes to separate the per-row cost from the fixed cost.
	whole, few := report.Median(theirs), report.Median(starts)
	r.flink = (whole - few) / float64(j.input.rows-j.few.rows) * float64(j.input.rows)
	r.start = whole - r.flink
	return r, nil
}

// maxCompared is the largest result to compare, in bytes of Parquet. Comparing more would take
// gigabytes of memory.
const maxCompared = 100 << 20

// compare returns the number of rows that both systems have published, or an error if the rows
// differ. It returns 0 for results that cannot be compared.
func compare(j job, ours, theirs string) (int, error) {
	size, err := buckets.SizeOf(ours)
	switch {
	case err != nil:
		return 0, err
	case size > maxCompared,
		j.name == "q10", // the names of Flink's files do not end in .parquet
		j.name == "q12": // the windows follow the clock
		return 0, nil
	}
	if isPattern(j.name) {
		return compareLines(ours, theirs)
	}
	a, err := nexmark.Published(j.name, ours)
	if err != nil {
		return 0, fmt.Errorf("read Sabot's result: %w", err)
	}
	b, err := nexmark.PublishedByFlink(j.name, theirs)
	if err != nil {
		return 0, fmt.Errorf("read Flink's result: %w", err)
	}
	return verdict(len(a), nexmark.Difference(j.name, a, b))
}

func compareLines(ours, theirs string) (int, error) {
	a, err := oracle.Published(ours)
	if err != nil {
		return 0, fmt.Errorf("read Sabot's result: %w", err)
	}
	b, err := oracle.Published(theirs)
	if err != nil {
		return 0, fmt.Errorf("read Flink's result: %w", err)
	}
	for i := range b {
		b[i] = strings.TrimSuffix(b[i], " insert") // strip the op column
	}
	return verdict(len(a), oracle.Diff(a, b))
}

func verdict(rows int, difference string) (int, error) {
	if difference != "" {
		return 0, fmt.Errorf("the results differ; \"missing\" rows are only in Sabot's output:\n%s", difference)
	}
	return rows, nil
}
