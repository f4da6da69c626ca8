package lookups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/bench/harness/process"
	"github.com/sabot-stream/sabot/bench/harness/report"
	"github.com/sabot-stream/sabot/internal/testutil/fault"
)

// Reads compares warm reads of a running job's views with the same reads of tables in PostgreSQL.
type Reads struct {
	Label    string
	Postgres string // URL
	Bucket   string // folder
	Network  fault.Model
	Queries  []Query
	Keys     []int    // the values of $1
	Count    int      // of each query, in each protocol
	Program  []string // as for Bench
	Profile  string   // as in Options
	JSON     bool
}

// Query is a read that may have one parameter.
type Query struct {
	Name, SQL string
	Rows      int64 // that it must return
}

// Bench starts a server, and prints the figures of each query.
func (o Reads) Bench(ctx context.Context, w io.Writer) (err error) {
	conn, err := pgx.Connect(ctx, o.Postgres)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	postgres := client{conn, int(conn.PgConn().PID())}
	sabot, err := startServer(ctx, o.Program, request{Bucket: o.Bucket, Network: &o.Network, Profile: o.Profile})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, sabot.stop(ctx)) }()
	for _, q := range o.Queries {
		for _, p := range []pass{{name: "simple", mode: pgx.QueryExecModeSimpleProtocol},
			{name: "prepared", mode: pgx.QueryExecModeCacheStatement}} {
			if err := o.compare(ctx, w, sabot, postgres, q, p); err != nil {
				return fmt.Errorf("%s: %w", q.Name, err)
			}
		}
	}
	return nil
}

func (o Reads) compare(ctx context.Context, w io.Writer, sabot *child, postgres client, q Query, p pass) error {
	_, errWarm := sabot.read(ctx, q, p, o.Keys)
	before, _, err := sabot.usage()
	if err = errors.Join(errWarm, err); err != nil {
		return err
	}
	var ours, theirs float64
	began, keys := time.Now(), make([]int, max(1, o.Count/rounds))
	for range rounds {
		for i := range keys {
			keys[i] = o.Keys[rand.N(len(o.Keys))]
		}
		a, errSabot := sabot.read(ctx, q, p, keys)
		b, errPostgres := postgres.read(ctx, q, p, keys)
		if err := errors.Join(errSabot, errPostgres); err != nil {
			return err
		}
		ours, theirs = ours+a, theirs+b
	}
	after, _, err := sabot.usage()
	name := fmt.Sprintf("%s, %s, %s: ", o.Label, q.Name, p.name)
	return errors.Join(err,
		report.Print(w, o.JSON, name+"CPU time", "µs/read", ours/float64(rounds*len(keys))*1e6),
		report.Print(w, o.JSON, name+"over PostgreSQL's", "x", ours/theirs),
		report.Print(w, o.JSON, name+"requests", "1/s", float64(after-before)/time.Since(began).Seconds()))
}

// read runs a query for each key, and returns the server's CPU time in seconds.
func (c client) read(ctx context.Context, q Query, p pass, keys []int) (float64, error) {
	before, err := process.CPUTime(c.pid)
	if err != nil {
		return 0, err
	}
	for _, key := range keys {
		args := []any{p.mode}
		if strings.Contains(q.SQL, "$1") {
			args = append(args, key)
		}
		rows, _ := c.conn.Query(ctx, q.SQL, args...) // The rows report the error.
		rows.Close()
		if err := rows.Err(); err != nil {
			return 0, err
		}
		if n := rows.CommandTag().RowsAffected(); n != q.Rows {
			return 0, fmt.Errorf("key %d has %d rows, want %d", key, n, q.Rows)
		}
	}
	after, err := process.CPUTime(c.pid)
	return after - before, err
}
