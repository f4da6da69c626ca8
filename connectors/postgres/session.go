package postgres

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// captureSettings make queries and the log format values identically. They also keep timeouts and
// row-level security from truncating a snapshot. A wait for a lock fails, so that it counts as an outage.
var captureSettings = map[string]string{
	"datestyle":                           "ISO",
	"intervalstyle":                       "postgres",
	"timezone":                            "UTC",
	"extra_float_digits":                  "1",
	"bytea_output":                        "hex",
	"standard_conforming_strings":         "on",
	"row_security":                        "off",
	"statement_timeout":                   "0",
	"idle_in_transaction_session_timeout": "0",
	"lock_timeout":                        strconv.FormatInt(lockTimeout.Milliseconds(), 10),
	"jit":                                 "off",
}

// startedAt is an expression that distinguishes one run of a server from all others.
const startedAt = "(extract(epoch from pg_postmaster_start_time()) * 1e6)::bigint"

// prepareSession turns off the timeouts that some versions would refuse as startup parameters. It also
// returns a sample of captureSettings, which a connection pooler may have ignored.
const prepareSession = `select ` + startedAt + `,
	current_setting('row_security') = 'off' and current_setting('extra_float_digits') = '1',
	(select count(set_config(name, '0', false)) from pg_settings
		where name in ('transaction_timeout', 'idle_session_timeout'))`

// connect opens a connection for queries.
func (f *feed) connect(ctx context.Context) (*pgx.Conn, error) {
	db, err := f.db.connect(ctx)
	if err != nil {
		return nil, f.explainRefusal(ctx, err)
	}
	if err := f.prepareConnection(ctx, db.PgConn()); err != nil {
		closeNow(db)
		return nil, err
	}
	return db, nil
}

func (f *feed) dialReplication(ctx context.Context) (*pgconn.PgConn, error) {
	c, err := f.db.config(ctx)
	if err != nil {
		return nil, err
	}
	c.RuntimeParams["replication"], c.RuntimeParams["application_name"] = "database", f.process
	// A new slot waits for the locks of open transactions. If it started over, a busy server could starve it.
	c.RuntimeParams["lock_timeout"] = "0"
	conn, err := pgconn.ConnectConfig(ctx, &c.Config)
	if err != nil {
		return nil, connectError(f.db.String()+" for replication", err)
	}
	return conn, nil
}

// replication opens a connection for replication commands.
func (f *feed) replication(ctx context.Context) (*pgconn.PgConn, error) {
	if conn := f.idle.Swap(nil); conn != nil {
		return conn, nil
	}
	conn, err := f.dialReplication(ctx)
	if err != nil {
		return nil, f.explainRefusal(ctx, err)
	}
	if err := f.prepareConnection(ctx, conn); err != nil {
		_ = conn.Close(ctx) // the first error is the reason
		return nil, err
	}
	return conn, nil
}

// closeIdle closes the connection that identifyServer has left, unless it has found a use.
func (f *feed) closeIdle(ctx context.Context) {
	if conn := f.idle.Swap(nil); conn != nil {
		_ = conn.Close(ctx) // nothing is pending
	}
}

// prepareConnection completes the settings of a new connection, and checks that it has reached the same
// server as the session's others.
func (f *feed) prepareConnection(ctx context.Context, conn *pgconn.PgConn) error {
	row, err := queryText(ctx, conn, prepareSession, 2)
	switch {
	case err != nil:
		return fmt.Errorf("set up a connection to %s: %w", f.db, err)
	case row[1] != "t":
		return f.poolerError("it ignores the session's settings")
	case f.server.Started == "":
		f.server.Started = row[0]
	case row[0] != f.server.Started:
		return fmt.Errorf("the connections to %s reach different servers: use the address of one server", f.db)
	}
	return nil
}

// explainRefusal recognizes a connection pooler, which admits a user only without session settings.
func (f *feed) explainRefusal(ctx context.Context, err error) error {
	refusal, ok := errors.AsType[loginRefusal](err)
	if !ok {
		return err
	}
	plain := f.db
	plain.settings = nil
	db, plainErr := plain.connect(ctx)
	if plainErr != nil {
		return err
	}
	closeNow(db)
	return f.poolerError(refusal.message)
}

func (f *feed) poolerError(evidence string) error {
	return invalid("%s is a connection pooler such as PgBouncer (%s), but a source needs sessions and a replication "+
		"connection of its own: give it the url of the server itself", f.db, evidence)
}

// queryText returns the only row of a result with at least the given number of columns. It uses the
// simple query protocol, as a replication connection must.
func queryText(ctx context.Context, conn *pgconn.PgConn, sql string, columns int) (row []string, err error) {
	results, err := conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		return nil, err
	}
	if len(results) != 1 || len(results[0].Rows) != 1 || len(results[0].Rows[0]) < columns {
		return nil, errMessage
	}
	for _, value := range results[0].Rows[0] {
		row = append(row, string(value))
	}
	return row, nil
}

// identifyServer begins a session: it finds out which server the URL leads to now. The caller must
// call closeIdle.
func (f *feed) identifyServer(ctx context.Context) error {
	f.server = serverState{}
	conn, err := f.replication(ctx)
	if err != nil {
		return err
	}
	defer f.idle.Store(conn)
	// The role comes first. If a standby is promoted in between, its timeline still counts as provisional.
	facts, err := queryText(ctx, conn, `select pg_is_in_recovery(), current_setting('server_version_num'), oid
		from pg_database where datname = current_database()`, 3)
	if err != nil {
		return fmt.Errorf("identify %s: %w", f.db, err)
	}
	system, err := queryText(ctx, conn, "IDENTIFY_SYSTEM", 2)
	if err != nil {
		return fmt.Errorf("identify %s: %w", f.db, err)
	}
	s := &f.server
	s.Standby, s.Database = facts[0] == "t", system[0]+"/"+facts[2]
	if s.version, err = strconv.Atoi(facts[1]); err != nil {
		return errMessage
	}
	// The first timeline has no history file.
	file := ""
	if system[1] != "1" {
		row, err := queryText(ctx, conn, "TIMELINE_HISTORY "+system[1], 2)
		if sqlState(err) != "" && !transient(err) {
			return nil // some hosted services do not keep the file, so their timelines prove nothing
		} else if err != nil {
			return fmt.Errorf("read the timeline history of %s: %w", f.db, err)
		}
		file = row[1]
	}
	if s.timelines, err = parseTimelines(file, system[1]); err != nil {
		return errMessage
	}
	s.Timeline = s.timelines[len(s.timelines)-1]
	return nil
}

// parseTimelines returns the timelines of a history file, followed by the current one. Each line of the
// file has an earlier timeline and the LSN at which the server left it.
func parseTimelines(file, current string) (timelines []timeline, err error) {
	var began lsn
	for line := range strings.Lines(file) {
		fields := strings.Fields(line)
		if len(fields) < 2 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		timelines = append(timelines, timeline{fields[0], began})
		if err := began.UnmarshalText([]byte(fields[1])); err != nil {
			return nil, err
		}
	}
	return append(timelines, timeline{current, began}), nil
}

// endOfLog returns the LSN up to which the server can send its log. A standby decodes only what it has
// replayed.
func (f *feed) endOfLog(ctx context.Context) (lsn, error) {
	var end int64
	err := f.queries.QueryRow(ctx, `select (case when pg_is_in_recovery() then pg_last_wal_replay_lsn()
		else pg_current_wal_flush_lsn() end - '0/0')::bigint`).Scan(&end)
	if err != nil {
		return 0, fmt.Errorf("find the end of the log: %w", err)
	}
	return lsn(end), nil
}
