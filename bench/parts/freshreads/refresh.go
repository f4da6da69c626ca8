package freshreads

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

// measureRefreshes compares the CPU time of keeping all views current for a period with that of
// refreshing them once in PostgreSQL. It prints the medians of three periods.
//
// Sabot is charged for this whole process, which also sends the transactions and simulates S3, and for
// PostgreSQL's WAL sender. The refreshes are not concurrent, which is cheaper, but blocks readers.
func (a *application) measureRefreshes(ctx context.Context, w io.Writer) (err error) {
	conn, err := pgx.Connect(ctx, a.database)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	// The time of parallel workers would go uncounted.
	create := "SET max_parallel_workers_per_gather = 0; SET work_mem = '256MB'; SET jit = off; ANALYZE; CREATE SCHEMA bench;"
	refresh := ""
	for i, query := range a.queries {
		create += fmt.Sprintf("CREATE MATERIALIZED VIEW bench.v%d AS %s;", i, query)
		refresh += fmt.Sprintf("REFRESH MATERIALIZED VIEW bench.v%d;", i)
	}
	if _, err := conn.Exec(ctx, create); err != nil {
		return err
	}
	var sender int
	const ofSlot = "SELECT active_pid FROM pg_replication_slots WHERE database = current_database()"
	if err := conn.QueryRow(ctx, ofSlot).Scan(&sender); err != nil {
		return fmt.Errorf("find the WAL sender: %w", err)
	}
	var isOver atomic.Bool
	var writes errgroup.Group
	writes.Go(func() error { return a.transact(ctx, &isOver) })
	defer func() {
		isOver.Store(true)
		err = errors.Join(err, writes.Wait())
	}()
	ours, err := medianCPU(func() error { return clock.Real().Sleep(ctx, a.Refresh) }, os.Getpid(), sender)
	if err != nil {
		return err
	}
	theirs, err := medianCPU(func() error {
		_, err := conn.Exec(ctx, refresh)
		return err
	}, int(conn.PgConn().PID()))
	if err != nil {
		return err
	}
	return errors.Join(
		report.Print(w, a.JSON, "period", "s", a.Refresh.Seconds()),
		report.Compare(w, a.JSON, "CPU time", ours, theirs))
}

// medianCPU calls f three times, and returns the median of the seconds that some processes use meanwhile.
func medianCPU(f func() error, pids ...int) (float64, error) {
	used := func() (sum float64, _ error) {
		for _, pid := range pids {
			seconds, err := process.CPUTime(pid)
			if err != nil {
				return 0, err
			}
			sum += seconds
		}
		return sum, nil
	}
	var times []float64
	for range 3 {
		before, errBefore := used()
		err := f()
		after, errAfter := used()
		if err := errors.Join(errBefore, err, errAfter); err != nil {
			return 0, err
		}
		times = append(times, after-before)
	}
	return report.Median(times), nil
}
