// Package nexmark measures each Nexmark query in a child process and checks the result against an
// oracle.
package nexmark

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/examples/nexmark/queries"
	"github.com/sabot-stream/sabot/internal/cli/amount"
	"github.com/sabot-stream/sabot/internal/testutil/oracle/nexmark"
)

// Options select the queries and how they run.
type Options struct {
	Queries    []string      `help:"Queries to run, such as q0,q5 (default: all)." placeholder:"QUERY"`
	Events     amount.Count  `help:"Number of events, such as 500k or 10M (default ${default})." default:"1M" placeholder:"N"`
	Cores      int           `help:"Number of CPUs per query (default ${default})." default:"1" placeholder:"N"`
	Checkpoint time.Duration `help:"Checkpoint interval (default ${default})." default:"1s" placeholder:"DURATION"`
	Memory     int64         `help:"Memory limit of each query in MiB (default: two thirds of the machine's)." placeholder:"N"`
	Generate   bool          `help:"Generate the events inside each job, instead of reading files. With --no-check, no input is stored."`
	Dir        string        `help:"Folder for the generated events, reused by later runs of the same size (default: a temporary folder)." placeholder:"DIR"`
	Check      bool          `help:"Check the results against a reference implementation, which needs several GB of memory for 10M events (default: true)." default:"true" negatable:""`
	Profile    string        `name:"cpuprofile" help:"Folder for CPU profiles, one for each query." placeholder:"FOLDER"`
	SQL        bool          `name:"sql" help:"Compare the CPU time of each query in SQL with its version in Go."`
	Base       string        `help:"Compare with this other build of sabot-bench, without checking the results. With --sql, both run the queries in SQL." placeholder:"PATH"`
	Pairs      int           `help:"Number of alternating pairs of runs for --base and --sql (default ${default})." default:"3" placeholder:"N"`
	JSON       bool          `help:"Print one JSON object per query."`

	Program []string  `kong:"-"` // command that calls RunMeasured with its last argument
	Figures io.Writer `kong:"-"` // receives the results
}

// queryResult is one line of output.
type queryResult struct {
	Query   string  `json:"query"`
	Events  int64   `json:"events"` // of all kinds, whether or not the query reads them
	Rate    float64 `json:"events_per_second"`
	CPU     float64 `json:"cpu_seconds"`       // of the whole process
	Reading float64 `json:"reading_seconds"`   // CPU time to read the query's columns alone
	Correct *bool   `json:"correct,omitempty"` // nil if the result was not checked
	figures
}

// Bench runs each query in a child process, checks its result against the oracle, and prints its
// figures. It returns an error if any result is wrong.
func Bench(ctx context.Context, o Options) (err error) {
	if err := o.check(); err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "sabot-nexmark-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	var events string // the folder
	if !o.Generate || o.Check {
		if events, err = Input(ctx, cmp.Or(o.Dir, work), o.Events); err != nil {
			return err
		}
	}
	if o.Base != "" {
		return o.compareBuilds(ctx, events, work)
	}
	if o.SQL {
		return o.compareSQL(ctx, events, work)
	}
	if !o.JSON {
		fmt.Fprintf(o.Figures, "%-5s %11s %8s %10s %8s %12s %10s %10s %10s %9s\n", "query", "events/s", "CPU s",
			"reading s", "result", "checkpoints", "stall ms", "state MB", "memory MB", "requests")
	}
	// The oracle needs a lot of memory, and its speed does not matter.
	defer debug.SetGCPercent(debug.SetGCPercent(25))
	var expected *nexmark.Events // loaded on first use
	var wrong []error            // the other queries still run
	for _, q := range o.Queries {
		m := o.request(q, events, filepath.Join(work, q))
		l, err := o.measure(ctx, m)
		if err != nil {
			return err
		}
		if expected == nil && o.Check {
			if expected, err = nexmark.Read(events); err != nil {
				return err
			}
		}
		difference, err := l.check(expected, m.Output)
		if err != nil {
			return err
		}
		if difference != "" {
			wrong = append(wrong, fmt.Errorf("the result of %s is wrong:\n%s", q, difference))
		}
		if err := errors.Join(o.print(l), os.RemoveAll(filepath.Join(work, q))); err != nil {
			return err
		}
	}
	return errors.Join(wrong...)
}

// check reports all invalid options. Queries defaults to all queries.
func (o *Options) check() error {
	var bad []error
	all := queries.Names()
	for _, q := range o.Queries {
		if !slices.Contains(all, q) {
			bad = append(bad, fmt.Errorf("there is no query %q; the queries are %s", q, strings.Join(all, ", ")))
		}
	}
	if len(o.Queries) == 0 {
		o.Queries = all
	}
	if o.Events <= 0 || o.Cores <= 0 || o.Checkpoint <= 0 {
		bad = append(bad, errors.New("--events, --cores and --checkpoint must be above 0"))
	}
	if (o.Base != "" || o.SQL) && o.Pairs <= 0 {
		bad = append(bad, errors.New("--pairs must be above 0"))
	}
	if o.Generate && (o.SQL || slices.Contains(o.Queries, "q13")) {
		bad = append(bad, errors.New("--sql and q13 need files: remove --generate, or choose other --queries"))
	}
	return sabot.WithKind(sabot.Invalid, errors.Join(bad...))
}

// request returns the child's arguments for a query whose files go under work.
func (o Options) request(query, events, work string) request {
	m := request{
		Params:     queries.Params{Query: query, EventsDir: events, Output: filepath.Join(work, "out")},
		Bucket:     filepath.Join(work, "bucket"),
		Cores:      o.Cores,
		Checkpoint: o.Checkpoint,
		Memory:     o.Memory << 20,
	}
	if o.Generate {
		m.Generator = generator(o.Events)
	}
	if o.Profile != "" {
		m.Profile = filepath.Join(o.Profile, query+".pprof")
	}
	return m
}

// measure runs a query in one child process, then scans its input in another.
func (o Options) measure(ctx context.Context, m request) (l queryResult, err error) {
	l = queryResult{Query: m.Query, Events: int64(o.Events)}
	if l.CPU, err = process.Spawn(ctx, o.Program, m, &l.figures); err != nil {
		return l, err
	}
	l.Rate = float64(o.Events) / l.Seconds
	m.Reading, m.Profile = true, ""
	l.Reading, err = process.Spawn(ctx, o.Program, m, &figures{})
	return l, err
}

// check describes how the output differs from the oracle's result. It does nothing if events is
// nil.
func (l *queryResult) check(events *nexmark.Events, output string) (difference string, err error) {
	if events == nil {
		return "", nil
	}
	if difference, err = events.Check(l.Query, output); err != nil {
		return "", err
	}
	debug.FreeOSMemory() // the next query may need it
	l.Correct = new(difference == "")
	return difference, nil
}

func (o Options) print(l queryResult) error {
	if o.JSON {
		return json.NewEncoder(o.Figures).Encode(l)
	}
	result, requests := "-", int64(0)
	if l.Correct != nil {
		result = map[bool]string{true: "right", false: "WRONG"}[*l.Correct]
	}
	for _, n := range l.Requests {
		requests += n
	}
	_, err := fmt.Fprintf(o.Figures, "%-5s %11.0f %8.2f %10.2f %8s %12d %10.1f %10.1f %10.0f %9d\n", l.Query, l.Rate,
		l.CPU, l.Reading, result, l.Checkpoints, l.Stall, float64(l.State)/1e6, float64(l.Memory)/1e6, requests)
	return err
}
