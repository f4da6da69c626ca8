package cliffs

import (
	"context"
	"fmt"
	"strings"

	"github.com/sabot-stream/sabot/bench/harness/report"
)

const revenue = "SELECT region, count(*) AS n, sum(cents) AS cents " +
	"FROM orders JOIN stores ON stores.id = orders.store GROUP BY region"

// shop returns n orders, and the other tables that a query names. There are only eight stores, so a
// store has many orders.
func shop(n int, query string) []table {
	tables := []table{{name: "orders", columns: "id bigint PRIMARY KEY, store bigint, customer bigint, cents bigint",
		rows: newOrders(n, 0, n)}}
	for _, t := range []table{
		{name: "stores", columns: "id bigint PRIMARY KEY, region text, manager text",
			rows: "SELECT range AS id, 'region ' || range % 3 AS region, 'nobody' AS manager FROM range(8)"},
		{name: "customers", columns: "id bigint PRIMARY KEY, city text",
			rows: fmt.Sprintf("SELECT range AS id, 'city ' || %s AS city FROM range(%d)", random(100, "city"), n/10)},
	} {
		if strings.Contains(query, "JOIN "+t.name) {
			tables = append(tables, t)
		}
	}
	return tables
}

// newOrders returns a query for a range of ids, in a shop that began with n orders.
func newOrders(n, from, to int) string {
	return fmt.Sprintf("SELECT range AS id, %s AS store, %s AS customer, %s AS cents FROM range(%d, %d)",
		random(8, "store"), random(n/10, "customer"), random(1e7, "cents"), from, to)
}

// A change is a small transaction in a shop.
type change struct {
	name, table string
	op          byte // of its Debezium events
	// rows returns a query for the new or deleted rows. The shop began with n orders, and i counts the
	// earlier changes.
	rows func(n, i int) string
}

var (
	updates = change{"updates", "orders", 'u', func(n, i int) string {
		return fmt.Sprintf("SELECT * REPLACE (cents + 1000 AS cents) FROM orders WHERE (id + %d) %% %d = 0", i, n/100)
	}}
	inserts = change{"inserts", "orders", 'c', func(n, i int) string { return newOrders(n, n+100*i, n+100*(i+1)) }}
	deletes = change{"deletes", "orders", 'd', func(n, _ int) string {
		// The tiny tables of a smoke test must not run empty.
		return fmt.Sprintf("FROM orders ORDER BY cents DESC, id LIMIT %d", min(100, n/10))
	}}
	storeMoves = change{"a store moves", "stores", 'u', func(_, i int) string {
		return fmt.Sprintf("SELECT * REPLACE ('new region %d' AS region) FROM stores WHERE id = 1", i)
	}}
)

// stage applies the change to DuckDB's table, and stages its events.
func (c change) stage(ctx context.Context, j *job, n, i int) error {
	statements := fmt.Sprintf("CREATE TEMP TABLE changed AS %s; DELETE FROM %s WHERE id IN (SELECT id FROM changed)",
		c.rows(n, i), c.table)
	if c.op != 'd' {
		statements += fmt.Sprintf("; INSERT INTO %s FROM changed", c.table)
	}
	return j.stage(ctx, c.table, "jsonl", statements, events(c.op, "changed"))
}

// growth returns a case that compares the CPU time of each change in a large shop with that in a small
// one. It also measures a new process that commits the first change.
func growth(query string, changes ...change) func(*benchmark, context.Context) error {
	return func(b *benchmark, ctx context.Context) error {
		small, err := b.costs(ctx, b.small, query, changes)
		if err != nil {
			return err
		}
		large, err := b.costs(ctx, b.large, query, changes)
		if err != nil {
			return err
		}
		for i := range small {
			name := "restart"
			if i < len(changes) {
				name = changes[i].name
			}
			if err := b.printRatio(name, "ms", 1e3*large[i], 1e3*small[i]); err != nil {
				return err
			}
		}
		return nil
	}
}

// commits is how often a change is repeated. The median counts.
const commits = 7

// costs returns the CPU time in seconds of each change to a shop with n orders, and then that of a restart.
func (b *benchmark) costs(ctx context.Context, n int, query string, changes []change) (cpu []float64, err error) {
	measure := func(r runningJob) error {
		for _, c := range changes {
			var times []float64
			for i := range commits {
				if err := c.stage(ctx, r.job, n, i); err != nil {
					return err
				}
				seconds, err := r.commit(ctx)
				if err != nil {
					return err
				}
				times = append(times, seconds)
			}
			cpu = append(cpu, report.Median(times))
		}
		return nil
	}
	err = b.withJob(ctx, shop(n, query), []string{query}, func(j *job) error {
		if err := j.whileRunning(ctx, measure); err != nil {
			return err
		}
		if err := changes[0].stage(ctx, j, n, commits); err != nil {
			return err
		}
		u, err := j.catchUp(ctx)
		cpu = append(cpu, u.CPU)
		return err
	})
	return cpu, err
}
