// Package freshreads measures the time from a commit in PostgreSQL to an answer that includes it,
// and the cost of creating a client view. Application measures that time during edits and
// migrations of a large job, Choices compares Sabot with other ways to keep views current, and InPlace
// measures a view that is kept current in its own database.
//
// Each client increments its own counter, and then reads a view of it with max_staleness = 0. An
// answer that lacks the increment fails the benchmark. The bucket is in memory, behind a model of
// S3.
//
// The job, its readers and a stand-in for Lambda's API share this process. The figures therefore
// omit the network between them, and the time that Lambda takes to dispatch an invocation.
package freshreads

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
)

// Options are the flags of the benchmark.
type Options struct {
	Postgres string `required:"" help:"URL of a PostgreSQL server with wal_level = logical. It gets a temporary database." placeholder:"URL"`
	Clients  []int  `default:"1,8" help:"Numbers of concurrent clients; each is measured."`
	Reads    int    `default:"300" help:"Writes and reads of each client."`
	Views    int    `default:"200" help:"Number of client views beside which another is created."`
	Model    string `default:"fixed" enum:"fixed,s3" help:"The bucket: fixed (30 ms for a read, 80 ms for a write), or s3 (log-normal)."`
	JSON     bool   `help:"Print the figures as JSON."`
}

func (o Options) model() fault.Model {
	if o.Model == "s3" {
		return modelOfS3()
	}
	m := fault.Fixed(30 * time.Millisecond)
	m.Write.Median = 80 * time.Millisecond
	return m
}

func modelOfS3() fault.Model { return fault.S3().WithoutMishaps() }

// Bench measures a running job and a warm function, and prints the figures.
func Bench(ctx context.Context, o Options, w io.Writer) (err error) {
	database, drop, err := createDatabase(ctx, o.Postgres)
	if err != nil {
		return fmt.Errorf("prepare PostgreSQL: %w", err)
	}
	defer func() { err = errors.Join(err, drop()) }()
	j, err := loadJob(ctx, counterScript, database, o.model())
	if err != nil {
		return fmt.Errorf("start the job: %w", err)
	}
	if err := o.measure(ctx, w, "running job", j, j.runContinuously); err != nil {
		return err
	}
	if err := o.measure(ctx, w, "warm function", j, j.serveInvocations); err != nil {
		return err
	}
	return o.measureEdits(ctx, w, j)
}

// measure runs all numbers of clients against one kind of deployment.
func (o Options) measure(ctx context.Context, w io.Writer, name string, j *job,
	deploy func(context.Context) (stop func() error, _ error)) (err error) {
	stop, err := deploy(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	defer func() { err = errors.Join(err, stop()) }()
	db := session.Open(session.Options{Bucket: j.bucket, Timeout: time.Minute})
	defer db.Close()
	if _, err := writeAndRead(ctx, j.database, db, 0, 1); err != nil { // fills the caches
		return fmt.Errorf("%s: %w", name, err)
	}
	for _, clients := range o.Clients {
		times := make([]float64, clients*o.Reads)
		group, groupCtx := errgroup.WithContext(ctx)
		for id := range clients {
			group.Go(func() error {
				own, err := writeAndRead(groupCtx, j.database, db, id, o.Reads)
				copy(times[id*o.Reads:], own)
				return err
			})
		}
		label := fmt.Sprintf("%s, %s", name, english.Plural(clients, "client", ""))
		if err := group.Wait(); err != nil {
			return fmt.Errorf("%s: %w", label, err)
		}
		err := errors.Join(
			report.Print(w, o.JSON, label+": median", "ms", report.Median(times)),
			report.Print(w, o.JSON, label+": p99", "ms", report.Quantile(times, 0.99)))
		if err != nil {
			return err
		}
	}
	return nil
}

// writeAndRead is one client. It returns the milliseconds from each commit to its answer.
func writeAndRead(ctx context.Context, database string, db *session.DB, id, reads int) (times []float64, _ error) {
	conn, err := pgx.Connect(ctx, database)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	const increment = `INSERT INTO counters VALUES ($1, 1)
		ON CONFLICT (id) DO UPDATE SET n = counters.n + 1 RETURNING n`
	query := fmt.Sprintf("SET max_staleness = 0; SELECT n FROM bench.totals WHERE id = %d", id)
	sess := db.Session()
	for range reads {
		var written int
		if err := conn.QueryRow(ctx, increment, id).Scan(&written); err != nil {
			return nil, err
		}
		committed := time.Now()
		var answer strings.Builder
		if err := sess.Run(ctx, "client", query, session.CSV(&answer)); err != nil {
			return nil, err
		}
		times = append(times, time.Since(committed).Seconds()*1e3)
		if answer.String() != fmt.Sprintf("n\n%d\n", written) {
			return nil, fmt.Errorf("client %d has written %d, but reads %q", id, written, answer.String())
		}
		// Without a pause, all clients would fall into step with the job's rounds.
		if err := clock.Real().Sleep(ctx, rand.N(maxPause)); err != nil {
			return nil, err
		}
	}
	return times, nil
}

const maxPause = 50 * time.Millisecond

// createDatabase returns the URL of a new database with the table of counters.
func createDatabase(ctx context.Context, server string) (database string, drop func() error, _ error) {
	address, err := url.Parse(server)
	if err != nil {
		return "", nil, err
	}
	name := fmt.Sprint("sabot_fresh_", os.Getpid())
	address.Path = "/" + name
	if err := execute(ctx, server, "CREATE DATABASE "+name); err != nil {
		return "", nil, err
	}
	drop = func() error {
		// The slot may still be active, because the server notices a disconnect only after a
		// moment.
		return execute(context.WithoutCancel(ctx), server,
			"SELECT pg_terminate_backend(active_pid, 10000) FROM pg_replication_slots WHERE database = '"+name+"'",
			"DROP DATABASE "+name+" WITH (FORCE)")
	}
	if err := execute(ctx, address.String(), "CREATE TABLE counters (id int PRIMARY KEY, n int)"); err != nil {
		return "", nil, errors.Join(err, drop())
	}
	return address.String(), drop, nil
}

func execute(ctx context.Context, database string, statements ...string) error {
	conn, err := pgx.Connect(ctx, database)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	for _, statement := range statements {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}
