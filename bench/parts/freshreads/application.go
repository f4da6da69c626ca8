package freshreads

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/bench/parts/lookups"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/objstore/file"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// Application measures how much an edit or a migration delays the readers of an unrelated view.
type Application struct {
	Postgres string        `required:"" help:"URL of a PostgreSQL server with wal_level = logical. It gets a temporary database." placeholder:"URL"`
	Rows     int           `default:"3000000" help:"Rows of the tables that the views read."`
	Views    int           `default:"20" help:"Number of views."`
	Rate     int           `default:"50" help:"Transactions per second."`
	Reads    int           `help:"Instead of edits, measure this many warm reads of each kind. PostgreSQL must run on this machine." placeholder:"N"`
	Follow   []int         `help:"Instead of edits, measure a server with each of these numbers of subscribers." placeholder:"N"`
	Soak     time.Duration `help:"Instead of measuring edits, look for leaks and wrong rows for this long, with kills, migrations and changing views." placeholder:"DURATION"`
	Sabot    string        `default:"bin/sabot" help:"Path of the sabot program, for --soak."`
	Profile  string        `help:"File for the CPU profile of the server of --reads or --follow."`
	JSON     bool          `help:"Print the figures as JSON."`
}

// The parameter is the number of orders. No view reads orders.channel or visits at first.
const applicationTables = `
CREATE TABLE orders (id int PRIMARY KEY, customer int, status int, channel int);
CREATE TABLE items (id int PRIMARY KEY, order_id int, product int, cents int);
CREATE TABLE visits (id int PRIMARY KEY, page int);
INSERT INTO orders SELECT i, i %% 10007, i %% 5, i %% 7 FROM generate_series(1, %[1]d) i;
INSERT INTO items SELECT i, (i + 1) / 2, i %% 1009, i %% 997 FROM generate_series(1, 2 * %[1]d) i;
INSERT INTO visits SELECT i, i %% 101 FROM generate_series(1, %[1]d) i`

const applicationScript = `
SET client_views = true;
CREATE MIRROR app FROM (connector = 'postgres', url = '${PGURL}', create = true) WITH (tables = ARRAY['public.*']);
CREATE MATERIALIZED VIEW totals AS SELECT id, sum(n) AS n FROM counters GROUP BY id;`

// applicationQuery returns one of a series of queries. Each has the columns k and n.
func applicationQuery(i int) string {
	queries := []string{
		"SELECT product AS k, sum(cents) AS n FROM items WHERE product <> %d GROUP BY 1",
		"SELECT customer AS k, count(*) AS n FROM orders WHERE status > 0 AND customer <> %d GROUP BY 1",
		"SELECT customer AS k, sum(cents) AS n FROM orders o JOIN items ON order_id = o.id WHERE product %% 20 = %d GROUP BY 1",
		"SELECT id AS k, status AS n FROM orders WHERE customer %% 20 = %d",
	}
	return fmt.Sprintf(queries[i%len(queries)], i)
}

// Bench prints the figures of each operation. It fails if a view ends with other rows than its query
// has in PostgreSQL. program is as for lookups.Bench.
func (o Application) Bench(ctx context.Context, program []string, w io.Writer) (err error) {
	if o.Rows < 3 || o.Views < 1 || o.Rate < 1 {
		return errors.New("--rows must be at least 3, and --views and --rate at least 1")
	}
	if o.Reads > 0 && (o.Rows < 3000 || o.Views < 4) {
		return errors.New("with --reads, --rows must be at least 3000, and --views at least 4")
	}
	if o.Follow != nil && (slices.Min(o.Follow) < 1 || slices.Max(o.Follow) > min(o.Rows/3, followedRows)) {
		return fmt.Errorf("--follow must be between 1 and a third of --rows, and at most %d", followedRows)
	}
	database, drop, err := createDatabase(ctx, o.Postgres)
	if err != nil {
		return fmt.Errorf("prepare PostgreSQL: %w", err)
	}
	defer func() { err = errors.Join(err, drop()) }()
	a := &application{Application: o, database: database, orders: o.Rows / 3}
	if err := execute(ctx, database, fmt.Sprintf(applicationTables, a.orders)); err != nil {
		return fmt.Errorf("prepare PostgreSQL: %w", err)
	}
	script := applicationScript
	for i := range o.Views {
		script += fmt.Sprintf("\nCREATE MATERIALIZED VIEW v%d AS %s;", i, applicationQuery(i))
		a.queries = append(a.queries, applicationQuery(i))
	}
	dir, err := os.MkdirTemp("", "sabot-app-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if o.Soak > 0 {
		return a.soak(ctx, script, dir, w)
	}
	store, folder := objstore.Bucket(mem.New()), filepath.Join(dir, "bucket")
	if o.Reads > 0 {
		script += "\nCREATE MATERIALIZED VIEW small AS " + smallQuery + ";"
	}
	if o.Follow != nil {
		script += fmt.Sprintf("\nCREATE MATERIALIZED VIEW followed AS SELECT id, status FROM orders WHERE id <= %d;",
			followedRows)
	}
	if o.Reads > 0 || o.Follow != nil { // The server is another process.
		if store, err = file.Open(folder, file.Options{}); err != nil {
			return err
		}
	}
	defer store.Close()
	j, err := loadJobInto(ctx, store, script, database, modelOfS3())
	if err != nil {
		return fmt.Errorf("start the job: %w", err)
	}
	j.cacheDir = filepath.Join(dir, "cache") // By default, a job on S3 has a disk cache.
	stop, err := j.runContinuously(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	a.db = session.Open(session.Options{Bucket: j.bucket, Timeout: time.Hour})
	defer a.db.Close()
	if _, err := writeAndRead(ctx, database, a.db, 0, 1); err != nil { // waits for the start
		return err
	}
	if o.Reads > 0 {
		return errors.Join(a.measureReads(ctx, folder, program, w), a.verify(ctx))
	}
	if o.Follow != nil {
		return errors.Join(a.measureSubscribers(ctx, folder, program, w), a.verify(ctx))
	}
	for _, op := range a.operations() {
		if err := a.measure(ctx, w, op); err != nil {
			return fmt.Errorf("%s: %w", op.name, err)
		}
	}
	return a.verify(ctx)
}

// application is a running job with its database.
type application struct {
	Application
	database string
	orders   int
	db       *session.DB
	queries  []string // of the views v0, v1 and so on
}

// operation is a step of the application's engineers. It returns when its own views are current.
type operation struct {
	name string
	run  func(context.Context) error
}

func (a *application) operations() []operation {
	return []operation{
		{"build", a.create("SELECT status AS k, sum(cents) AS n FROM orders o JOIN items ON order_id = o.id GROUP BY 1")},
		{"new column", a.create("SELECT channel AS k, count(*) AS n FROM orders GROUP BY 1")},
		{"new table and a second edit", overlap(
			a.create("SELECT page AS k, count(*) AS n FROM visits GROUP BY 1"),
			a.create("SELECT id AS k, n + 1 AS n FROM counters"))},
		{"migration", a.migrate},
	}
}

// create reserves the name of a view, and returns the function that creates it.
func (a *application) create(query string) func(context.Context) error {
	statement := fmt.Sprintf("CREATE MATERIALIZED VIEW bench.v%d AS %s", len(a.queries), query)
	a.queries = append(a.queries, query)
	return func(ctx context.Context) error {
		_, err := a.ask(ctx, statement)
		return err
	}
}

// overlap starts the second function a second after the first.
func overlap(first, second func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		done := make(chan error)
		go func() { done <- first(ctx) }()
		return errors.Join(clock.Real().Sleep(ctx, time.Second), second(ctx), <-done)
	}
}

func (a *application) migrate(ctx context.Context) error {
	if err := execute(ctx, a.database, "ALTER TABLE items ALTER cents TYPE bigint"); err != nil {
		return err
	}
	_, err := a.ask(ctx, "REFRESH MATERIALIZED VIEW bench.v0")
	return err
}

// ask returns the rows of a script as CSV.
func (a *application) ask(ctx context.Context, script string) (string, error) {
	var answer strings.Builder
	err := a.db.Session().Run(ctx, "client", script, session.CSV(&answer))
	return answer.String(), err
}

// measure runs an operation beside the transactions, a fresh reader and a plain reader.
func (a *application) measure(ctx context.Context, w io.Writer, op operation) error {
	var isOver atomic.Bool
	var took time.Duration
	var fresh []float64
	var failed float64
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		defer isOver.Store(true)
		began := time.Now()
		err := op.run(ctx)
		took = time.Since(began)
		return err
	})
	group.Go(func() error { return a.transact(ctx, &isOver) })
	group.Go(func() error {
		for {
			times, err := writeAndRead(ctx, a.database, a.db, 0, 1)
			fresh = append(fresh, times...)
			if err != nil || isOver.Load() {
				return err
			}
		}
	})
	group.Go(func() error {
		for !isOver.Load() && clock.Real().Sleep(ctx, maxPause) == nil {
			if _, err := a.ask(ctx, fmt.Sprintf("SELECT n FROM bench.v%d WHERE k = 1", rand.N(a.Views))); err != nil {
				failed++
			}
		}
		return nil
	})
	if err := group.Wait(); err != nil {
		return err
	}
	return errors.Join(
		report.Print(w, a.JSON, op.name+": elapsed time", "s", took.Seconds()),
		report.Print(w, a.JSON, op.name+": median fresh read", "ms", report.Median(fresh)),
		report.Print(w, a.JSON, op.name+": slowest fresh read", "ms", slices.Max(fresh)),
		report.Print(w, a.JSON, op.name+": failed plain reads", "reads", failed))
}

const smallQuery = "SELECT product % 20 AS k, sum(cents) AS n FROM items GROUP BY 1"

// measureReads compares reads with PostgreSQL, first without and then beside the transactions.
func (a *application) measureReads(ctx context.Context, bucket string, program []string, w io.Writer) error {
	copies := "CREATE SCHEMA bench"
	for name, query := range map[string]string{"v1": a.queries[1], "v3": a.queries[3], "small": smallQuery} {
		copies += fmt.Sprintf("; CREATE TABLE bench.%s AS %s; ALTER TABLE bench.%[1]s ADD PRIMARY KEY (k); "+
			"ANALYZE bench.%[1]s", name, query)
	}
	if err := execute(ctx, a.database, copies); err != nil {
		return err
	}
	reads := lookups.Reads{Label: "idle", Postgres: a.database, Bucket: bucket, Network: modelOfS3(), Count: a.Reads,
		Program: program, Profile: a.Profile, JSON: a.JSON}
	reads.Queries = []lookups.Query{
		{Name: "by key", SQL: "SELECT k, n FROM bench.v3 WHERE k = $1", Rows: 1},
		{Name: "small view", SQL: "SELECT k, n FROM bench.small ORDER BY k", Rows: 20},
		{Name: "filter", SQL: "SELECT k, n FROM bench.v1 WHERE n > 0 AND k <> $1 ORDER BY n, k LIMIT 10", Rows: 10},
		{Name: "join", SQL: "SELECT a.n, b.n FROM bench.v3 a LEFT JOIN bench.v1 b ON b.k = a.k WHERE a.k = $1", Rows: 1},
	}
	for k := 3; k < min(a.orders, 10_000); k += 20 {
		reads.Keys = append(reads.Keys, k)
	}
	if err := reads.Bench(ctx, w); err != nil {
		return err
	}
	var isOver atomic.Bool
	var writes errgroup.Group
	writes.Go(func() error { return a.transact(ctx, &isOver) })
	reads.Label = "with writes"
	err := reads.Bench(ctx, w)
	isOver.Store(true)
	return errors.Join(err, writes.Wait())
}

const followedRows = 100_000

// measureSubscribers changes one row at a time, so that only one subscriber has anything to do.
func (a *application) measureSubscribers(ctx context.Context, bucket string, program []string, w io.Writer) error {
	subscribers := lookups.Subscribers{Bucket: bucket, Network: modelOfS3(), Changes: 30, Program: program,
		Profile: a.Profile, JSON: a.JSON, Query: "SELECT id, status FROM bench.followed WHERE id = %d"}
	subscribers.Change = func(ctx context.Context) error {
		return execute(ctx, a.database, "UPDATE orders SET status = (status + 1) % 5 WHERE id = 1")
	}
	for _, n := range a.Follow {
		if err := subscribers.Bench(ctx, n, w); err != nil {
			return err
		}
	}
	return nil
}

// transact changes random orders with one of their items.
func (a *application) transact(ctx context.Context, isOver *atomic.Bool) error {
	const change = `WITH item AS (UPDATE items SET cents = cents + 1 WHERE id = 2 * $1)
		UPDATE orders SET status = (status + 1) % 5 WHERE id = $1`
	return a.repeat(ctx, isOver, change, func() []any { return []any{1 + rand.N(a.orders)} })
}

// repeat runs a statement in PostgreSQL at the rate of the transactions.
func (a *application) repeat(ctx context.Context, isOver *atomic.Bool, statement string, arguments func() []any) error {
	conn, err := pgx.Connect(ctx, a.database)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	for due := time.Tick(time.Second / time.Duration(a.Rate)); !isOver.Load(); <-due {
		if _, err := conn.Exec(ctx, statement, arguments()...); err != nil {
			return err
		}
	}
	return nil
}

// verify compares a checksum of each view with that of its query in PostgreSQL.
func (a *application) verify(ctx context.Context) error {
	conn, err := pgx.Connect(ctx, a.database)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	const checksum = "SELECT coalesce(sum((k + 1)::bigint * (n + 1)), 0)::bigint AS checksum FROM "
	for i, query := range a.queries {
		var want int64
		if err := conn.QueryRow(ctx, checksum+"("+query+") q").Scan(&want); err != nil {
			return err
		}
		got, err := a.ask(ctx, fmt.Sprintf("SET max_staleness = 0; %s bench.v%d", checksum, i))
		if err != nil {
			return err
		}
		if got != fmt.Sprintf("checksum\n%d\n", want) {
			return fmt.Errorf("the view of %s has %q, want %d", query, got, want)
		}
	}
	return nil
}
