// Package cliffs measures ordinary views whose cost could grow much faster than their work.
//
// Each figure is a ratio of two measurements from the same run, and tests one of three rules:
//
//   - A commit costs time in proportion to the rows that change, however many rows share a key.
//   - State grows with the tables and the results, not with the number of joins or views.
//   - A selective query reads only its rows.
//
// The jobs run in the sabot program, over watched folders. DuckDB generates their input, keeps the
// current rows of their tables, and checks their views. The benchmark needs Linux.
package cliffs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/internal/cli/amount"
)

// Options are the flags of the benchmark.
type Options struct {
	Rows   amount.Count `default:"1M" help:"Rows of a large table (default ${default}). A small one has a hundredth." placeholder:"N"`
	Only   []string     `help:"Cases to run, such as join,star (default: all)." placeholder:"CASE"`
	Sabot  string       `default:"bin/sabot" help:"Path of the sabot program."`
	DuckDB string       `name:"duckdb" default:"duckdb" env:"SABOT_DUCKDB" help:"Path of the DuckDB program."`
	JSON   bool         `help:"Print the figures as JSON."`
}

type benchmark struct {
	Options
	small, large int // rows
	dir          string
	w            io.Writer
	current      string // the name of the running case
}

// A cliff is one case of the benchmark.
type cliff struct {
	name string
	run  func(*benchmark, context.Context) error
}

var cliffs = []cliff{
	{"totals", growth("SELECT customer, count(*) AS n, sum(cents) AS cents FROM orders GROUP BY customer", updates)},
	{"distinct", growth("SELECT store, count(DISTINCT customer) AS customers FROM orders GROUP BY store", updates)},
	{"join", growth(revenue, updates, inserts, storeMoves)},
	{"above_average", growth("SELECT store, count(*) AS n FROM orders "+
		"WHERE cents > (SELECT avg(cents) FROM orders) GROUP BY store", updates)},
	{"leaderboard", growth("SELECT id, cents FROM orders ORDER BY cents DESC, id LIMIT 10", deletes)},
	{"extreme", growth("SELECT store, max(cents) AS cents FROM orders GROUP BY store", deletes)},
	{"median", growth("SELECT store, percentile_disc(0.5) WITHIN GROUP (ORDER BY cents) AS cents "+
		"FROM orders GROUP BY store", updates)},
	{"balance", growth("SELECT id, sum(cents) OVER (PARTITION BY store ORDER BY id) AS balance FROM orders", inserts)},
	{"memory", (*benchmark).memory},
	{"star", (*benchmark).star},
	{"views", (*benchmark).views},
	{"join_order", (*benchmark).joinOrder},
	{"backfill", (*benchmark).backfill},
	{"backfill_join", backfillJoin(true)},
	{"backfill_keyless", backfillJoin(false)},
	{"rollup", buildOverQuery("city")},
	{"facts", buildOverQuery("city, store")},
	{"keys", (*benchmark).keys},
	{"clock", (*benchmark).clock},
	{"lookup", (*benchmark).lookup},
}

// Bench runs the cases and prints their figures. It returns an error if a view differs from DuckDB's.
func Bench(ctx context.Context, o Options, w io.Writer) (err error) {
	if err := o.check(); err != nil {
		return err
	}
	b := &benchmark{Options: o, small: int(o.Rows) / 100, large: int(o.Rows), w: w}
	if b.dir, err = os.MkdirTemp("", "sabot-cliffs-"); err != nil {
		return err
	}
	defer os.RemoveAll(b.dir)
	if err := report.Print(w, o.JSON, "large table", "rows", float64(b.large)); err != nil {
		return err
	}
	for _, c := range cliffs {
		if len(o.Only) > 0 && !slices.Contains(o.Only, c.name) {
			continue
		}
		b.current = c.name
		if err := c.run(b, ctx); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return nil
}

// check reports all invalid options. It makes the paths of programs absolute, because each job has a
// working directory of its own.
func (o *Options) check() error {
	var errs []error
	var names []string
	for _, c := range cliffs {
		names = append(names, c.name)
	}
	for _, name := range o.Only {
		if !slices.Contains(names, name) {
			errs = append(errs, fmt.Errorf("there is no case %q; the cases are %s", name, strings.Join(names, ", ")))
		}
	}
	if o.Rows < 10_000 {
		errs = append(errs, errors.New("--rows must be at least 10000"))
	}
	for _, program := range []*string{&o.Sabot, &o.DuckDB} {
		path, err := exec.LookPath(*program)
		if err == nil {
			*program, err = filepath.Abs(path)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// print prints a figure of the running case.
func (b *benchmark) print(what, unit string, value float64) error {
	return report.Print(b.w, b.JSON, b.current+", "+what, unit, value)
}

// printRatio prints a ratio, followed by its two terms.
func (b *benchmark) printRatio(what, unit string, measured, reference float64) error {
	return errors.Join(
		b.print(what, "x", measured/reference),
		b.print(what+": measured", unit, measured),
		b.print(what+": reference", unit, reference))
}
