package mysql_test

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/sabot-stream/sabot/connectors/mysql"
	"github.com/sabot-stream/sabot/internal/testutil/proxy"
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
	for name, c := range map[string]struct {
		before, after []string
		isVisible     bool // the copy must not wait
	}{
		"after its commit": {
			before:    []string{"set global rpl_semi_sync_master_wait_point = after_commit"},
			isVisible: true,
		},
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
			db.Exec("set global rpl_semi_sync_master_wait_point = after_sync")
			db.Exec(c.before...)
			db.Exec("set global rpl_semi_sync_master_timeout = 3600000", "set global rpl_semi_sync_master_enabled = 1")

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
			tier.Wait(t, "the commit", func() bool {
				return statusValue(db, "Rpl_semi_sync_master_wait_sessions") == 1
			})
			db.Exec(c.after...)

			must(t, f.readUntil("the copy to end or to give up", func() bool {
				return f.isIdle() || strings.Contains(f.log.String(), "has not finished its commit")
			}))
			if f.isIdle() != c.isVisible {
				t.Errorf("the copy has ended: %t, want %t", f.isIdle(), c.isVisible)
			}
			endCommit()
			f.expect()
		})
	}
}

// duringSnapshots returns a new database on MySQL. Its readers connect through a proxy, which calls
// commit between their first mark and their snapshot. The snapshot sees these commits, but the reader
// cannot know that. The calls do not overlap, and each gets the same session.
//
// MariaDB has such commits too, but a proxy cannot cause them, because the server gets the marks
// and the snapshot in one request.
func duringSnapshots(t *testing.T, commit func(app *session)) *session {
	db := mySQL.Get(t).Database(t)
	var mu sync.Mutex
	app := db.Server.Session(t, db.Name)
	p := proxy.To(t, db.Server.Addr, func(requests, answers io.Reader) (io.Reader, io.Reader) {
		return proxy.Tap(requests, func(b []byte) {
			if bytes.Contains(b, []byte("with consistent snapshot")) {
				mu.Lock()
				defer mu.Unlock()
				commit(app)
			}
		}), answers
	})
	db.URL = "mysql://root@" + p.Addr + "/" + db.Name + "?ssl-mode=disabled"
	return db
}

// Copies and refreshes end with the right rows, although each snapshot has cascades in doubt. The
// keys are few, so that the same rows are deleted, inserted again and moved to other parents.
func TestCascadingDeletesDuringEachSnapshot(t *testing.T) {
	const keys = 8
	statements := []string{
		"replace into a values (%d)",
		"delete from b where id = %d",
		"insert into b values (%d, %d) on duplicate key update a = values(a)",
		"insert into b values (%d, %d) on duplicate key update a = values(a)",
		"insert into c values (%d, %d, %d) on duplicate key update b = values(b), a = values(a)",
		"insert into c values (%d, %d, %d) on duplicate key update b = values(b), a = values(a)",
		"insert into c values (%d, %d, %d) on duplicate key update b = values(b), a = values(a)",
	}
	random := rand.New(rand.NewPCG(*firstSeed, 0))
	db := duringSnapshots(t, func(app *session) {
		for i := range 12 {
			statement := statements[0] // at least one cascade
			if i != 6 {
				statement = statements[random.IntN(len(statements))]
			}
			values := []any{1 + random.IntN(keys), 1 + random.IntN(keys), 1 + random.IntN(keys)}
			_, err := app.Try(fmt.Sprintf(statement, values[:strings.Count(statement, "%")]...))
			if err != nil && !strings.Contains(err.Error(), "foreign key constraint fails") {
				t.Error(err)
			}
		}
	})
	db.Exec("create table a (id int primary key)", "insert into a select i from "+series(keys),
		"create table b (id int primary key, a int, foreign key (a) references a (id) on delete cascade)",
		"create table c (id int primary key, b int, a int, foreign key (b) references b (id) on delete cascade, "+
			"foreign key (a) references a (id) on delete set null)")
	for range 30 * seedCount() {
		f := follow(t, db, mysql.Source{}, "c")
		f.maxRows = 1
		f.expect()
		c := f.table("c")
		c.Position = c.Source.Capabilities().Capture.Refresh(c.Position, nil)
		f.expect()
		if c.truncations > 0 || c.repeatedInserts > 0 {
			t.Fatalf("the table was copied %d more times, and got %d inserts of keys that it had",
				c.truncations, c.repeatedInserts)
		}
	}
}

// In each case, one snapshot of the copy of c sees some statements, and has them in doubt.
func TestCascadesDuringOneSnapshot(t *testing.T) {
	const cascade = " on delete cascade on update cascade); "
	const chain = "create table a (id int primary key); " +
		"create table b (id int primary key, a int, foreign key (a) references a (id)" + cascade +
		"create table c (id int primary key, b int, foreign key (b) references b (id) on delete cascade); " +
		"insert into a values (1), (2); insert into b values (1, 1), (2, 2); insert into c values (1, 1), (2, 2)"
	const cycle = "create table c (id int primary key, b int); " +
		"create table b (id int primary key, c int, foreign key (c) references c (id)" + cascade +
		"alter table c add foreign key (b) references b (id) on delete cascade; insert into c values (1, null); " +
		"insert into b values (1, 1), (2, 1), (3, 1), (4, 1), (5, 1); insert into c values (2, 1)"
	const tree = "create table c (id int primary key, c int, foreign key (c) references c (id) on delete cascade); " +
		"insert into c values (1, null), (2, null), (3, 2)"
	// The index of this key cannot be read in chunks.
	const scanned = "create table a (id int primary key); " +
		"create table b (id int primary key, a int, foreign key (a) references a (id)" + cascade +
		"create table c (k text, b int, primary key (k(1), b), foreign key (b) references b (id) on delete cascade); " +
		"insert into a values (1), (2); insert into b values (1, 2), (2, 2); insert into c values ('k', 1), ('k', 2)"
	for _, c := range []struct {
		name, schema string
		snapshot     int64  // counted from 1; a chunk has four rows, and b is copied first
		during       string // the statements in doubt
		after        string // a statement after the copy, whose cascade depends on the rows of b
	}{
		{"a row whose parent the last chunk lacks", chain, 1,
			"insert into c values (3, 1); delete from a where id = 1", "delete from a where id = 2"},
		{"keys that must not move twice", chain, 1,
			"update a set id = 3 where id = 1; update a set id = 1 where id = 2", "delete from a where id = 3"},
		{"a cycle that reaches the rows copied so far", cycle, 2,
			"update c set id = 9 where id = 1", "delete from c where id = 9"},
		// A second application of these deletes would reach rows that no later change restores.
		{"a subtree that moves to a new parent", tree, 1,
			"replace into c values (1, null); update c set c = 1 where id = 2", "delete from c where id = 1"},
		{"the same in a scan", scanned, 1,
			"replace into a values (1); update b set a = 1 where id = 1", "delete from a where id = 1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var snapshots atomic.Int64
			db := duringSnapshots(t, func(app *session) {
				if snapshots.Add(1) != c.snapshot {
					return
				}
				for statement := range strings.SplitSeq(c.during, "; ") {
					if _, err := app.Try(statement); err != nil {
						t.Error(err)
					}
				}
			})
			db.Exec(strings.Split(c.schema, "; ")...)
			f := follow(t, db, mysql.Source{CopyConnections: 1}, "c")
			f.maxRows = 1
			f.expect()
			if snapshots.Load() < c.snapshot {
				t.Fatal("the statements have not run")
			}
			db.Exec(c.after)
			f.expect()
		})
	}
}

// The cascade of an update cannot be applied twice, so the copy needs a snapshot without one.
func TestCopyWarnsOfEndlessCascades(t *testing.T) {
	var isPaused atomic.Bool
	db := duringSnapshots(t, func(app *session) {
		if isPaused.Load() {
			return
		}
		if _, err := app.Try("update p set id = id + 1"); err != nil {
			t.Error(err)
		}
	})
	db.Exec("create table p (id int primary key)", "insert into p values (1)",
		"create table c (id int primary key, p int, foreign key (p) references p (id) on update cascade)",
		"insert into c values (1, 1)")
	f := follow(t, db, mysql.Source{}, "c")
	must(t, f.readUntil("the warning", func() bool { return strings.Contains(f.log.String(), "pause the writes") }))
	isPaused.Store(true)
	f.expect()
}
