package postgres

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// startedAt is an expression that distinguishes one run of a server from all others.
const startedAt = "(extract(epoch from pg_postmaster_start_time()) * 1e6)::bigint"

// connect returns a connection for queries, to the server that identifyServer has found.
func (f *feed) connect(ctx context.Context) (*pgx.Conn, error) {
	return f.db.connectTo(ctx, f.server.Started)
}

func (f *feed) dialReplication(ctx context.Context) (*pgconn.PgConn, error) {
	c, err := f.db.config(ctx)
	if err != nil {
		return nil, err
	}
	addSourceSettings(c)
	c.RuntimeParams["replication"], c.RuntimeParams["application_name"] = "database", f.application
	// A new slot waits for the locks of open transactions. If it started over, a busy server could starve it.
	c.RuntimeParams["lock_timeout"] = "0"
	conn, err := pgconn.ConnectConfig(ctx, &c.Config)
	if err != nil {
		return nil, connectError(f.db.String()+" for replication", err)
	}
	f.db.adopt(ctx, conn) // The connection has no later borrower, so it stays in the group.
	return conn, nil
}

// replication opens a connection for replication commands.
func (f *feed) replication(ctx context.Context) (*pgconn.PgConn, error) {
	if conn := f.idle.Swap(nil); conn != nil {
		return conn, nil
	}
	conn, err := f.dialReplication(ctx)
	if err != nil {
		return nil, f.db.explainRefusal(ctx, err)
	}
	if err = f.db.pinSession(ctx, conn); err == nil {
		err = f.checkSameServer(conn)
	}
	if err != nil {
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

// checkSameServer checks that a new connection has reached the same server as the session's others.
func (f *feed) checkSameServer(conn *pgconn.PgConn) error {
	if f.server.Started == "" {
		f.server.Started = serverOf(conn)
	} else if serverOf(conn) != f.server.Started {
		return f.db.errOtherServer()
	}
	return nil
}

// queryText returns the only row of the last statement, which has at least the given number of columns.
// It uses the simple query protocol, as a replication connection must.
func queryText(ctx context.Context, conn *pgconn.PgConn, sql string, columns int) (row []string, err error) {
	results, err := conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		return nil, err
	}
	if len(results) == 0 {
		return nil, errMessage
	}
	rows := results[len(results)-1].Rows
	if len(rows) != 1 || len(rows[0]) < columns {
		return nil, errMessage
	}
	for _, value := range rows[0] {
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
	mark, err := f.readActivity(ctx)
	return mark.end, err
}
