package cliffs

import (
	"context"
	"errors"
	"fmt"

	"github.com/sabot-stream/sabot/bench/harness/process"
)

// A load is the cost of reading the initial rows of a job.
type load struct {
	process.Usage
	megabytes float64 // of stored state
}

func (b *benchmark) load(ctx context.Context, tables []table, queries []string, flags ...string) (l load, err error) {
	err = b.withJob(ctx, tables, queries, func(j *job) error {
		if l.Usage, err = j.catchUp(ctx, flags...); err != nil {
			return err
		}
		s, err := j.committed(ctx)
		l.megabytes = float64(s.Bytes) / 1e6
		return err
	})
	return l, err
}

// memory compares the CPU time of a join under a memory limit with that under none.
func (b *benchmark) memory(ctx context.Context) error {
	tables, queries := shop(b.large, revenue), []string{revenue}
	unlimited, err := b.load(ctx, tables, queries)
	if err != nil {
		return err
	}
	limited, err := b.load(ctx, tables, queries, "--memory", "256MiB")
	if err != nil {
		return err
	}
	return b.printRatio("CPU time", "s", limited.CPU, unlimited.CPU)
}

// star compares the state of an eight-way join with the size of its tables and its result as CSV.
func (b *benchmark) star(ctx context.Context) error {
	n := b.large / 5
	var tables []table
	var columns, keys, names, joins string
	for _, d := range []struct {
		name string
		rows int
	}{
		{"buyer", n / 10}, {"item", n / 50}, {"shop", 200}, {"clerk", 2000},
		{"carrier", 8}, {"promo", 100}, {"channel", 4},
	} {
		tables = append(tables, table{name: d.name + "s", columns: "id bigint PRIMARY KEY, name text, class int",
			rows: fmt.Sprintf("SELECT range AS id, '%s ' || md5(range::text)[:12] AS name, range %% 5 AS class "+
				"FROM range(%d)", d.name, d.rows)})
		columns += fmt.Sprintf(", %s bigint", d.name)
		keys += fmt.Sprintf(", %s AS %s", random(d.rows, d.name), d.name)
		names += fmt.Sprintf(", %ss.name AS %[1]s", d.name)
		joins += fmt.Sprintf(" JOIN %ss ON %[1]ss.id = sales.%[1]s", d.name)
	}
	tables = append(tables, table{name: "sales", columns: "id bigint PRIMARY KEY" + columns + ", cents bigint",
		rows: fmt.Sprintf("SELECT range AS id%s, %s AS cents FROM range(%d)", keys, random(1e5, "cents"), n)})
	query := "SELECT sales.id, cents" + names + " FROM sales" + joins

	return b.withJob(ctx, tables, []string{query}, func(j *job) error {
		if err := j.whileRunning(ctx, func(runningJob) error { return nil }); err != nil {
			return err
		}
		export := fmt.Sprintf("COPY (%s) TO 'result.csv';", query)
		for _, t := range tables {
			export += fmt.Sprintf("COPY %s TO '%[1]s.csv';", t.name)
		}
		csv, err := j.number(ctx, export+"SELECT sum(size) FROM read_blob('*.csv')")
		if err != nil {
			return err
		}
		s, err := j.committed(ctx)
		if err != nil {
			return err
		}
		return b.printRatio("state", "MB", float64(s.Bytes)/1e6, float64(csv)/1e6)
	})
}

// views compares 50 views over the same join with one.
func (b *benchmark) views(ctx context.Context) error {
	var queries []string
	for i := range 50 {
		queries = append(queries, fmt.Sprintf("SELECT city, count(*) FILTER (WHERE cents %% 50 = %d) AS n, "+
			"sum(cents) AS cents FROM orders JOIN customers ON customers.id = orders.customer GROUP BY city", i))
	}
	tables := shop(b.large/5, queries[0])
	one, err := b.load(ctx, tables, queries[:1])
	if err != nil {
		return err
	}
	all, err := b.load(ctx, tables, queries)
	if err != nil {
		return err
	}
	return errors.Join(
		b.printRatio("state", "MB", all.megabytes, one.megabytes),
		b.printRatio("CPU time", "s", all.CPU, one.CPU))
}

// joinOrder compares the state of one query with two orders of FROM. Joined from left to right, the
// first would pair each buyer with all sellers of a country.
func (b *benchmark) joinOrder(ctx context.Context) error {
	n := b.large / 5
	people := func(name string, rows int) table {
		return table{name: name, columns: "id bigint PRIMARY KEY, country bigint",
			rows: fmt.Sprintf("SELECT range AS id, %s AS country FROM range(%d)", random(10, name), rows)}
	}
	tables := []table{people("buyers", n/10), people("sellers", n/100), {
		name:    "sales",
		columns: "id bigint PRIMARY KEY, buyer bigint, seller bigint, cents bigint",
		rows: fmt.Sprintf("SELECT range AS id, %s AS buyer, %s AS seller, %s AS cents FROM range(%d)",
			random(n/10, "buyer"), random(n/100, "seller"), random(1000, "cents"), n),
	}}
	loadFrom := func(from string) (load, error) {
		query := "SELECT buyers.country, sum(cents) AS cents FROM " + from +
			" WHERE buyers.id = buyer AND sellers.id = seller AND buyers.country = sellers.country GROUP BY 1"
		return b.load(ctx, tables, []string{query})
	}
	worst, err := loadFrom("buyers, sellers, sales")
	if err != nil {
		return err
	}
	best, err := loadFrom("sales, buyers, sellers")
	if err != nil {
		return err
	}
	return b.printRatio("state", "MB", worst.megabytes, best.megabytes)
}
