package mysql_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/mysql"
	"github.com/sabot-stream/sabot/connectors/mysql/internal/server"
	"github.com/sabot-stream/sabot/connectors/rowhash"
	"github.com/sabot-stream/sabot/internal/testutil/proxy"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// wideRows is enough rows of createWide to fill all buffers between the server and a test.
const wideRows = 300

func createWide(db *session, name, options string) {
	db.Exec(fmt.Sprintf("create table %s (id int, body mediumtext%s", name, options),
		fmt.Sprintf("insert into %s select i, repeat('x', 100000) from %s", name, series(wideRows)))
}

// asJob returns the URL of a user with the least privileges that a job needs.
func asJob(db *session) string {
	account, url := asUser(db)
	db.Exec("grant replication slave, replication client on *.* to "+account, "grant select on "+db.Name+".* to "+account)
	return url + "?ssl-mode=disabled"
}

// awaitSessions waits until the number of asJob's sessions that meet a condition is as given.
func awaitSessions(t *testing.T, db *session, where string, want int) {
	t.Helper()
	query := "select count(*) from information_schema.processlist where user = database() and " + where
	for deadline := time.Now().Add(tier.Timeout); db.Rows(query)[0] != fmt.Sprint(want); {
		if time.Now().After(deadline) {
			t.Fatalf("%s sessions have %s, want %d", db.Rows(query)[0], where, want)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// migrate fails if a statement has to wait for long. A busy machine adds to the second that a read may take.
func migrate(db *session, statements ...string) {
	db.Exec("set lock_wait_timeout = 3")
	db.Exec(statements...)
}

func TestDirectReadGivesWay(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		url := asJob(db)
		createWide(db, "t", ", primary key (id))")
		createWide(db, "old", ") engine = MyISAM")
		db.Exec("create view v as select * from t")
		for _, c := range []struct{ table, statements string }{
			{"t", "alter table t comment 'a'"},
			{"t", "lock tables t write; unlock tables"},
			{"t", "flush tables t"},
			{"v", "alter table t comment 'b'"},
			{"old", "update old set id = 0 where id = 1"},
		} {
			r := openDirect(t, url, c.table, connectors.OpenRequest{})
			r.mustRead()
			migrate(db, strings.Split(c.statements, "; ")...)
			if _, err := r.rest(); !errors.Is(err, connectors.ErrGaveWay) {
				t.Errorf("after %s, the read of %s ends with %v", c.statements, c.table, err)
			}
			must(t, r.Close())
		}
		awaitSessions(t, db, "true", 0)
	})
}

// The readers of a job share one lookout, whose probes take turns.
func TestReadersGiveWayToManyMigrationsAtOnce(t *testing.T) {
	db := mySQL.Get(t).Database(t)
	address := server.Address{URL: asJob(db)}
	conn, err := address.Connect(t.Context())
	must(t, err)
	defer conn.Close()
	settings, err := conn.Settings()
	must(t, err)
	lookout := address.NewLookout(settings.ID)
	defer lookout.Close()
	migrations := map[string]*session{}
	for i := range 16 {
		table := &server.Table{Name: connectors.TableName{Schema: db.Name, Table: fmt.Sprint("t", i)}}
		db.Exec("create table " + table.SQL() + " (id int)")
		r, err := lookout.Connect(t.Context())
		must(t, err)
		defer r.Close()
		must(t, r.Begin(t.Context()))
		must(t, r.Lock(t.Context(), table, tier.Timeout))
		other := db.Server.Session(t, db.Name)
		migrate(other)
		migrations["lock tables "+table.SQL()+" write"] = other
	}
	var migrating sync.WaitGroup
	for statement, other := range migrations {
		migrating.Go(func() {
			defer other.Close()
			if _, err := other.Try(statement); err != nil {
				t.Errorf("%s: %v", statement, err)
			}
		})
	}
	migrating.Wait()
}

// A proxy or an administrator may close a connection that looks idle.
func TestLookoutReconnects(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		createWide(db, "t", ")")
		r := openDirect(t, asJob(db), "t", connectors.OpenRequest{})
		defer r.Close()
		awaitSessions(t, db, "true", 2)
		db.Exec("kill " + db.Rows("select min(id) from information_schema.processlist where user = database()")[0])
		r.mustRead()
		migrate(db, "drop table t")
	})
}

func TestReadEndsIfItsLockCannotBeProbed(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		createWide(db, "t", ")")
		r := openDirect(t, asJob(db), "t", connectors.OpenRequest{})
		defer r.Close()
		r.mustRead()
		db.Exec("revoke select on " + db.Name + ".* from " + db.Name + "@'127.0.0.1'")
		migrate(db, "drop table t")
	})
}

func TestCopyOverFourConnections(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key)", "insert into t select i from "+series(1000))
		db.URL = asJob(db)
		limit := "alter user " + db.Name + "@'127.0.0.1' with max_user_connections "
		db.Exec(limit + "2")
		_, err := tryDirect(t, mysql.Source{URL: db.URL, Table: "t"}, connectors.OpenRequest{})
		if !strings.Contains(fmt.Sprint(err), "max_user_connections of at least 4") {
			t.Errorf("with too few connections, the error is %v", err)
		}
		db.Exec(limit + "4")
		f := follow(t, db, mysql.Source{}, "t")
		f.maxRows = 25
		f.expect()
	})
}

// The server would not notice a closed socket, because this statement sends nothing.
func TestCanceledReadEndsOnTheServer(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key)", "insert into t select i from "+series(1000),
			"create view slow as select sum(a.id + b.id + c.id + d.id) n from t a, t b, t c, t d")
		r := openDirect(t, asJob(db), "slow", connectors.OpenRequest{})
		ctx, cancel := context.WithCancel(t.Context())
		var reading sync.WaitGroup
		reading.Go(func() {
			if _, err := r.Read(ctx); !errors.Is(err, context.Canceled) {
				t.Errorf("the read ends with %v", err)
			}
		})
		awaitSessions(t, db, "info like 'select `n`%'", 1)
		cancel()
		reading.Wait()
		must(t, r.Close())
		awaitSessions(t, db, "true", 0)
	})
}

// The engine takes no rows while the migration runs.
func TestScanGivesWayAndStartsOver(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		createWide(db, "t", ")")
		db.URL = asJob(db)
		f := follow(t, db, mysql.Source{}, "t")
		must(t, f.readUntil("the first rows", func() bool { return f.count() > 0 }))
		awaitSessions(t, db, "true", 4) // the binlog, its queries, the scan and the lookout
		migrate(db, "lock tables t write", "unlock tables")
		must(t, f.readUntil("the copy", f.isIdle))
		awaitSessions(t, db, "true", 2)
		if r := f.tables[0]; f.count() != wideRows || r.truncations != 1 {
			t.Errorf("the table has %d rows after %d truncations", f.count(), r.truncations)
		}
	})
}

// From the query for a chunk on, nothing that the job sends arrives, as if its process were frozen.
func TestServerEndsTheChunkOfAFrozenJob(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table t (id int primary key)", "insert into t values (1)")
		var isFrozen atomic.Bool
		thawed := make(chan struct{})
		thaw := sync.OnceFunc(func() { close(thawed) })
		defer thaw()
		db.URL = strings.Replace(asJob(db), db.Server.Addr, proxy.To(t, db.Server.Addr,
			func(requests, answers io.Reader) (io.Reader, io.Reader) {
				return proxy.Tap(requests, func(b []byte) {
					if isFrozen.Load() {
						<-thawed
					} else if strings.Contains(string(b), "force index") {
						isFrozen.Store(true)
					}
				}), answers
			}).Addr, 1)
		f := follow(t, db, mysql.Source{}, "t")
		must(t, f.readUntil("the query", isFrozen.Load))
		migrate(db, "lock tables t write", "unlock tables")
		thaw()
		must(t, f.readUntil("the copy", f.isIdle))
		f.expect()
	})
}

// The visitor is slow enough for a migration to arrive in the middle of the result.
func TestVerificationGivesWayAndRetries(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		const rows = 20_000
		db.Exec("create table t (id int primary key, body text)",
			"insert into t select i, repeat('x', 2000) from "+series(rows))
		database := mysql.Database{URL: asJob(db)}
		listed, err := database.Tables(t.Context(), connectors.TablesRequest{Matches: all})
		must(t, err)
		schema := listed[0].Schema
		source := database.Mirrored(connectors.MirroredTable{Name: listed[0].Name}).(rowhash.Source)
		r, err := source.OpenChecksums(t.Context(), connectors.Env{}, schema, rowhash.NewTable(schema, []string{"id"}))
		must(t, err)
		defer r.Close()
		visits, ids := 0, map[int64]bool{}
		var failure error // of the first visit
		visitAll := func(migration ...string) error {
			visits = 0
			return r.Rows(t.Context(), rowhash.Selection{}, func(row rowhash.Row, _ uint64) error {
				if visits++; visits == 1 {
					migrate(db, migration...)
					if failure != nil {
						return failure
					}
				}
				ids[row[0].Int] = true
				return nil
			})
		}
		if err := visitAll("alter table t comment 'a'"); err != nil || visits != rows || len(ids) != rows {
			t.Errorf("%d visits have seen %d rows, with the error %v", visits, len(ids), err)
		}
		failure = errors.New("the visitor has failed")
		if err := visitAll("alter table t comment 'b'"); !errors.Is(err, failure) {
			t.Errorf("after a failed visit and %d others, the error is %v", visits-1, err)
		}
		failure = nil
		if err := visitAll("alter table t add n int"); !errors.Is(err, connectors.ErrReplan) {
			t.Errorf("after a new column, the error is %v", err)
		}
	})
}

// While a copy and migrations go on, the server sends its binlog once, and the position follows it.
func TestBinlogIsSentOnce(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		db.Exec("create table big (id int primary key)", "insert into big select i from "+series(5000),
			"create table busy (id int primary key, body text)")
		var dumps, sent atomic.Int64
		db.URL = strings.Replace(asJob(db), db.Server.Addr, proxy.To(t, db.Server.Addr,
			func(requests, answers io.Reader) (io.Reader, io.Reader) {
				var isDump atomic.Bool
				return proxy.Tap(requests, func(b []byte) {
						if strings.Contains(string(b), "@master_heartbeat_period") {
							isDump.Store(true)
							dumps.Add(1)
						}
					}), proxy.Tap(answers, func(b []byte) {
						if isDump.Load() {
							sent.Add(int64(len(b)))
						}
					})
			}).Addr, 1)
		f := follow(t, db, mysql.Source{}, "busy", "big")
		f.maxRows = 5
		busy, big := f.tables[0], f.tables[1]
		must(t, f.readUntil("the first rows", func() bool { return len(big.rows) > 0 && !busy.isCopying() }))
		const writes, bytes = 10, 50_000
		for i := range writes {
			db.Exec(fmt.Sprintf("alter table big comment '%d'", i),
				fmt.Sprintf("insert into busy values (%d, repeat('x', %d))", i, bytes))
			must(t, f.readUntil("the insert", func() bool { return len(busy.rows) > i }))
		}
		if !big.isCopying() {
			t.Fatal("the copy has ended too early")
		}
		// The position of the unfinished copy needs none of the earlier log.
		prober := f.reader.(connectors.EndProber)
		prober.ProbeEnd()
		must(t, f.readUntil("the end of the probe", prober.ReachedEnd))
		f.stop()
		if dumps.Load() != 1 || sent.Load() > writes*bytes*12/10 {
			t.Errorf("%d connections have received %d bytes for %d", dumps.Load(), sent.Load(), writes*bytes)
		}
		purge(t, db)
		f.maxRows = 0
		f.expect()
		if big.truncations > 0 {
			t.Error("the copy has started over")
		}
	})
}

// A statement that reaches its time limit closes its snapshot before its readers.
func TestStatementEndsBeforeItsReaders(t *testing.T) {
	onBoth(t, func(t *testing.T, db *session) {
		url := asJob(db)
		createWide(db, "t", ")")
		db.Exec("create view slow as select sum(a.id + b.id + c.id + d.id) n from t a, t b, t c, t d")
		for _, table := range []string{"t", "slow"} {
			req, end := newStatement()
			r := openDirect(t, url, table, req)
			var reading sync.WaitGroup
			if table == "t" {
				r.mustRead()
			} else {
				reading.Go(func() { _, _ = r.next() }) // the next read repeats its error
				awaitSessions(t, db, "info like 'select `n`%'", 1)
			}
			end()
			reading.Wait()
			if _, err := r.rest(); err == nil {
				t.Errorf("the read of %s has succeeded", table)
			}
			awaitSessions(t, db, "true", 0)
			must(t, r.Close())
		}
	})
}

// A proxy shortens the job's first limit to a second. The server then drops a scan whose rows nobody takes, and the
// connection that keeps it from purging the binlog. The next scan gets more time.
func TestServerDropsAStalledJob(t *testing.T) {
	tier.Full(t)
	onBoth(t, func(t *testing.T, db *session) {
		createWide(db, "t", ")")
		var isLonger atomic.Bool
		db.URL = strings.Replace(asJob(db), db.Server.Addr, proxy.To(t, db.Server.Addr,
			func(requests, answers io.Reader) (io.Reader, io.Reader) {
				return proxy.Tap(requests, func(b []byte) {
					const set = "set @@net_write_timeout = "
					if i := strings.Index(string(b), set+"600"); i >= 0 {
						copy(b[i:], set+"  1")
					} else if strings.Contains(string(b), set+"2400") {
						isLonger.Store(true)
					}
				}), answers
			}).Addr, 1)
		f := follow(t, db, mysql.Source{}, "t")
		must(t, f.readUntil("the first rows", func() bool { return f.count() > 0 }))
		db.Exec("insert into t select * from t")
		awaitSessions(t, db, "(command like 'Binlog Dump%' or info like 'select `id`%')", 0)
		must(t, f.readUntil("the copy", f.isIdle))
		if f.count() != 2*wideRows || !isLonger.Load() {
			t.Errorf("the table has %d rows, and the limit has grown: %t", f.count(), isLonger.Load())
		}
	})
}
