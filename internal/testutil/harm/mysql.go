package harm

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
)

// mysqlQuery returns rows of a kind, a key and a value. The job takes no row locks, so it is the
// metadata locks that matter. A statement that is queued behind a migration waits for the same
// table.
const mysqlQuery = `
with job as (select thread_id, processlist_command from threads where processlist_user = '` + User + `'),
held as (select object_type, object_schema, object_name from metadata_locks join job on owner_thread_id = thread_id
	where lock_status = 'GRANTED')
select 'blocked', concat(thread_id, ' ', w.object_instance_begin, ' ', w.owner_event_id),
	coalesce(processlist_info, '')
from metadata_locks w join threads on owner_thread_id = thread_id join held h on h.object_type = w.object_type
	and h.object_schema <=> w.object_schema and h.object_name <=> w.object_name
where lock_status = 'PENDING' and processlist_user <> '` + User + `'
union all select 'locked', object_name, '' from held where object_type = 'TABLE'
union all select 'connection', thread_id, '' from job
union all select 'sent', thread_id, sum_number_of_bytes_write from socket_summary_by_instance
	join socket_instances using (object_instance_begin) join job using (thread_id)
	where processlist_command like 'Binlog Dump%'`

// WatchMySQL creates User, and begins to watch a server from mysqltest.Shared.Borrow.
//
// The judge counts the bytes that the server sends as the log that it reads. MySQL has no slots, so
// a job retains no log. The judge does not look at semisynchronous replication.
func WatchMySQL(t testing.TB, server *mysqltest.Server, limits Limits) *Judge {
	t.Helper()
	db := server.Session(t, "performance_schema")
	db.Exec("create user if not exists "+User, "grant all on *.* to "+User,
		"update setup_instruments set enabled = 'YES' where name regexp '^wait/(lock/metadata|io/socket)/'")
	sent := map[string]int64{} // by thread, including those that have ended
	return watch(t, limits, func() (sample, error) {
		s := sample{blocked: map[string]string{}}
		rows, err := db.Try(mysqlQuery)
		if err != nil {
			return s, err
		}
		for _, row := range rows {
			kind, rest, _ := strings.Cut(row, ",")
			key, value, _ := strings.Cut(rest, ",")
			switch kind {
			case "blocked":
				s.blocked[key] = value
			case "locked":
				s.locked = append(s.locked, key)
			case "connection":
				s.connections++
			case "sent":
				if sent[key], err = strconv.ParseInt(value, 10, 64); err != nil {
					return s, err
				}
			}
		}
		for _, bytes := range sent {
			s.read += bytes
		}
		s.end, err = binlogSize(db)
		s.confirmed = s.end
		return s, err
	})
}

func binlogSize(db *mysqltest.Session) (total int64, _ error) {
	files, err := db.Try("show binary logs")
	for _, file := range files {
		size, err := strconv.ParseInt(strings.Split(file, ",")[1], 10, 64)
		if err != nil {
			return 0, fmt.Errorf("read the size of the binlog: %w", err)
		}
		total += size
	}
	return total, err
}
