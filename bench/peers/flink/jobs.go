package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	benchnexmark "github.com/sabot-stream/sabot/bench/workloads/nexmark"
	"github.com/sabot-stream/sabot/internal/cli/amount"
)

// job is a job that both systems run.
type job struct {
	name  string
	input input
	warm  input // for Flink's JIT warm-up run, whose result is small enough to be compared
	few   input // a tiny input, to measure Flink's fixed cost per job
}

// input is a folder of events.
type input struct {
	path string
	rows int64 // events of all kinds
}

const fewEvents, warmEvents = 5000, 500_000

// names lists the jobs that both systems implement, in output order.
var names = strings.Fields("q0 q1 q2 q3 q4 q5 q7 q8 q9 q10 q11 q12 q13 q14 q15 q16 q17 q18 q19 q20 q21 q22 q23 " +
	"pattern pattern_relative")

// jobs generates the input of the chosen jobs.
func (o options) jobs(ctx context.Context) (jobs []job, err error) {
	chosen := names
	if o.queries != "" {
		chosen = strings.Split(o.queries, ",")
	}
	for _, name := range chosen {
		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("there is no job %q; the jobs are %s", name, strings.Join(names, ", "))
		}
	}
	all, errAll := o.generate(ctx, o.events)
	warm, errWarm := o.generate(ctx, min(max(fewEvents, o.events/4), warmEvents))
	few, errFew := o.generate(ctx, fewEvents)
	for _, name := range chosen {
		jobs = append(jobs, job{name, all, warm, few})
	}
	return jobs, errors.Join(errAll, errWarm, errFew)
}

// generate returns a folder of events.
func (o options) generate(ctx context.Context, n amount.Count) (input, error) {
	dir, err := benchnexmark.Input(ctx, o.dir, n)
	return input{dir, int64(n)}, err
}

// isPattern reports whether a job uses MATCH_RECOGNIZE. Both systems then run the text in queries.sql.
func isPattern(name string) bool { return strings.HasPrefix(name, "pattern") }

// script returns Sabot's SQL for a job, with the parameters events and output.
func script(name string) (string, error) {
	tables, errTables := os.ReadFile("examples/nexmark/sql/tables.sql")
	if isPattern(name) {
		all, err := os.ReadFile("bench/peers/flink/queries.sql")
		query := regexp.MustCompile(`(?ms)^-- ` + name + `$.*?;$`).Find(all)
		return fmt.Sprintf("%sINSERT INTO result %s", tables, query), errors.Join(errTables, err)
	}
	query, err := os.ReadFile("examples/nexmark/sql/" + name + ".sql")
	return string(tables) + string(query), errors.Join(errTables, err)
}
