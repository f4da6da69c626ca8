package mysql_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/conntest"
	"github.com/sabot-stream/sabot/connectors/mysql"
	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

func TestCapture(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t0 (id varchar(9) primary key, v text)", "create table t1 like t0")
		sources := [2]connectors.CaptureSource{mysql.Source{URL: db.URL, Table: "t0"}, mysql.Source{URL: db.URL,
			Table: "t1"}}
		conntest.Capture(t, sources, func(changes []conntest.TableChange) {
			db.Exec("begin")
			for _, c := range changes {
				db.Exec(fmt.Sprintf(map[string]string{
					connectors.OpInsert:   "insert into t%d values ('%s', '%s')",
					connectors.OpUpdate:   "update t%d set v = '%[3]s' where id = '%[2]s'",
					connectors.OpDelete:   "delete from t%d where id = '%s' -- %s",
					connectors.OpTruncate: "delete from t%d -- %s%s", // TRUNCATE would commit
				}[c.Op], c.Table, c.ID, c.Value))
			}
			db.Exec("commit")
		})
	})
}

func TestChangingSource(t *testing.T) {
	onBothKinds(t, func(t *testing.T, kind *mysqltest.Shared) {
		conntest.ChangingSource(t, func(t *testing.T) (connectors.Source, conntest.Table) {
			db := kind.Get(t).Database(t)
			db.Exec("create table t (k bigint primary key, v bigint)")
			hasValue := true
			table := conntest.Table{
				Write: func(rows ...conntest.Row) {
					for _, r := range rows {
						if hasValue {
							db.Exec(fmt.Sprintf("insert into t values (%d, %d)", r.K, r.V))
						} else {
							db.Exec(fmt.Sprintf("insert into t values (%d)", r.K))
						}
					}
				},
				Rename: func() { db.Exec("alter table t rename column v to w") },
				Drop: func() {
					db.Exec("alter table t drop v")
					hasValue = false
				},
				Retype: func() func() {
					db.Exec("alter table t modify v text collate utf8mb4_bin")
					return nil
				},
				Replace: func() { db.Exec("create table u like t", "rename table t to old, u to t") },
			}
			if kind.MariaDB || tier.IsFull() { // MySQL is slow to restart
				table.Backup = func() func() {
					defer db.Close()
					restore := db.Server.Backup(t)
					return func() {
						restore()
						db.Close()
					}
				}
			}
			return mysql.Source{URL: db.URL, Table: "t"}, table
		})
	})
}

// Each kind of key is copied in chunks of two rows, by readers that are replaced after each chunk.
func TestCopyResumesAtAnyKey(t *testing.T) {
	keys := map[string][]string{
		"bigint unsigned": {"0", "9223372036854775807", "9223372036854775808",
			"18446744073709551614", "18446744073709551615"},
		"decimal(40, 20)": {"-1", "1.00000000000000000001", "1.00000000000000000002",
			"1.00000000000000000003", "2"},
		"float":                                {"-1e30", "0.1", "0.2", "0.3", "1234567.875"},
		"varchar(9)":                           {"''", "'a'", "'B'", "'c'''", `'C\\'`, "'é'", "'Z'", "'_'"},
		"varchar(9) character set latin1":      {"'a'", "'Å'", "'ä'", "'€'", "'Z'", "'ö'"},
		"varchar(9) collate utf8mb4_danish_ci": {"'aa'", "'ab'", "'z'", "'ø'", "'B'"},
		"binary(3)":                            {"x''", "x'0001'", "x'01'", "x'20'", "x'ff'"},
		"enum('z', 'y', '10', '1', 'a')":       {"'z'", "'y'", "'10'", "'1'", "'a'"},
		"set('z', 'y', 'x')":                   {"''", "'z'", "'y'", "'z,y'", "'x'"},
		"bit(64)": {"0", "1", "b'100000000'", "18446744073709551614",
			"18446744073709551615"},
		"year": {"0", "1901", "2000", "2001", "2155"},
		"time(3)": {"'-838:00:00'", "'-00:00:00.5'", "'00:00:00'", "'25:00:00'",
			"'100:00:00'"},
		"timestamp(6) not null default '2000-1-1'": {"'1971-01-01'", "'2000-01-01'", "'2000-01-01 00:00:00.000001'",
			"'2030-01-01'"},
	}
	onBoth(t, func(t *testing.T, db *session) {
		if db.Server.MariaDB {
			keys["uuid"] = []string{"uuid()", "uuid()", "'00000001-0000-1000-8000-000000000002'",
				"'00000002-0000-1000-8000-000000000001'", "'ffffffff-0000-7000-8000-000000000000'"}
			keys["inet6"] = []string{"'::'", "'::1'", "'::ffff:1.2.3.4'", "'a::'", "'10::'"}
		}
		f := follow(t, db, mysql.Source{})
		f.maxRows = 2
		for key, values := range keys {
			name := fmt.Sprint("t", len(f.tables))
			db.Exec(fmt.Sprintf("create table %s (k %s primary key)", name, key),
				fmt.Sprintf("insert into %s values (%s)", name, strings.Join(values, "), (")))
			f.add(mysql.Source{}, name)
		}
		db.Exec("create table pairs (a int, b varchar(5), primary key (b desc, a))",
			"insert into pairs values (1, 'a'), (2, 'A'), (3, 'a'), (1, 'B'), (2, 'b'), (-1, 'c'), (0, 'b')")
		f.add(mysql.Source{}, "pairs")
		for copies, isDone := 0, false; !isDone; copies++ {
			before := f.count()
			must(t, f.readUntil("a chunk", func() bool {
				isDone = f.isIdle()
				return isDone || f.count() > before+3
			}))
			f.stop()
			if copies > 100 {
				t.Fatal("the copy does not end")
			}
		}
		for _, r := range f.tables {
			if got, want := fmt.Sprint(len(r.rows)), db.Rows("select count(*) from " + r.Name)[0]; got != want {
				t.Errorf("a key of type %s has %s rows, want %s: %q", r.Schema.Field(0).Type, got, want, r.lines())
			}
		}
	})
}

func (f *follower) count() (n int) {
	for _, r := range f.tables {
		n += len(r.rows) + len(r.events)
	}
	return n
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// series returns a table with the numbers from 1 to n in its column i.
func series(n int) string {
	const digit = "(select 0 d union select 1 union select 2 union select 3 union select 4 union select 5 union " +
		"select 6 union select 7 union select 8 union select 9)"
	sum, from := "1", ""
	for scale := 1; scale < n; scale *= 10 {
		sum += fmt.Sprintf(" + %d * d%[1]d.d", scale)
		from += fmt.Sprintf(", %s d%d", digit, scale)
	}
	return fmt.Sprintf("(select * from (select %s i from %s) s where i <= %d) series", sum, from[2:], n)
}

// Rows that are inserted during the copy, in any order of their keys, are read exactly once.
func TestInsertsOnly(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key, v text)",
			"insert into t select 100 * i - 5000, 'old' from "+series(100))
		f := follow(t, db, mysql.Source{InsertsOnly: true}, "t")
		f.maxRows = 7
		random := rand.New(rand.NewPCG(1, 2))
		for i := range 60 {
			before := f.count()
			db.Exec(fmt.Sprintf("insert into t values (%d, 'new'), (%d, 'new')", 100*random.IntN(120)-6000+i+1,
				10000+i))
			must(t, f.readUntil("a row", func() bool { return f.count() > before }))
			if i%4 == 0 {
				f.stop()
			}
		}
		f.expect()
		want := append(f.tables[0].lines(), "1,last")
		db.Exec("update t set v = 'x'", "delete from t where id < 0", "truncate t", "insert into t values (1, 'last')")
		must(t, f.catchUp())
		slices.Sort(want)
		if !slices.Equal(f.tables[0].lines(), want) {
			t.Errorf("the events are %q, want %q", f.tables[0].lines(), want)
		}
	})
}

// An outbox deletes each row right after its insert, so no chunk of the copy ever sees it.
func TestOutboxDuringTheCopy(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key)", "insert into t select i from "+series(500))
		f := follow(t, db, mysql.Source{InsertsOnly: true}, "t")
		f.maxRows = 7
		must(t, f.readUntil("a row", func() bool { return f.count() > 0 }))
		f.stop()
		want := slices.Sorted(slices.Values(append(db.Rows("select id from t"), "1000")))
		db.Exec("insert into t values (1000)", "delete from t where id = 1000")
		must(t, f.catchUp())
		if got := f.tables[0].lines(); !slices.Equal(got, want) {
			t.Errorf("there are %d events, want %d", len(got), len(want))
		}
	})
}

// A chunk may have rows of transactions that the position lacks, so nothing else shows their loss.
func TestRestartDuringTheCopy(t *testing.T) {
	onBothKinds(t, func(t *testing.T, kind *mysqltest.Shared) {
		db := kind.Start(t).Database(t)
		db.Exec("create table t (id int primary key)", "insert into t select i from "+series(500))
		f := follow(t, db, mysql.Source{}, "t")
		f.maxRows = 7
		must(t, f.readUntil("a row", func() bool { return f.count() > 0 }))
		f.stop()
		// The server's clock and its uptime are each rounded to seconds.
		isLater := "select unix_timestamp() > 1 + " + db.Rows("select unix_timestamp()")[0]
		tier.Wait(t, "the server's clock", func() bool { return db.Rows(isLater)[0] == "1" })
		db.Close()
		db.Server.Stop()
		must(t, db.Server.Resume())
		f.expect()
		if n := f.tables[0].truncations; n != 1 {
			t.Errorf("the copy has started over %d times", n)
		}
	})
}

// Without a snapshot, a table needs no key. A resnapshot accepts the loss of purged changes, and
// delivers the changes that remain in the log.
func TestChangesOnly(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (v int)", "insert into t values (1)")
		f := follow(t, db, mysql.Source{ChangesOnly: true, InsertsOnly: true}, "t")
		must(t, f.catchUp())
		db.Exec("insert into t values (2), (2)")
		must(t, f.catchUp())
		db.Exec("insert into t values (3)")
		purge(t, db)
		db.Exec("insert into t values (4)", "alter table t modify v text", "insert into t values (5)",
			"alter table t modify v int", "insert into t values (6)")
		f.stops("the binlog is incomplete", "continues without the changes")
		f.resnapshot()
		must(t, f.catchUp())
		if r := f.tables[0]; !slices.Equal(r.events, []string{"2", "2", "4", "6"}) || len(r.bad) != 1 {
			t.Errorf("the events are %q, and the bad records %v", r.events, r.bad)
		}
		db.Exec("alter table t modify v smallint")
		f.stops("has been altered")
	})
}

// purge removes all transactions from the binlog.
func purge(t *testing.T, db *session) {
	db.Exec("flush binary logs")
	// The server keeps a file while a reader or its own recovery may still need it.
	tier.Wait(t, "the purge", func() bool {
		files := db.Rows("show binary logs")
		newest, _, _ := strings.Cut(files[len(files)-1], ",")
		db.Exec("purge binary logs to '" + newest + "'")
		return len(files) == 1
	})
}

func TestPurgedLog(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key)", "insert into t values (1), (2)")
		f, mirror := follow(t, db, mysql.Source{}, "t"), followMirror(t, db)
		f.expect()
		mirror.expect()
		db.Exec("insert into t values (3)")
		f.expect()
		purge(t, db) // only changes that f has already read
		db.Exec("delete from t where id = 1")
		f.expect()
		mirror.stops("the binlog is incomplete")

		db.Exec("delete from t where id = 2")
		purge(t, db)
		f.stops("the binlog is incomplete", "binlog_expire_logs_seconds", "--resnapshot t")
		f.resnapshot()
		f.expect()

		db.Exec("delete from t where id = 3")
		purge(t, db)
		f.tables[0].SkipLost = true
		f.expect()
	})
}

// After a reset, the GTIDs overtake the position again, and a purge removes the file of the witness.
func TestResetIsNoticedAfterAPurge(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		reset := func() {
			if _, err := db.Try("reset master"); err != nil { // MySQL 8.4 has renamed it
				db.Exec("reset binary logs and gtids")
			}
		}
		db.Exec("create table t (id int primary key)")
		reset()
		f := follow(t, db, mysql.Source{}, "t")
		f.expect()
		db.Exec("insert into t values (1)", "insert into t values (2)", "insert into t values (3)")
		f.expect()

		reset()
		db.Exec("delete from t where id = 1")
		purge(t, db)
		db.Exec("insert into t values (4)", "insert into t values (5)", "insert into t values (6)")
		f.stops("no longer has the transaction", "--resnapshot t")
		f.resnapshot()
		f.expect()
	})
}

// A table that joins later is copied while the others advance. One that has missed changes is
// copied again.
func TestTablesJoinAndLeave(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table a (id int primary key)", "create table b like a",
			"insert into b select i from "+series(3000))
		f := follow(t, db, mysql.Source{}, "a")
		f.expect()
		f.add(mysql.Source{}, "b")
		b := f.tables[1]
		f.maxRows = 100
		db.Exec("insert into a values (1)", "delete from b where id % 7 = 0")
		must(t, f.readUntil("a part of b", func() bool { return len(b.rows) > 0 }))
		isCopying := b.Source.Capabilities().Capture.Copying(b.Position)
		if f.reader.InTransaction() || len(f.tables[0].rows) != 1 || !isCopying {
			t.Errorf("during the copy of b, a has %q, and InTransaction is %v", f.tables[0].lines(),
				f.reader.InTransaction())
		}
		f.expect()

		f.tables = f.tables[:1]
		db.Exec("delete from b where id = 1")
		f.expect()
		f.tables = append(f.tables, b)
		f.expect()
	})
}

// A row may exceed a packet of the protocol, and a transaction may be compressed.
func TestLargeAndCompressedEvents(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key, v longtext)", "create table other like t")
		f := follow(t, db, mysql.Source{}, "t")
		f.expect()
		db.Exec("insert into t values (0, repeat('x', 17000000))")
		f.expect()
		db.Exec("delete from t")
		if db.Server.MariaDB {
			db.Exec("set global log_bin_compress = 1")
			defer db.Exec("set global log_bin_compress = 0")
		} else {
			db.Exec("set binlog_transaction_compression = 1", "set gtid_next = 'automatic:tagged'")
		}
		db.Exec("begin", "insert into t select i, repeat('y', 500) from "+series(100),
			"insert into other select * from t",
			"update t set id = -id where id < 50", "commit", "truncate /*"+strings.Repeat(" ", 300)+"*/ other")
		f.maxRows = 10
		must(t, f.readUntil("a part of the transaction", func() bool { return f.count() > 20 }))
		f.expect()
		f.expect()
	})
}

func TestACompressedTransactionIsNotHeldInMemory(t *testing.T) {
	const megabytes = 48
	liveBytes := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	db := mySQL.Get(t).Database(t)
	db.Exec("create table t (id int primary key, v longtext)", "create table other like t")
	f := follow(t, db, mysql.Source{}, "t")
	f.expect()
	db.Exec("set binlog_transaction_compression = 1", "begin",
		"insert into t select i, repeat('y', 500) from "+series(100),
		"insert into other select i, repeat('z', 1 << 20) from "+series(megabytes), "commit")
	before := liveBytes()
	f.maxRows = 10
	must(t, f.readUntil("a part of the transaction", func() bool { return f.count() > 0 }))
	if held := (liveBytes() - before) >> 20; held > megabytes/2 || f.count() == 100 {
		t.Errorf("after %d of 100 rows, the reader holds %d MiB of a transaction of %d", f.count(), held, megabytes)
	}
	f.expect()
}
