package cliffs

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// clock compares the CPU time of a minute in which 100 rows leave the last 30 days with that of building the view.
func (b *benchmark) clock(ctx context.Context) error {
	rows := func(count int, age string) string {
		return fmt.Sprintf("SELECT %s AS store, now() - to_microseconds((%s)::bigint) AS placed FROM range(%d)",
			random(1000, "s"), age, count)
	}
	orders := table{name: "orders", columns: "store bigint, placed timestamptz", appendOnly: true,
		rows: rows(5*b.large, random(29*86400e6, "t"))}
	query := "SELECT store, count(*) FILTER (WHERE placed > now() - INTERVAL '720 hours') AS n FROM orders GROUP BY store"
	return b.withJob(ctx, []table{orders}, []string{query}, func(j *job) error {
		j.script = strings.Replace(j.script, "200ms", "5s", 1) // listing the folder would dominate
		built, err := j.catchUp(ctx)
		if err != nil {
			return err
		}
		return j.whileRunningWith(ctx, nil, func(r runningJob) error {
			// The first changes also trigger the compactions that the build has left.
			for _, minute := range []string{"first", "second", "third"} {
				// The rows expire after their own commit, and early enough for another one within the minute.
				used, err := r.minuteAfter(ctx, rows(100, "30 * 86400e6 - 20e6 - range * 3e5"))
				if err == nil {
					err = b.printRatio(minute+" minute over building", "s", used, built.CPU)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
	})
}

// minuteAfter commits new orders, and returns the CPU time in seconds that the process uses in the next minute.
func (r runningJob) minuteAfter(ctx context.Context, orders string) (float64, error) {
	insert := "CREATE OR REPLACE TABLE added AS " + orders + "; INSERT INTO orders FROM added"
	if err := r.stage(ctx, "orders", "parquet", insert, "FROM added"); err != nil {
		return 0, err
	}
	if _, err := r.commit(ctx); err != nil {
		return 0, err
	}
	before, err := r.CPUTime()
	if err != nil {
		return 0, err
	}
	if err := r.Await(time.Minute, func() bool { return true }); err != nil {
		return 0, err
	}
	after, err := r.CPUTime()
	return after - before, err
}
