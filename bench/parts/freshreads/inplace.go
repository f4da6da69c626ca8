package freshreads

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/cli/inplace"
	"github.com/sabot-stream/sabot/internal/cli/survey"
)

// InPlace measures a materialized view that a migration has turned into a table, with the job's bucket on the
// model of S3. The view has a row for each customer. The CPU times are those of the whole server, less what
// the same updates cost it without a job. They include decoding, the job's writes and a share of vacuum.
type InPlace struct {
	Postgres string        `required:"" help:"URL of an idle PostgreSQL server on this machine, with wal_level = logical. It gets a temporary database." placeholder:"URL"`
	Orders   int           `default:"5000000" help:"Number of orders. There are a tenth as many customers."`
	Period   time.Duration `default:"30s" help:"Duration of each measurement."`
	JSON     bool          `help:"Print the figures as JSON."`
}

const (
	inPlaceQuery = "SELECT customer, name, count(*) AS n, sum(cents) AS cents FROM orders " +
		"JOIN customers c ON c.id = customer GROUP BY 1, 2"
	inPlaceScript = `CREATE MIRROR shop FROM (connector = 'postgres', url = '${PGURL}', create = true)
		TO (connector = 'postgres', url = '${PGURL}', table = 'public.{table}') WITH (views = ARRAY['sabot_public.*']);`
	refreshTotals = "CALL sabot.refresh('totals')"

	transactionRate = 50 // per second
	// vacuumFraction is the default of autovacuum_vacuum_scale_factor.
	vacuumFraction = 0.2
)

// changedPerMinute has the fractions of the orders at which the cost is measured. The last two are far apart,
// because they give the slope of the cost, and the cost of checkpoints hides that of a few rows.
var changedPerMinute = []float64{0, 0.001, 0.1}

// Bench prints the figures. It fails if the table ends with other rows than its query.
func (o InPlace) Bench(ctx context.Context, w io.Writer) error {
	return Choices{Postgres: o.Postgres, Orders: o.Orders}.inShop(ctx, func(s *shop) (err error) {
		b := &inPlaceRun{InPlace: o, shop: s, w: w}
		// Autovacuum would run for some measurements, and not for others.
		_, err = s.conn.Exec(ctx, "CREATE MATERIALIZED VIEW totals WITH (autovacuum_enabled = off) AS "+inPlaceQuery+
			"; CREATE UNIQUE INDEX ON totals (customer); ALTER TABLE orders SET (autovacuum_enabled = off); ANALYZE totals")
		if err != nil {
			return err
		}
		plain, err := b.measureRates(ctx, "SELECT")
		if err != nil {
			return err
		}
		refresh, err := s.measureStatements(ctx, "REFRESH MATERIALIZED VIEW CONCURRENTLY totals")
		if err := errors.Join(err, b.print("REFRESH CONCURRENTLY", "s", refresh), b.migrate(ctx)); err != nil {
			return err
		}
		j, err := loadJob(ctx, inPlaceScript, s.database, modelOfS3())
		if err != nil {
			return err
		}
		// A job on S3 has a disk cache by default.
		if j.cacheDir, err = os.MkdirTemp("", "sabot-in-place-"); err != nil {
			return err
		}
		defer os.RemoveAll(j.cacheDir)
		stop, err := j.runContinuously(ctx)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, stop()) }()
		return errors.Join(b.measureCosts(ctx, plain, refresh), b.measureLatencies(ctx), b.verify(ctx))
	})
}

// inPlaceRun is one call of InPlace.Bench.
type inPlaceRun struct {
	InPlace
	shop *shop
	w    io.Writer
}

func (b *inPlaceRun) print(name, unit string, value float64) error {
	return report.Print(b.w, b.JSON, name, unit, value)
}

func (b *inPlaceRun) migrate(ctx context.Context) error {
	found, err := survey.InPlace(ctx, b.shop.database, "bench", "shop")
	if err != nil {
		return err
	}
	migration, err := inplace.Plan(ctx, b.shop.database, "bench", found)
	if err != nil {
		return err
	}
	up, err := migration.Up()
	if err != nil {
		return err
	}
	return execute(ctx, b.shop.database, up)
}

// write changes a fraction of the orders in each minute, in transactionRate transactions a second, until ctx ends.
func (b *inPlaceRun) write(ctx context.Context, fraction float64) error {
	conn, err := pgx.Connect(ctx, b.shop.database)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	ticker := time.NewTicker(time.Second / transactionRate)
	defer ticker.Stop()
	for due := 0.0; ctx.Err() == nil; <-ticker.C {
		var ids []int
		for due += fraction * float64(b.Orders) / 60 / transactionRate; due >= 1; due-- {
			ids = append(ids, 1+rand.IntN(b.Orders))
		}
		if ids == nil {
			continue
		}
		const update = "UPDATE orders SET cents = cents + 1 WHERE id = ANY ($1)"
		if _, err := conn.Exec(context.WithoutCancel(ctx), update, ids); err != nil {
			return err
		}
	}
	return nil
}

// measureRates returns the server's CPU seconds per minute for each of changedPerMinute. Each measurement ends
// with the statement finish, which must wait for the work that the writes have caused.
func (b *inPlaceRun) measureRates(ctx context.Context, finish string) (costs []float64, _ error) {
	for _, fraction := range changedPerMinute {
		seconds, err := b.shop.measure(func() error {
			period, cancel := context.WithTimeout(ctx, b.Period)
			defer cancel()
			if err := b.write(period, fraction); err != nil {
				return err
			}
			_, err := b.shop.conn.Exec(ctx, finish)
			return err
		})
		if err != nil {
			return nil, err
		}
		costs = append(costs, seconds/b.Period.Minutes())
	}
	return costs, nil
}

func (b *inPlaceRun) measureCosts(ctx context.Context, plain []float64, refresh float64) error {
	if _, err := b.shop.conn.Exec(ctx, refreshTotals); err != nil {
		return err
	}
	costs, err := b.measureRates(ctx, refreshTotals)
	if err != nil {
		return err
	}
	// Autovacuum visits the table whenever a fraction of its rows has changed.
	rows := float64(b.Orders / 10)
	_, err = b.shop.conn.Exec(ctx, "UPDATE totals SET n = n WHERE random() < $1", vacuumFraction)
	if err != nil {
		return err
	}
	vacuum, err := b.shop.measureStatements(ctx, "VACUUM ANALYZE totals")
	for i, fraction := range changedPerMinute {
		costs[i] += vacuum*fraction*float64(b.Orders)/(vacuumFraction*rows) - plain[i]
		costs[i] = max(0, costs[i]) // In a short run, the difference of two measurements may be mere noise.
		err = errors.Join(err, b.print(fmt.Sprintf("%g %% changed each minute", 100*fraction), "s/min", costs[i]))
	}
	slope := (costs[2] - costs[1]) / (changedPerMinute[2] - changedPerMinute[1])
	if slope <= 0 { // The run was too short to show how the cost grows.
		return err
	}
	// For a small table, REFRESH costs less than a job that gets no changes at all.
	breakEven := max(0, changedPerMinute[1]+(refresh-costs[1])/slope)
	return errors.Join(err, b.print("break-even, extrapolated", "%/min", 100*breakEven))
}

// measureLatencies times the way of a commit into the table, first without a refresh, and then with one.
func (b *inPlaceRun) measureLatencies(ctx context.Context) error {
	period, cancel := context.WithCancel(ctx)
	var writing errgroup.Group
	writing.Go(func() error { return b.write(period, transactionRate*60/float64(b.Orders)) })
	commits, err := b.timeCommits(ctx, b.awaitRow)
	refreshes, refreshErr := b.timeCommits(ctx, func(ctx context.Context, _ int) error {
		_, err := b.shop.conn.Exec(ctx, refreshTotals)
		return err
	})
	cancel()
	if err := errors.Join(err, refreshErr, writing.Wait()); err != nil {
		return err
	}
	return errors.Join(
		b.print("commit to table, median", "ms", commits[len(commits)/2]),
		b.print("commit to table, p99", "ms", commits[len(commits)*99/100]),
		b.print("refresh, median", "ms", refreshes[len(refreshes)/2]),
		b.print("refresh, p99", "ms", refreshes[len(refreshes)*99/100]))
}

// timeCommits renames a customer again and again, and returns the sorted milliseconds that await has taken.
func (b *inPlaceRun) timeCommits(ctx context.Context, await func(context.Context, int) error) (times []float64, _ error) {
	for end := time.Now().Add(2 * b.Period); time.Now().Before(end); {
		// A commit must fall at a random point between two checkpoints.
		if err := clock.Real().Sleep(ctx, rand.N(time.Second)); err != nil {
			return nil, err
		}
		n := rand.Int()
		const rename = "UPDATE customers SET name = $1::bigint::text WHERE id = (SELECT customer FROM orders WHERE id = 1)"
		if _, err := b.shop.conn.Exec(ctx, rename, n); err != nil {
			return nil, err
		}
		began := time.Now()
		if err := await(ctx, n); err != nil {
			return nil, err
		}
		times = append(times, time.Since(began).Seconds()*1000)
	}
	slices.Sort(times)
	return times, nil
}

func (b *inPlaceRun) awaitRow(ctx context.Context, name int) error {
	const query = "SELECT name = $1::bigint::text FROM totals WHERE customer = (SELECT customer FROM orders WHERE id = 1)"
	for {
		var hasArrived bool
		if err := b.shop.conn.QueryRow(ctx, query, name).Scan(&hasArrived); hasArrived || err != nil {
			return err
		}
		if err := clock.Real().Sleep(ctx, 5*time.Millisecond); err != nil {
			return err
		}
	}
}

func (b *inPlaceRun) verify(ctx context.Context) error {
	return execute(ctx, b.shop.database, refreshTotals, fmt.Sprintf(`DO $$ BEGIN ASSERT NOT EXISTS (
		(TABLE totals EXCEPT ALL %s) UNION ALL (%[1]s EXCEPT ALL TABLE totals)), 'the table differs from its query'; END $$`,
		inPlaceQuery))
}
