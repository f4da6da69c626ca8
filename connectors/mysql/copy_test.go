package mysql_test

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/mysql"
	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
	"github.com/sabot-stream/sabot/internal/testutil/proxy"
	"github.com/sabot-stream/sabot/run"
)

// rowsRead returns the number of rows that the server reads during a call.
func rowsRead(db *session, during func()) int {
	counter := func() (n int) {
		_, value, _ := strings.Cut(db.Rows("show global status where variable_name in " +
			"('Innodb_rows_read', 'Rows_read')")[0], ",")
		fmt.Sscan(value, &n)
		return n
	}
	before := counter()
	during()
	return counter() - before
}

// A copy in many chunks and over several connections reads each row about once. Only where it has to count rows
// to divide a range does the server read some of them twice.
func TestCopiesAreLinear(t *testing.T) {
	const rows = 6000
	for key, limit := range map[string]float64{
		"n": 1.1, "n desc": 2.3, "e, n": 2.3, "hash": 2.3, "hash(20)": 2.3, "e, hash(20)": 2.3, "hash(1), n": 1.1, "": 1.1,
	} {
		t.Run(key, func(t *testing.T) {
			onBoth(t, func(t *testing.T, db *session) {
				db.Exec("create table t (n int, e enum('z', 'y', 'x'), hash varchar(40))")
				if key != "" {
					db.Exec("alter table t add primary key (" + key + ")")
				}
				db.Exec("insert into t select i, 1 + i % 3, sha1(i) from " + series(rows))
				f := follow(t, db, mysql.Source{}, "t")
				f.maxRows = 25
				if n := rowsRead(db, func() { must(t, f.catchUp()) }); float64(n) > limit*rows {
					t.Errorf("the server has read %d rows for a table of %d", n, rows)
				}
				f.expect()
			})
		})
	}
}

// A table waits for much smaller ones, and for those with a higher priority, but not for one that is locked.
func TestCopyOrder(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		for name, rows := range map[string]int{"large": 9000, "small": 300, "first": 9000, "locked": 300} {
			db.Exec("create table "+name+" (id int primary key, note text)",
				"insert into "+name+" select i, repeat('x', 200) from "+series(rows), "analyze table "+name)
		}
		f := follow(t, db, mysql.Source{}, "large", "small", "first", "locked")
		f.maxRows = 50
		large, small, first := f.table("large"), f.table("small"), f.table("first")
		first.CopyPriority = 1
		expectOrder := func(before *replica, rows int, after *replica) {
			t.Helper()
			must(t, f.readUntil("rows of "+after.Name, func() bool { return len(after.rows) > 0 }))
			if len(before.rows) != rows {
				t.Fatalf("the copy of %s has begun after %d of the %d rows of %s", after.Name, len(before.rows), rows,
					before.Name)
			}
		}
		other := db.Server.Session(t, db.Name)
		other.Exec("lock tables locked write")
		must(t, f.readUntil("rows of first", func() bool { return len(first.rows) > 0 }))
		f.stop() // The order survives a restart.
		expectOrder(first, 9000, small)
		expectOrder(small, 300, large)
		other.Exec("unlock tables")
		f.expect()
	})
}

// On MySQL, a delay in each commit leaves no moment at which a snapshot has an exact place in the log. The writers
// keep inserting and deleting duplicates.
func TestScanOfABusyTable(t *testing.T) { onBoth(t, scanBusyTable) }

func scanBusyTable(t *testing.T, db *session) {
	db.Exec("create table t (a int, b int)", "insert into t select i % 500, 0 from "+series(2000))
	if !db.Server.MariaDB {
		db.Exec("set global binlog_group_commit_sync_delay = 3000")
		defer db.Exec("set global binlog_group_commit_sync_delay = default")
	}
	var stop atomic.Bool
	var writers sync.WaitGroup
	for w := range 4 {
		app := db.Server.Session(t, db.Name)
		app.Exec("set session transaction isolation level read committed")
		writers.Go(func() {
			for i := w; !stop.Load(); i += 4 {
				statement := fmt.Sprintf("insert into t values (%d, 0)", i%500)
				if i%3 == 0 {
					statement = fmt.Sprintf("update t set b = b + 1 where a = %d limit 1", i%500)
				}
				if _, err := app.Try(statement); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	f := followMirror(t, db)
	err := f.readUntil("the copy", f.isIdle)
	stop.Store(true)
	writers.Wait()
	must(t, err)
	f.expect()
	if n := f.table("t").truncations; n > 0 {
		t.Errorf("the table was copied %d more times", n)
	}
}

// A repair reads only its keys, and corrects the ledger too.
func TestRepair(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table p (id int primary key)", "insert into p values (1), (2)",
			"create table t (k varchar(9), n int, p int, primary key (k, n), "+
				"foreign key (p) references p (id) on update cascade)",
			"insert into t select 'a', i, 1 from "+series(1000))
		f := followMirror(t, db)
		f.expect()
		db.Exec("set sql_log_bin = 0", "update t set p = 2 where n = 1", "delete from t where n = 2",
			"update t set k = 'A' where n = 3", "insert into t values ('b', 4, 2)", "set sql_log_bin = 1")
		table := f.table("t")
		keys := [][]string{{"a", "1"}, {"a", "2"}, {"a", "3"}, {"b", "4"}, {"c", "5"}}
		table.Position = table.Source.Capabilities().Capture.Repair(table.Position, keys)
		if n := rowsRead(db, func() { must(t, f.catchUp()) }); n > 100 {
			t.Errorf("the server has read %d rows", n)
		}
		f.expect()
		db.Exec("update p set id = id + 10")
		f.expect()
	})
}

// The ledger of a grandchild has its own copy of the parent's rows, through which later cascades pass.
func TestRepairReachesDescendants(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec(strings.Split(fmt.Sprintf(threeLevels, "a int, id int, primary key (a, id)"), "; ")...)
		f := followMirror(t, db)
		f.expect()
		repair := func(name string, keys [][]string) {
			table := f.table(name)
			table.Position = table.Source.Capabilities().Capture.Repair(table.Position, keys)
			f.expect()
		}
		for i, keys := range [][][]string{{{"1", "7"}}, nil} {
			db.Exec("set sql_log_bin = 0", fmt.Sprintf("insert into b values (%d, 7)", i+1), "set sql_log_bin = 1")
			repair("b", keys)
			db.Exec(fmt.Sprintf("insert into c values (9, %d, 7)", i+1), fmt.Sprint("delete from a where id = ", i+1))
			f.expect()
			if n := f.table("c").truncations; n != i {
				t.Errorf("the grandchild was copied %d more times, want %d", n, i)
			}
		}
	})
}

// The catalog misreports the bounds of these partitions, so the table is copied again.
func TestDroppedPartitionWithoutBounds(t *testing.T) {
	onBothKinds(t, func(t *testing.T, kind *mysqltest.Shared) {
		definitions := []string{"range (k) (partition a values less than (10), " +
			"partition b values less than (9223372036854775809), partition z values less than maxvalue)"}
		if kind.MariaDB {
			definitions = append(definitions, "list (k) (partition a values in (1), partition b default)",
				"list columns (k) (partition a values in (1), partition b default)")
		}
		for _, definition := range definitions {
			db := kind.Get(t).Database(t)
			db.Exec("create table t (k bigint unsigned primary key) partition by "+definition,
				"insert into t values (1), (11), (9223372036854775808)")
			f := followMirror(t, db)
			f.expect()
			db.Exec("alter table t drop partition b")
			f.expect()
		}
	})
}

func TestAmbiguousEnumKey(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("set sql_mode = ''", "create table t (k enum('a', '') primary key)", "insert into t values (''), ('x')")
		f := follow(t, db, mysql.Source{}, "t")
		must(t, f.catchUp())
		if bad := f.table("t").bad; len(bad) != 1 || !strings.Contains(bad[0].Reason, "invalid label") {
			t.Errorf("the bad records are %v", bad)
		}
	})
}

// The rows of an XA transaction are read again if they were too large to hold, or another session has read them.
func TestXAIsReadAgain(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key, v mediumtext)")
		f, app := follow(t, db, mysql.Source{}, "t"), db.Server.Session(t, db.Name)
		f.expect()
		app.Exec("xa start 'a'", "insert into t values (1, 'a')", "xa end 'a'", "xa prepare 'a'")
		db.Exec("insert into t values (2, 'b')")
		f.expect()
		app.Exec("xa commit 'a'", "xa start 'a'", "insert into t select i + 2, repeat('x', 1000000) from "+series(9),
			"update t set v = 'c'", "xa end 'a'", "xa prepare 'a'", "xa commit 'a'")
		f.expect()
		if n := f.table("t").truncations; n > 0 {
			t.Errorf("the table was copied %d more times", n)
		}
	})
}

// throttle returns the address of a proxy that passes a server's answers at a fixed rate for each connection.
func throttle(t testing.TB, server string, bytesPerSecond int) string {
	return proxy.To(t, server, func(requests, answers io.Reader) (io.Reader, io.Reader) {
		return requests, proxy.Tap(answers, func(b []byte) {
			time.Sleep(time.Duration(len(b)) * time.Second / time.Duration(bytesPerSecond))
		})
	}).Addr
}

// The first copy of one table, from a server that sends 10 MB/s on each connection. The metrics are the speedups
// over one connection.
func BenchmarkParallelCopy(b *testing.B) {
	for _, key := range []string{"id", "hash"} {
		b.Run("key="+key, func(b *testing.B) {
			db := mySQL.Get(b).Database(b)
			db.Exec("create table t (id int, hash char(40), body text, primary key ("+key+"))",
				"insert into t select i, sha1(i), repeat('x', 1000) from "+series(200_000)+" order by 2")
			url := "mysql://root@" + throttle(b, db.Server.Addr, 10e6) + "/" + db.Name + "?ssl-mode=disabled"
			times := map[int]*stopwatch{1: {}, 2: {}, 4: {}}
			for b.Loop() {
				for connections, s := range times {
					source := mysql.Source{URL: url, Table: "t", CopyConnections: connections, TextAsBytes: true}
					s.measure(func() { copyOnce(b, source, key) })
				}
			}
			b.ReportMetric(times[1].elapsed.Seconds()/times[2].elapsed.Seconds(), "two-connections")
			b.ReportMetric(times[1].elapsed.Seconds()/times[4].elapsed.Seconds(), "four-connections")
		})
	}
}

func copyOnce(b *testing.B, source mysql.Source, key string) {
	job, published := sabot.NewJob("copy"), &atomic.Int64{}
	job.Source("t", source).Sink("out", countingSink{key, published})
	_, err := run.Run(b.Context(), job, run.Options{Bucket: b.TempDir(), UntilIdle: true})
	if err != nil || published.Load() == 0 {
		b.Fatalf("the job has published %d rows, with the error %v", published.Load(), err)
	}
}

// A copy that is spoiled again and again ends with its cause.
func TestCopyGivesUp(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key, n int)", "insert into t select i, 0 from "+series(100),
			"set binlog_format = statement")
		f := follow(t, db, mysql.Source{}, "t")
		f.maxRows = 7
		for i := range 10 {
			must(t, f.readUntil("a new copy", func() bool { return f.tables[0].truncations >= i && f.count() > 0 }))
			f.stop()
			db.Exec("update t set n = n + 1")
		}
		f.stops("started over 10 times", "a transaction has a statement", "--resnapshot t")
		f.resnapshot()
		f.expect()
	})
}
