package cliffs

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/sabot-stream/sabot/bench/process"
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
			// The rows expire after their own commit, and early enough for another one within the minute.
			insert := "CREATE TABLE old AS " + rows(100, "30 * 86400e6 - 20e6 - range * 3e5") + "; INSERT INTO orders FROM old"
			if err := r.stage(ctx, "orders", "parquet", insert, "FROM old"); err != nil {
				return err
			}
			if _, err := r.commit(ctx); err != nil {
				return err
			}
			used, err := r.cpuDuring(time.Minute)
			if err != nil {
				return err
			}
			return b.printRatio("a minute over building", "s", used, built.CPU)
		})
	})
}

// cpuDuring waits, and returns the CPU time in seconds that the process has used meanwhile.
func (r runningJob) cpuDuring(d time.Duration) (float64, error) {
	before, err := process.CPUTime(r.pid)
	if err != nil {
		return 0, err
	}
	if err := r.await(d, func() bool { return true }); err != nil {
		return 0, err
	}
	after, err := process.CPUTime(r.pid)
	return after - before, err
}
