package tpcc

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net/url"
	"os"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/bench/harness/process"
)

//go:embed schema.sql
var schema string

// size is the scale of the tables.
type size struct {
	warehouses, items int
	customers         int // of each district
}

// A database exists for one run of the benchmark.
type database struct {
	name, url   string
	admin, conn *pgx.Conn // to the database that the user has named, and to this one
}

// createDatabase creates and fills a database on the server with the given URL.
func createDatabase(ctx context.Context, server string, s size) (_ *database, err error) {
	address, err := url.Parse(server)
	if err != nil || address.Scheme == "" {
		return nil, errors.New("--postgres must be a URL, such as postgres://localhost/postgres")
	}
	db := &database{name: fmt.Sprint("sabot_tpcc_", os.Getpid())}
	address.Path = "/" + db.name
	db.url = address.String()
	if db.admin, err = pgx.Connect(ctx, server); err != nil {
		return nil, err
	}
	if _, err := db.admin.Exec(ctx, "CREATE DATABASE "+db.name); err != nil {
		return nil, errors.Join(err, db.admin.Close(ctx))
	}
	if db.conn, err = pgx.Connect(ctx, db.url); err == nil {
		_, err = db.conn.Exec(ctx, fmt.Sprintf(
			"CREATE TEMPORARY TABLE size AS SELECT %d AS warehouses, %d AS items, %d AS customers;\n%s",
			s.warehouses, s.items, s.customers, schema))
	}
	if err != nil {
		return nil, errors.Join(err, db.drop(ctx))
	}
	return db, nil
}

// drop removes the database with its replication slot, even after an interrupt.
func (db *database) drop(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	var errClose error
	if db.conn != nil {
		errClose = db.conn.Close(ctx)
	}
	// The slot may still be active, because the server notices a disconnect only after a moment.
	_, errWait := db.admin.Exec(ctx,
		"SELECT pg_terminate_backend(active_pid, 10000) FROM pg_replication_slots WHERE database = $1", db.name)
	_, errDrop := db.admin.Exec(ctx, "DROP DATABASE "+db.name+" WITH (FORCE)")
	return errors.Join(errClose, errWait, errDrop, db.admin.Close(ctx))
}

// rows returns the result of a query in PostgreSQL's text format. Null is empty, as in CSV.
func (db *database) rows(ctx context.Context, query string) (rows [][]string, err error) {
	result := db.conn.PgConn().ExecParams(ctx, query, nil, nil, nil, nil).Read()
	for _, values := range result.Rows {
		row := make([]string, len(values))
		for i, value := range values {
			row[i] = string(value)
		}
		rows = append(rows, row)
	}
	return rows, result.Err
}

// countRows returns the total number of rows in some tables.
func (db *database) countRows(ctx context.Context, tables []string) (total int64, err error) {
	for _, table := range tables {
		var n int64
		if err := db.conn.QueryRow(ctx, "SELECT count(*) FROM "+table).Scan(&n); err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}

// cpuTimes returns the CPU time in seconds of each process of the server, including the one that decodes
// the log for the job.
func (db *database) cpuTimes(ctx context.Context) (map[int]float64, error) {
	rows, _ := db.admin.Query(ctx, "SELECT pid FROM pg_stat_activity") // CollectRows returns the error
	pids, err := pgx.CollectRows(rows, pgx.RowTo[int])
	if err != nil {
		return nil, err
	}
	times := map[int]float64{}
	for _, pid := range pids {
		// Only the process that runs the transactions cannot have exited in the meantime.
		if times[pid], err = process.CPUTime(pid); err != nil && pid == int(db.conn.PgConn().PID()) {
			return nil, err
		}
	}
	return times, nil
}
