package mysql_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot/connectors/mysql"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// statusValue returns a numeric status variable of the server.
func statusValue(db *session, name string) (n int) {
	_, value, _ := strings.Cut(db.Rows("show global status like '" + name + "'")[0], ",")
	fmt.Sscan(value, &n)
	return n
}

// A commit is in the binlog, but still waits for a semisynchronous replica when the copy begins.
// The job follows the log only from there on, so a copy that does not wait loses the change.
// MariaDB's offset for snapshots passes such a commit if the server logs an event of its own after
// it. Once the commit has ended, the copy must succeed without any further commit.
func TestCopyWaitsForALoggedCommit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ before, after []string }{
		"at the end of the log": {},
		"before a rotation":     {before: []string{"set global max_binlog_size = 4096"}},
		"before a checkpoint": {
			// The server logs a checkpoint once InnoDB has flushed the commits of the previous file.
			before: []string{"set global innodb_flush_log_at_trx_commit = 0, global innodb_flush_log_at_timeout = 2700",
				"insert into t values (2, 'old')", "flush local binary logs"},
			after: []string{"set global innodb_log_checkpoint_now = 1"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := mariaDB.Start(t).Database(t)
			db.Exec("create table t (id int primary key, v text)", "insert into t values (1, 'old')")
			f := follow(t, db, mysql.Source{}, "t")
			db.Exec(c.before...)
			db.Exec("set global rpl_semi_sync_master_wait_point = after_sync",
				"set global rpl_semi_sync_master_timeout = 3600000", "set global rpl_semi_sync_master_enabled = 1")

			var commit sync.WaitGroup
			app := db.Server.Session(t, db.Name)
			commit.Go(func() {
				if _, err := app.Try("update t set v = repeat('new', 2000) where id = 1"); err != nil {
					t.Error(err)
				}
			})
			endCommit := func() {
				db.Exec("set global rpl_semi_sync_master_enabled = 0")
				commit.Wait()
			}
			defer endCommit()
			tier.Wait(t, "the commit", func() bool { return statusValue(db, "Rpl_semi_sync_master_wait_sessions") == 1 })
			db.Exec(c.after...)

			must(t, f.readUntil("the copy to end or to give up", func() bool {
				return f.isIdle() || strings.Contains(f.log.String(), "has not finished its commit")
			}))
			endCommit()
			f.expect()
		})
	}
}
