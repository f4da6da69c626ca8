package tpch

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/internal/base/memlimit"
	"github.com/sabot-stream/sabot/internal/sql/session"
)

// Options are the flags of the benchmark.
type Options struct {
	Scale   float64 `default:"1" help:"Scale factor. Views need several GiB of memory at scale 1."`
	Only    []int   `help:"Numbers of the queries to run; all by default."`
	Once    bool    `default:"true" negatable:"" help:"Measure one-off queries over Parquet files."`
	Runs    int     `default:"1" help:"Number of runs of each one-off query, of which the median counts."`
	Views   bool    `default:"true" negatable:"" help:"Measure materialized views over tables in memory."`
	Tools   string  `default:".tools/tpch" env:"SABOT_TPCH" help:"Folder in which make tpch has installed the generator and the queries."`
	DuckDB  string  `name:"duckdb" default:"duckdb" env:"SABOT_DUCKDB" help:"Path of the DuckDB program."`
	Profile string  `help:"File for a CPU profile of the last process."`
	JSON    bool    `help:"Print the figures as JSON."`
}

// request is the argument of the child process.
type request struct {
	Suite   suite
	Views   bool
	Profile string
}

// measurement is the child's answer for one query. Times are CPU seconds, and only views have them.
type measurement struct {
	Rows               string // as CSV; of a view, after the changes
	Peak               int64  // resident bytes
	Build, Change, Row float64
}

// The changes to a view. Each update is a delete and an insert.
const (
	changeOrders = `update orders set o_totalprice = o_totalprice + 1, o_orderdate = o_orderdate + 1, o_custkey = o_custkey + 1
		where o_orderkey % 997 = 1;
		update lineitem set l_quantity = l_quantity + 1, l_extendedprice = l_extendedprice + 1, l_shipdate = l_shipdate + 1,
		l_receiptdate = l_receiptdate + 1 where l_orderkey % 997 = 1;`
	changeRow = `update lineitem set l_quantity = l_quantity + 1, l_extendedprice = l_extendedprice + 1
		where l_orderkey = 3 and l_linenumber = 1;`
)

type benchmark struct {
	Options
	suite
	program []string
	w       io.Writer
	err     error // of printing
}

// Bench generates the tables, checks each result against DuckDB's, and prints the ratios of CPU times.
// Program is the command that calls RunMeasured.
func Bench(ctx context.Context, o Options, program []string, w io.Writer) error {
	dir, err := os.MkdirTemp("", "sabot-tpch-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	b := &benchmark{Options: o, program: program, w: w}
	if b.suite, err = generate(ctx, o.Tools, dir, o.Scale); err != nil {
		return err
	}
	b.Queries = slices.DeleteFunc(b.Queries, func(q query) bool { return o.Only != nil && !slices.Contains(o.Only, q.Number) })
	if len(b.Queries) == 0 {
		return errors.New("--only takes numbers from 1 to 22")
	}
	if o.Once {
		err = b.once(ctx)
	}
	if o.Views && err == nil {
		err = b.views(ctx)
	}
	return errors.Join(err, b.err)
}

func (b *benchmark) print(name, unit string, value float64) {
	b.err = errors.Join(b.err, report.Print(b.w, b.JSON, name, unit, value))
}

// once runs each query in a process of its own, right after DuckDB. Both count from start to exit.
func (b *benchmark) once(ctx context.Context) error {
	var ratios []float64
	var peak int64
	for _, q := range b.Queries {
		ours, theirs, rss, err := b.measureOnce(ctx, q)
		if err != nil {
			return fmt.Errorf("query %d: %w", q.Number, err)
		}
		ratios, peak = append(ratios, ours/theirs), max(peak, rss)
		b.err = errors.Join(b.err, report.Compare(b.w, b.JSON, fmt.Sprintf("Q%d once", q.Number), ours, theirs))
		b.print(fmt.Sprintf("Q%d once: peak RSS", q.Number), "MiB", float64(rss>>20))
	}
	b.print("once, geometric mean", "times DuckDB", geometricMean(ratios))
	b.print("once, most memory", "MiB", float64(peak>>20))
	return nil
}

// measureOnce returns the median CPU seconds of a one-off query in both engines, and Sabot's peak bytes.
func (b *benchmark) measureOnce(ctx context.Context, q query) (sabot, duckDB float64, peak int64, _ error) {
	var ours, theirs []float64
	for range max(1, b.Runs) {
		want, cpu, err := duck(ctx, b.DuckDB, b.define("view")+q.Text)
		if err != nil {
			return 0, 0, 0, err
		}
		theirs = append(theirs, cpu)
		var got []measurement
		cpu, err = process.Spawn(ctx, b.program, request{suite{b.Data, []query{q}}, false, b.Profile}, &got)
		if err == nil {
			err = compare(got[0].Rows, want[0], true)
		}
		if err != nil {
			return 0, 0, 0, err
		}
		ours, peak = append(ours, cpu), max(peak, got[0].Peak)
	}
	return report.Median(ours), report.Median(theirs), peak, nil
}

// views builds and changes one view after the other, in one process.
func (b *benchmark) views(ctx context.Context) error {
	script := b.define("table")
	for _, q := range b.Queries {
		script += changeOrders + changeRow + q.Text + endOfResult
	}
	want, _, err := duck(ctx, b.DuckDB, script)
	if err != nil {
		return err
	}
	var got []measurement
	if _, err := process.Spawn(ctx, b.program, request{b.suite, true, b.Profile}, &got); err != nil {
		return err
	}
	var shares []float64
	var slowest float64
	for i, q := range b.Queries {
		m := got[i]
		if err := compare(m.Rows, want[i], false); err != nil {
			return fmt.Errorf("view of query %d: %w", q.Number, err)
		}
		if strings.Contains(q.Text, "orders") || strings.Contains(q.Text, "lineitem") { // the others do not change
			shares, slowest = append(shares, 100*m.Change/m.Build), max(slowest, m.Row)
		}
		b.print(fmt.Sprintf("Q%d view: build", q.Number), "s", m.Build)
		b.print(fmt.Sprintf("Q%d view: 0.1 %% of orders", q.Number), "% of build", 100*m.Change/m.Build)
		b.print(fmt.Sprintf("Q%d view: one row", q.Number), "ms", 1000*m.Row)
	}
	if shares != nil {
		b.print("views, 0.1 % of orders, geometric mean", "% of build", geometricMean(shares))
		b.print("views, slowest FLUSH of one row", "ms", 1000*slowest)
	}
	b.print("views, most memory", "MiB", float64(got[len(got)-1].Peak>>20))
	return nil
}

func geometricMean(values []float64) float64 {
	sum := 0.0
	for _, v := range values {
		sum += math.Log(v)
	}
	return math.Exp(sum / float64(len(values)))
}

// RunMeasured is the entry point of the child process. It runs the JSON request in arg, and writes the
// measurements to w as JSON.
func RunMeasured(ctx context.Context, arg string, w io.Writer) error {
	var r request
	if err := json.Unmarshal([]byte(arg), &r); err != nil {
		return err
	}
	runtime.GOMAXPROCS(1)
	memlimit.Ballast()
	s, kind := session.Open(session.Options{}).Session(), map[bool]string{false: "view", true: "table"}[r.Views]
	if _, err := run(ctx, s, r.Suite.define(kind)); err != nil {
		return err
	}
	all := make([]measurement, len(r.Suite.Queries))
	err := process.Profiled(r.Profile, func() (err error) {
		for i := 0; i < len(all) && err == nil; i++ {
			q := r.Suite.Queries[i]
			if r.Views {
				all[i], err = measureView(ctx, s, q)
			} else {
				all[i].Rows, err = run(ctx, s, q.Text)
			}
			all[i].Peak = process.PeakRSS()
		}
		return err
	})
	return errors.Join(err, json.NewEncoder(w).Encode(all))
}

// measureView times the statements that maintain a view. The updates of the tables are not among them.
func measureView(ctx context.Context, s *session.Session, q query) (m measurement, err error) {
	for _, step := range []struct {
		before, timed string
		cpu           *float64
	}{
		{"", "create materialized view v as " + q.Text, &m.Build},
		{changeOrders, "flush", &m.Change},
		{changeRow, "flush", &m.Row},
	} {
		if _, err := run(ctx, s, step.before); err != nil {
			return m, err
		}
		runtime.GC() // otherwise a step may pay for the garbage of the previous one
		start := cpuTime()
		if _, err := run(ctx, s, step.timed); err != nil {
			return m, err
		}
		*step.cpu = (cpuTime() - start).Seconds()
	}
	m.Rows, err = run(ctx, s, "select * from v; drop materialized view v")
	return m, err
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // fails only for wrong arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
