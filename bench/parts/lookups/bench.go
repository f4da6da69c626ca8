// Package lookups measures lookups by key and by an indexed column through the Postgres wire
// protocol, compared with PostgreSQL. It also measures COPY, and the memory of a server with many
// clients.
//
// Both servers store the same rows. One client sends them the same random keys in alternating
// rounds, and checks each answer. A first pass over the keys fills the caches, and is reported
// separately. Only the CPU time of the servers counts. It is read from /proc, so they must run on
// this machine.
package lookups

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
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// Options are the flags of the benchmark.
type Options struct {
	Postgres string `required:"" help:"URL of a PostgreSQL database on this machine. It gets a temporary table." placeholder:"URL"`
	Rows     int    `default:"1000000" help:"Number of rows in the view and in the table."`
	Lookups  int    `default:"10000" help:"Number of lookups in each pass over the keys."`
	Clients  int    `default:"200" help:"Number of connections that read at the same time."`
	Profile  string `help:"File for the CPU profile of Sabot's server."`
	JSON     bool   `help:"Print the figures as JSON."`
}

// rounds is how often a pass alternates between the servers.
const rounds = 10

// pass is a way to send a lookup. A simple query has its value in its text.
type pass struct {
	name    string
	mode    pgx.QueryExecMode
	byIndex bool // it names the row's cents instead of its key
}

var passes = []pass{
	{"first pass", pgx.QueryExecModeSimpleProtocol, false},
	{"simple", pgx.QueryExecModeSimpleProtocol, false},
	{"prepared", pgx.QueryExecModeCacheStatement, false},
	{"by index, first pass", pgx.QueryExecModeSimpleProtocol, true},
	{"by index, simple", pgx.QueryExecModeSimpleProtocol, true},
	{"by index, prepared", pgx.QueryExecModeCacheStatement, true},
}

// centsOf differs for all keys below its modulus, which is prime.
func centsOf(who int64) int64 { return who * 15_485_863 % 1_000_000_007 }

// Bench loads both servers, runs the passes and prints the figures. Program is the command that calls
// Serve.
func Bench(ctx context.Context, o Options, program []string, w io.Writer) (err error) {
	if o.Rows <= 0 || o.Lookups < rounds {
		return fmt.Errorf("--rows must be positive, and --lookups at least %d", rounds)
	}
	dir, err := os.MkdirTemp("", "sabot-lookups-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	var rows []byte
	for who := range int64(o.Rows) {
		rows = fmt.Appendf(rows, "%d,%d\n", who, centsOf(who))
	}
	postgres, err := loadPostgres(ctx, o.Postgres, string(rows))
	if err != nil {
		return fmt.Errorf("load PostgreSQL: %w", err)
	}
	defer postgres.conn.Close(ctx)
	bucket, err := runJob(ctx, dir, string(rows))
	if err != nil {
		return err
	}
	sabot, err := startServer(ctx, program, request{Bucket: bucket, Profile: o.Profile})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, sabot.stop(ctx)) }()
	keys, random := make([]int64, o.Lookups), rand.New(rand.NewPCG(1, 1))
	for i := range keys {
		keys[i] = random.Int64N(int64(o.Rows))
	}
	for _, pass := range passes {
		ours, theirs, requests, err := compare(ctx, sabot, postgres, pass, keys)
		if err != nil {
			return fmt.Errorf("%s: %w", pass.name, err)
		}
		n := float64(len(keys))
		if err := errors.Join(
			report.Print(w, o.JSON, pass.name+": CPU time", "µs/lookup", ours/n*1e6),
			report.Print(w, o.JSON, pass.name+": CPU time of PostgreSQL", "µs/lookup", theirs/n*1e6),
			report.Print(w, o.JSON, pass.name+": CPU time over PostgreSQL's", "x", ours/theirs),
			report.Print(w, o.JSON, pass.name+": requests", "1/lookup", float64(requests)/n),
		); err != nil {
			return err
		}
	}
	if err := compareCopies(ctx, o, sabot, postgres, w); err != nil {
		return err
	}
	return measureCrowd(ctx, o, sabot, keys, w)
}

// compare sends all keys to both servers. It returns their CPU times in seconds, and Sabot's requests.
func compare(ctx context.Context, sabot *child, postgres client, p pass, keys []int64) (
	ours, theirs float64, requests int64, err error) {
	before, _, err := sabot.usage()
	if err != nil {
		return 0, 0, 0, err
	}
	for part := range slices.Chunk(keys, len(keys)/rounds) {
		a, errSabot := sabot.lookUp(ctx, p, part)
		b, errPostgres := postgres.lookUp(ctx, p, part)
		if err := errors.Join(errSabot, errPostgres); err != nil {
			return 0, 0, 0, err
		}
		ours, theirs = ours+a, theirs+b
	}
	after, _, err := sabot.usage()
	return ours, theirs, after - before, err
}

// runJob stores the rows as the view shop.spend, and returns the bucket.
func runJob(ctx context.Context, dir, rows string) (bucket string, err error) {
	input, bucket := filepath.Join(dir, "events.csv"), filepath.Join(dir, "bucket")
	if err := os.WriteFile(input, []byte("who,cents\n"+rows), 0o600); err != nil {
		return "", err
	}
	job := sqljob.Parse("shop.sql", `
		create table events (who bigint, cents bigint) with (connector = 'file', url = '${INPUT}');
		create materialized view spend as select who, sum(cents)::bigint cents from events group by who;
		create index on spend (cents)`,
		map[string]string{"INPUT": input})
	_, err = run.Run(ctx, job, run.Options{Bucket: bucket})
	return bucket, err
}

// client is a connection that has a relation spend in its search path.
type client struct {
	conn *pgx.Conn
	pid  int // of the process that serves it
}

// loadPostgres stores the rows in a temporary table, with enough buffers to hold it.
func loadPostgres(ctx context.Context, url, rows string) (c client, err error) {
	if c.conn, err = pgx.Connect(ctx, url); err != nil {
		return c, err
	}
	c.pid = int(c.conn.PgConn().PID())
	_, err = c.conn.Exec(ctx, "set temp_buffers = '1GB'; create temporary table spend (who bigint, cents bigint)")
	if err == nil {
		_, err = c.conn.PgConn().CopyFrom(ctx, strings.NewReader(rows), "copy spend from stdin (format csv)")
	}
	if err == nil {
		_, err = c.conn.Exec(ctx, "alter table spend add primary key (who); create index on spend (cents); analyze spend")
	}
	if err != nil {
		return c, errors.Join(err, c.conn.Close(ctx))
	}
	return c, nil
}

// lookUp checks the row of each key, and returns the server's CPU time in seconds.
func (c client) lookUp(ctx context.Context, p pass, keys []int64) (float64, error) {
	before, err := process.CPUTime(c.pid)
	if err != nil {
		return 0, err
	}
	for _, key := range keys {
		var who, cents int64
		query, value := "select who, cents from spend where who = $1", key
		if p.byIndex {
			query, value = "select who, cents from spend where cents = $1", centsOf(key)
		}
		if err := c.conn.QueryRow(ctx, query, p.mode, value).Scan(&who, &cents); err != nil {
			return 0, fmt.Errorf("look up %d: %w", key, err)
		}
		if who != key || cents != centsOf(key) {
			return 0, fmt.Errorf("key %d has the row (%d, %d), want %d cents", key, who, cents, centsOf(key))
		}
	}
	after, err := process.CPUTime(c.pid)
	return after - before, err
}

// compareCopies prints the CPU time of copying all rows in each format. Both outputs must have the same size.
func compareCopies(ctx context.Context, o Options, sabot *child, postgres client, w io.Writer) error {
	for _, format := range []string{"text", "csv", "binary"} {
		ours, got, errSabot := sabot.copyOut(ctx, "spend", format)
		theirs, want, errPostgres := postgres.copyOut(ctx, "spend", format)
		if err := errors.Join(errSabot, errPostgres); err != nil {
			return err
		}
		if got != want {
			return fmt.Errorf("COPY as %s has %d bytes, want %d", format, got, want)
		}
		if err := errors.Join(
			report.Print(w, o.JSON, "COPY "+format+": CPU time", "s", ours),
			report.Print(w, o.JSON, "COPY "+format+": CPU time over PostgreSQL's", "x", ours/theirs),
		); err != nil {
			return err
		}
	}
	return nil
}

type byteCount int64

func (n *byteCount) Write(p []byte) (int, error) {
	*n += byteCount(len(p))
	return len(p), nil
}

// copyOut returns the server's CPU time in seconds, and the size of the output.
func (c client) copyOut(ctx context.Context, rows, format string) (seconds float64, size byteCount, _ error) {
	before, errBefore := process.CPUTime(c.pid)
	_, errCopy := c.conn.PgConn().CopyTo(ctx, &size, "copy "+rows+" to stdout (format "+format+")")
	after, errAfter := process.CPUTime(c.pid)
	// The kernel charges a running thread only at a tick, or when it leaves the CPU.
	for before > 0 && after == before && errors.Join(errCopy, errAfter, ctx.Err()) == nil {
		time.Sleep(time.Millisecond)
		after, errAfter = process.CPUTime(c.pid)
	}
	return after - before, size, errors.Join(errBefore, errCopy, errAfter)
}

// measureCrowd prints the server's peak memory, after all clients have looked up keys and copied rows at once.
func measureCrowd(ctx context.Context, o Options, sabot *child, keys []int64, w io.Writer) error {
	clients := make([]client, o.Clients)
	for i := range clients {
		conn, err := pgx.ConnectConfig(ctx, sabot.conn.Config())
		if err != nil {
			return err
		}
		defer conn.Close(ctx)
		clients[i] = client{conn, sabot.pid}
	}
	var g errgroup.Group
	for i, c := range clients {
		g.Go(func() error {
			own := keys[i*len(keys)/len(clients) : (i+1)*len(keys)/len(clients)]
			_, errLookups := c.lookUp(ctx, passes[i%len(passes)], own)
			_, _, errCopy := c.copyOut(ctx, fmt.Sprintf("(select * from spend limit %d)", o.Rows/10), "binary")
			return errors.Join(errLookups, errCopy)
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	_, peak, err := sabot.usage()
	if err != nil {
		return err
	}
	return report.Print(w, o.JSON, "many clients: peak RSS", "MiB", float64(peak>>20))
}
