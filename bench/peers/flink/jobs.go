package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	benchnexmark "github.com/sabot-stream/sabot/bench/workloads/nexmark"
	"github.com/sabot-stream/sabot/examples/nexmark/queries"
	"github.com/sabot-stream/sabot/internal/cli/amount"
)

// job is a job that both systems run.
type job struct {
	name    string
	program string   // Sabot's binary
	flags   []string // select the input
	input   input
	warm    input // for Flink's JIT warm-up run
	few     input // a tiny input, to measure Flink's fixed cost per job
}

// input is a file of flights or a folder of events.
type input struct {
	path string
	rows int64 // flights, or events of all kinds
}

const (
	fewEvents = 5000
	// Row counts of the full flights file and of the sample in testdata.
	allFlights, fewFlights = 3_000_000, 150_000
)

// names lists the jobs that both systems implement, in output order.
var names = strings.Fields("flights routes q0 q1 q2 q3 q4 q5 q7 q8 q9 q10 q11 q12 q13 q14 q15 q16 q17 q18 " +
	"q19 q20 q21 q22 q23 pattern pattern_relative")

// jobs builds the programs and generates the input of the chosen jobs.
func (o options) jobs(ctx context.Context) (jobs []job, err error) {
	chosen := names
	if o.queries != "" {
		chosen = strings.Split(o.queries, ",")
	}
	var all, warm, few input // generated on first use
	for _, name := range chosen {
		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("there is no job %q; the jobs are %s", name, strings.Join(names, ", "))
		}
		if name == "flights" || name == "routes" {
			j, err := o.flightsJob(ctx, name)
			if err != nil {
				return nil, err
			}
			jobs = append(jobs, j)
			continue
		}
		if !isPattern(name) && !slices.Contains(queries.Names(), name) {
			fmt.Fprintf(os.Stderr, "skipping %s: examples/nexmark does not implement it\n", name)
			continue
		}
		if all.path == "" {
			if all, err = o.generate(ctx, o.events); err != nil {
				return nil, err
			}
			if warm, err = o.generate(ctx, max(fewEvents, o.events/4)); err != nil {
				return nil, err
			}
			if few, err = o.generate(ctx, fewEvents); err != nil {
				return nil, err
			}
		}
		folder, flags := "examples/nexmark", []string{"--query", name, "--events-dir", all.path}
		if isPattern(name) {
			folder, flags = "cmd/sabot", nil
		}
		program, err := build(ctx, folder)
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, job{name, program, flags, all, warm, few})
	}
	return jobs, nil
}

// flightsJob returns an example that reads flights.
func (o options) flightsJob(ctx context.Context, name string) (job, error) {
	program, err := build(ctx, "examples/"+name)
	if err != nil {
		return job{}, err
	}
	few, err := filepath.Abs("testdata/flights.parquet")
	if err != nil {
		return job{}, err
	}
	all := input{o.flights, allFlights}
	if o.flights == "" {
		return job{}, fmt.Errorf("%s needs the full flights file: set --flights (see testdata/README.md)",
			name)
	}
	return job{name, program, []string{"--input", all.path}, all, all, input{few, fewFlights}}, nil
}

// build compiles the program in a folder of the repository.
func build(ctx context.Context, folder string) (program string, err error) {
	name := filepath.Base(folder)
	program = filepath.Join("bin", name)
	cmd := exec.CommandContext(ctx, "go", "build", "-o", program, "./"+folder)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", name, err, out)
	}
	return program, nil
}

// generate returns a folder of events.
func (o options) generate(ctx context.Context, n amount.Count) (input, error) {
	dir, err := benchnexmark.Input(ctx, o.dir, n)
	return input{dir, int64(n)}, err
}
