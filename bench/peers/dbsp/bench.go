// Package dbsp compares the CPU time of views over changing tables with that of Feldera's DBSP.
//
// The Cargo project in this folder has a handwritten circuit for each view. Both engines read the
// same files of Debezium events, and must end with the same rows. Each runs in a process of its own
// with one worker, and is measured from start to exit. Sabot checkpoints to a folder, and skips
// redelivered events by their log positions. DBSP does neither. As a lower bound, DuckDB computes only
// the final rows.
package dbsp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/internal/cli/amount"
)

// Options are the flags of the benchmark.
type Options struct {
	Events amount.Count `default:"3M" help:"Number of events of the largest table (default ${default})." placeholder:"N"`
	Steps  []int        `default:"10000,100000,1000000" help:"Events per step of DBSP; each size is measured."`
	Runs   int          `default:"3" help:"Number of alternating runs, of which the median counts."`
	Only   string       `enum:",join,top" default:"" help:"The only view to measure: join or top."`
	Sabot  string       `default:"bin/sabot" help:"Path of the sabot program."`
	DBSP   string       `name:"dbsp" default:"bin/bench-dbsp" help:"Path of the program with DBSP's circuits."`
	DuckDB string       `name:"duckdb" default:"duckdb" env:"SABOT_DUCKDB" help:"Path of the DuckDB program."`
	Dir    string       `help:"Folder in which the events and the jobs are kept (default: a temporary folder)."`
	JSON   bool         `help:"Print the figures as JSON."`
}

// views has the SQL of each circuit in src/main.rs.
var views = []struct{ name, query string }{
	{"join", `SELECT region, category, count(*) AS n, sum(cents) AS cents
  FROM orders JOIN customers ON customers.id = customer JOIN products ON products.id = product
  GROUP BY region, category`},
	{"top", `SELECT customer, id, cents
  FROM (SELECT *, row_number() OVER (PARTITION BY customer ORDER BY cents DESC, id) AS place FROM orders) ranked
  WHERE place <= 3`},
}

// Bench generates the events, runs both engines, compares their results and prints the figures.
func Bench(ctx context.Context, o Options, w io.Writer) (err error) {
	if o.Events < 1000 || o.Runs < 1 || len(o.Steps) == 0 || slices.Min(o.Steps) < 1 {
		return errors.New("--events must be at least 1000, and --runs and --steps positive")
	}
	if o.Dir == "" {
		if o.Dir, err = os.MkdirTemp("", "sabot-dbsp-"); err != nil {
			return err
		}
		defer os.RemoveAll(o.Dir)
	}
	tables, err := generate(o.Dir, int(o.Events))
	if err != nil {
		return err
	}
	for _, v := range views {
		if o.Only != "" && o.Only != v.name {
			continue
		}
		script := fmt.Sprintf("%sCREATE MATERIALIZED VIEW result AS %s;\n", tables, v.query)
		if err := o.compare(ctx, v.name, script, v.query, w); err != nil {
			return fmt.Errorf("%s: %w", v.name, err)
		}
	}
	return nil
}

// runs has the usage of each run of one engine.
type runs struct{ cpu, mebibytes []float64 }

func (r *runs) add(u process.Usage) {
	r.cpu = append(r.cpu, u.CPU)
	r.mebibytes = append(r.mebibytes, float64(u.PeakRSS>>20))
}

// compare measures one view.
func (o Options) compare(ctx context.Context, view, script, query string, w io.Writer) error {
	var ours, once runs
	theirs := make([]runs, len(o.Steps))
	for range o.Runs {
		got, u, err := o.runSabot(ctx, view, script)
		if err != nil {
			return err
		}
		ours.add(u)
		want, u, err := o.runDuckDB(ctx, query)
		if err != nil {
			return err
		}
		if err := sameRows(got, want, "DuckDB"); err != nil {
			return err
		}
		once.add(u)
		for i, step := range o.Steps {
			want, u, err := process.Measure(exec.CommandContext(ctx, o.DBSP, view, o.Dir, strconv.Itoa(step)))
			if err != nil {
				return fmt.Errorf("%w (make bin/bench-dbsp builds it)", err)
			}
			if err := sameRows(got, string(want), "DBSP"); err != nil {
				return err
			}
			theirs[i].add(u)
		}
	}
	errs := []error{
		report.Print(w, o.JSON, view+": peak RSS", "MiB", report.Median(ours.mebibytes)),
		report.Compare(w, o.JSON, view+", DuckDB: CPU time", report.Median(ours.cpu), report.Median(once.cpu)),
	}
	for i, step := range o.Steps {
		name := fmt.Sprintf("%s, steps of %d", view, step)
		errs = append(errs,
			report.Compare(w, o.JSON, name+": CPU time", report.Median(ours.cpu), report.Median(theirs[i].cpu)),
			report.Print(w, o.JSON, name+": peak RSS of DBSP", "MiB", report.Median(theirs[i].mebibytes)))
	}
	return errors.Join(errs...)
}

// runSabot runs a job in an empty bucket. It returns the rows of its view as CSV, without a header.
func (o Options) runSabot(ctx context.Context, job, script string) (rows string, u process.Usage, err error) {
	path, bucket := filepath.Join(o.Dir, job+".sql"), filepath.Join(o.Dir, "bucket")
	if err := errors.Join(os.WriteFile(path, []byte(script), 0o644), os.RemoveAll(bucket)); err != nil {
		return "", u, err
	}
	cmd := exec.CommandContext(ctx, o.Sabot, "run", path, "--bucket", bucket)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1")
	if _, u, err = process.Measure(cmd); err != nil {
		return "", u, err
	}
	query := fmt.Sprintf("SELECT * FROM %q.result", job)
	csv, _, err := process.Measure(exec.CommandContext(ctx, o.Sabot, "sql", "--bucket", bucket, "--csv", "-c", query))
	_, rows, _ = strings.Cut(string(csv), "\n")
	return rows, u, err
}

// latestRows defines a view of DuckDB, given a table's name, its file and the columns that the queries read.
const latestRows = `CREATE VIEW %s AS SELECT unnest(latest) FROM (
  SELECT arg_max_null("after", source.lsn) AS latest
  FROM read_json('%s', format = 'newline_delimited',
    columns = {'before': 'struct(id bigint)', 'after': 'struct(id bigint, %s)', 'source': 'struct(lsn bigint)'})
  GROUP BY coalesce("after".id, "before".id)) WHERE latest IS NOT NULL;`

// runDuckDB runs a query over the last version of each row. Its results are as for runSabot.
func (o Options) runDuckDB(ctx context.Context, query string) (rows string, u process.Usage, err error) {
	script := "SET threads = 1;"
	for name, columns := range map[string]string{
		"orders": "customer bigint, product bigint, cents bigint", "customers": "region text", "products": "category text",
	} {
		script += fmt.Sprintf(latestRows, name, filepath.Join(o.Dir, name+".jsonl"), columns)
	}
	csv, u, err := process.Measure(exec.CommandContext(ctx, o.DuckDB, "-list", "-separator", ",", "-noheader", "-c", script+query))
	return string(csv), u, err
}

// sameRows returns an error unless both strings have the same lines, in any order, and at least one.
func sameRows(sabot, other, engine string) error {
	a, b := slices.Sorted(strings.Lines(sabot)), slices.Sorted(strings.Lines(other))
	if len(a) != len(b) || len(a) == 0 {
		return fmt.Errorf("the view has %d rows in Sabot, and %d in %s", len(a), len(b), engine)
	}
	for i := range a {
		if a[i] != b[i] {
			return fmt.Errorf("the view has the row %q in Sabot, but %q in %s", a[i], b[i], engine)
		}
	}
	return nil
}
