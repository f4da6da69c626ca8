package harm

import (
	"context"
	"regexp"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// postgresQuery returns the fields of a sample, and the number of streams. A statement also waits
// for the job if it is queued behind one that does.
const postgresQuery = `
with recursive job as (select pid from pg_stat_activity where usename = $1 and backend_type <> 'parallel worker'),
waits as materialized (select pid, query_start, query, pg_blocking_pids(pid) blockers from pg_stat_activity
	where wait_event_type = 'Lock' and usename is distinct from $1),
culprits as (table job union select w.pid from waits w join culprits c on c.pid = any (w.blockers)),
slots as (select * from pg_replication_slots where slot_type = 'logical')
select (select coalesce(json_object_agg(pid || ' ' || query_start, query), '{}') from waits join culprits using (pid)),
	array(select relname::text from pg_locks join job using (pid) join pg_class c on c.oid = relation where granted),
	(select count(*) from job),
	exists (select from pg_stat_replication where usename = $1 and sync_state <> 'async'),
	(e - '0/0')::int8,
	(select coalesce(min(confirmed_flush_lsn), e) - '0/0' from slots where not temporary)::int8,
	(select e - coalesce(min(restart_lsn), e) from slots)::int8,
	(select count(*) from slots where active and not temporary)
from pg_current_wal_insert_lsn() e`

// decodingStart matches the line that the server logs for each stream, and for each function that
// reads a slot.
var decodingStart = regexp.MustCompile(`reading WAL from ([0-9A-F]{1,8})/([0-9A-F]{1,8})\.`)

// WatchPostgres creates User, and begins to watch a server. The job reads the database db.
//
// The server does not count the log that it decodes. The judge assumes that each stream reads from
// the position that the server logs for it up to the end of the log, which is an upper bound.
func WatchPostgres(t testing.TB, server *servertest.Postgres, db *servertest.Database, limits Limits) *Judge {
	t.Helper()
	db.Exec("create role " + User + " login superuser")
	ctx := context.Background()
	conn, err := pgx.Connect(ctx, db.URL)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close(ctx) }) // nothing is pending
	var last sample
	seen := len(server.Log())
	return watch(t, limits, func() (s sample, err error) {
		log := server.Log()[seen:]
		var streams int64
		err = conn.QueryRow(ctx, postgresQuery, User).Scan(&s.blocked, &s.locked, &s.connections, &s.isSynchronous,
			&s.end, &s.confirmed, &s.retained, &streams)
		if err != nil {
			return s, err
		}
		starts := decodingStart.FindAllStringSubmatch(log, -1)
		seen += len(log)
		s.read = last.read
		if last.end != 0 {
			s.read += streams * (s.end - last.end)
		}
		for _, start := range starts {
			high, _ := strconv.ParseInt(start[1], 16, 64) // the pattern admits only numbers
			low, _ := strconv.ParseInt(start[2], 16, 64)
			s.read += s.end - (high<<32 | low)
		}
		last = s
		return s, nil
	})
}
