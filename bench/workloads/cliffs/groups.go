package cliffs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/sabot-stream/sabot/bench/harness/process"
)

// spend is a view with one small row for each of many keys.
const spend = "SELECT who, count(*) AS n, sum(cents) AS cents FROM events GROUP BY who"

// payments returns the input of spend. Who and cents are expressions over range().
func payments(rows int, who, cents string) []table {
	return []table{{name: "events", columns: "who bigint, cents bigint", appendOnly: true,
		rows: fmt.Sprintf("SELECT %s AS who, %s AS cents FROM range(%d)", who, cents, rows)}}
}

// backfill builds a view with many groups.
func (b *benchmark) backfill(ctx context.Context) error {
	return b.build(ctx, payments(3*b.large, random(b.large, "who"), random(1000, "cents")), spend)
}

// backfillJoin builds a view that aggregates a join of append-only orders, ten for each customer. Eager
// aggregation applies only if the customers are a changing table with a key.
func backfillJoin(withKey bool) func(*benchmark, context.Context) error {
	const query = "SELECT city, count(*) AS n, sum(cents) AS cents " +
		"FROM orders JOIN customers ON customers.id = customer GROUP BY city"
	return func(b *benchmark, ctx context.Context) error {
		tables := shop(3*b.large, query)
		for i, t := range tables {
			if t.name == "orders" || !withKey {
				tables[i].appendOnly = true
				tables[i].columns = strings.Replace(t.columns, " PRIMARY KEY", "", 1)
			}
		}
		return b.build(ctx, tables, query)
	}
}

// buildOverQuery compares the CPU time of building a view of a join with that of running its query once, on
// one thread. The customers of the view can change, so it must store the orders. Grouping by a column of
// the orders rules out eager aggregation.
func buildOverQuery(groups string) func(*benchmark, context.Context) error {
	query := fmt.Sprintf("SELECT %s, count(*) AS n, sum(cents) AS cents "+
		"FROM orders JOIN customers ON customers.id = customer GROUP BY %[1]s", groups)
	const files = "CREATE VIEW orders AS SELECT * FROM 'in/orders/*.parquet';" +
		"CREATE VIEW customers AS SELECT * FROM 'customers.parquet';"
	return func(b *benchmark, ctx context.Context) error {
		tables := shop(3*b.large, query)
		tables[0].appendOnly = true
		tables[0].columns = strings.Replace(tables[0].columns, " PRIMARY KEY", "", 1)
		return b.withJob(ctx, tables, []string{query}, func(j *job) error {
			if _, err := j.number(ctx, "COPY customers TO 'customers.parquet'; SELECT 0"); err != nil {
				return err
			}
			build, err := j.start(ctx, "--until-idle")
			if err != nil {
				return err
			}
			once := j.sabot(ctx, "sql", "-c", files+query)
			build.Env = append(os.Environ(), "GOMAXPROCS=1")
			once.Env = build.Env
			_, built, errBuild := process.Measure(build)
			_, queried, errQuery := process.Measure(once)
			if err := errors.Join(errBuild, errQuery); err != nil {
				return err
			}
			return b.printRatio("CPU time", "s", built.CPU, queried.CPU)
		})
	}
}

// build compares the CPU time of building a view with DuckDB's over the same files, on one thread.
func (b *benchmark) build(ctx context.Context, tables []table, query string) error {
	open := "SET threads = 1;"
	for _, t := range tables {
		if t.appendOnly {
			open += fmt.Sprintf("CREATE VIEW %s AS FROM 'in/%[1]s/*.parquet';", t.name)
		} else { // all initial events are inserts
			open += fmt.Sprintf("CREATE VIEW %s AS SELECT unnest(after) FROM 'in/%[1]s/*.jsonl';", t.name)
		}
	}
	return b.withJob(ctx, tables, []string{query}, func(j *job) error {
		ours, err := j.catchUp(ctx)
		if err != nil {
			return err
		}
		_, start, errStart := process.Measure(j.command(ctx, j.DuckDB, "-c", open))
		_, whole, errWhole := process.Measure(j.command(ctx, j.DuckDB, "-c", open+"CREATE TABLE result AS "+query))
		if err := errors.Join(errStart, errWhole); err != nil {
			return err
		}
		// On the tiny input of a smoke test, the difference is only noise.
		return b.printRatio("CPU time", "s", ours.CPU, max(whole.CPU-start.CPU, 0.001))
	})
}

// keys compares a view of ten times as many keys as a large table has rows with one of a hundredth
// of these keys. Both read the same number of rows.
func (b *benchmark) keys(ctx context.Context) error {
	keys := 10 * b.large
	rows := 2 * keys
	loadKeys := func(n int) (load, error) {
		// The first rows have each key once, in an order that is unrelated to its hash.
		who := fmt.Sprintf("if(range < %d, range, %s)", n, random(n, "who"))
		return b.load(ctx, payments(rows, who, random(1000, "cents")), []string{spend})
	}
	few, err := loadKeys(keys / 100)
	if err != nil {
		return err
	}
	many, err := loadKeys(keys)
	if err != nil {
		return err
	}
	return errors.Join(
		b.printRatio("CPU time", "µs/row", 1e6*many.CPU/float64(rows), 1e6*few.CPU/float64(rows)),
		b.print("peak RSS", "bytes/key", float64(many.PeakRSS)/float64(keys)))
}

// lookups lists the selective queries. Each matches the given number of keys, from the key %[1]d on.
var lookups = []struct {
	name, condition string
	keys            int
}{
	{"by key", "who = %[1]d", 1},
	{"by range", "who BETWEEN %[1]d AND %[1]d + 10", 11},
}

// lookup compares the CPU time of selective queries on a large view with that on a small one.
func (b *benchmark) lookup(ctx context.Context) error {
	small, err := b.lookupCosts(ctx, b.small)
	if err != nil {
		return err
	}
	large, err := b.lookupCosts(ctx, b.large)
	if err != nil {
		return err
	}
	var errs []error
	for i, l := range lookups {
		errs = append(errs, b.printRatio(l.name, "ms", 1e3*large[i], 1e3*small[i]))
	}
	return errors.Join(errs...)
}

// lookupCosts returns the CPU time in seconds of each kind of lookup in a view of n rows.
func (b *benchmark) lookupCosts(ctx context.Context, n int) (cpu []float64, err error) {
	const statements = 200
	tables := payments(n, "range", fmt.Sprintf("range * 7919 %% %d", n))
	err = b.withJob(ctx, tables, []string{spend}, func(j *job) error {
		// The rows of a view are in hash order, so a range needs an index even on its key.
		j.script += "CREATE INDEX ON v0 (who);\n"
		if err := j.whileRunning(ctx, func(runningJob) error { return nil }); err != nil {
			return err
		}
		for _, l := range lookups {
			// The difference excludes the start of the process.
			first, errFirst := j.lookUp(ctx, n, l.condition, l.keys, 1)
			all, errAll := j.lookUp(ctx, n, l.condition, l.keys, 1+statements)
			if err := errors.Join(errFirst, errAll); err != nil {
				return fmt.Errorf("%s: %w", l.name, err)
			}
			cpu = append(cpu, (all-first)/statements)
		}
		return nil
	})
	return cpu, err
}

// lookUp runs statements in one process, checks their results, and returns its CPU time in seconds.
func (j *job) lookUp(ctx context.Context, n int, condition string, keys, statements int) (float64, error) {
	var script strings.Builder
	missing := map[string]int{} // by line of CSV
	for i := range statements {
		first := 7 * i % (n - keys)
		fmt.Fprintf(&script, "SELECT * FROM job.v0 WHERE "+condition+";", first)
		missing["who,n,cents"]++
		for who := first; who < first+keys; who++ {
			missing[fmt.Sprintf("%d,1,%d", who, who*7919%n)]++
		}
	}
	out, u, err := process.Measure(j.sabot(ctx, "sql", "--csv", "-c", script.String()))
	if err != nil {
		return 0, err
	}
	for line := range strings.FieldsSeq(string(out)) {
		missing[line]--
	}
	for line, copies := range missing {
		if copies != 0 {
			return 0, fmt.Errorf("the results have %+d copies of the line %s", -copies, line)
		}
	}
	return u.CPU, nil
}
