package harm

import (
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/go-mysql-org/go-mysql/client"
	"github.com/go-mysql-org/go-mysql/mysql"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// strict keeps the controls short.
var strict = Limits{Wait: 3 * period, Trail: 3 * period, ReadFactor: 2, Connections: 2}

// expectVerdict checks that there is one violation for each phrase, and no other.
func expectVerdict(t *testing.T, j *Judge, restarts int, phrases ...string) {
	t.Helper()
	got := j.Verdict(restarts)
	if len(got) != len(phrases) {
		t.Fatalf("got the violations %q, want %q", got, phrases)
	}
	for i, phrase := range phrases {
		if !strings.Contains(got[i], phrase) {
			t.Errorf("got the violation %q, want %q", got[i], phrase)
		}
	}
}

// migrateBehind lets a migration wait for the transaction of a reader, for longer than the strict
// limit.
func migrateBehind(j *Judge, reader, application func(...string), isWaiting func() bool) {
	reader("begin", "select * from t")
	var migration sync.WaitGroup
	migration.Go(func() { application("alter table t add n int") })
	tier.Wait(j.t, "the migration to wait", isWaiting)
	for range 4 {
		j.next()
	}
	reader("commit")
	migration.Wait()
}

// postgresRig has a judge, a session of the application, and a way to open others as User.
type postgresRig struct {
	*servertest.Database
	t      *testing.T
	server *servertest.Postgres
	judge  *Judge
}

func (r postgresRig) job() *servertest.Database {
	db := r.For(r.t)
	db.URL = strings.Replace(db.URL, "postgres@", User+"@", 1)
	return db
}

func (r postgresRig) write() { r.Exec("insert into t select generate_series(1, 2000)") }

func (r postgresRig) migrateBehind(reader *servertest.Database) {
	migrateBehind(r.judge, reader.Exec, r.For(r.t).Exec, func() bool {
		return r.Int("select count(*) from pg_locks where not granted") > 0
	})
}

const createSlot = "select pg_create_logical_replication_slot('s', 'pgoutput')"

func (r postgresRig) advanceAtEachStep() {
	r.Exec(createSlot)
	r.judge.Steadily(func() {
		r.write()
		r.Exec("select pg_replication_slot_advance('s', pg_current_wal_lsn())")
	})
}

func (r postgresRig) becomeStandby() {
	r.Exec("alter system set synchronous_commit = local", "alter system set synchronous_standby_names = '*'",
		"select pg_reload_conf()")
	standby := exec.Command(r.server.Program("pg_receivewal"), "--synchronous", "--dbname", r.job().URL,
		"--directory", r.t.TempDir())
	if err := standby.Start(); err != nil {
		r.t.Fatal(err)
	}
	defer func() {
		_ = standby.Process.Kill() // it may have ended
		_ = standby.Wait()         // returns its exit code
	}()
	tier.Wait(r.t, "the standby", func() bool {
		return r.Int("select count(*) from pg_stat_replication where sync_state = 'sync'") > 0
	})
	r.judge.next()
}

func TestControlsInPostgres(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	const steady, overall = "without a restart", "with 0 restarts"
	for _, c := range []struct {
		name     string
		play     func(postgresRig)
		restarts int
		want     []string
	}{
		{"lock of the job", func(r postgresRig) { r.migrateBehind(r.job()) }, 0, []string{"in: alter table t"}},
		{"lock of the application", func(r postgresRig) {
			r.job().Exec("begin")
			r.migrateBehind(r.For(r.t))
		}, 0, nil},
		{"connections", func(r postgresRig) {
			for range 3 {
				r.job().Exec("select")
			}
		}, 0, []string{"3 connections"}},
		{"synchronous standby", postgresRig.becomeStandby, 0, []string{"synchronous standby"}},
		{"slot that stands still", func(r postgresRig) {
			r.Exec(createSlot)
			r.judge.Steadily(r.write)
		}, 0, []string{"has not followed"}},
		{"log decoded again", postgresRig.advanceAtEachStep, 0, []string{steady, overall}},
		{"restarts excuse no steady stretch", postgresRig.advanceAtEachStep, 100, []string{steady}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			server := servertest.StartPostgres(t)
			r := postgresRig{Database: server.Database(t), t: t, server: server}
			r.Exec("create table t (id int)")
			r.judge = WatchPostgres(t, server, r.Database, strict)
			c.play(r)
			expectVerdict(t, r.judge, c.restarts, c.want...)
		})
	}
}

// connectAsJob returns a session of User.
func connectAsJob(t *testing.T, db *mysqltest.Session) *client.Conn {
	conn, err := client.Connect(db.Server.Addr, User, "", db.Name, func(c *client.Conn) error {
		return c.SetCollation("utf8mb4_general_ci")
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() }) // nothing is pending
	return conn
}

func execOn(t *testing.T, conn *client.Conn) func(...string) {
	return func(statements ...string) {
		for _, s := range statements {
			if _, err := conn.Execute(s); err != nil {
				t.Fatalf("%s: %v", s, err)
			}
		}
	}
}

// dump reads at least some bytes from the beginning of the binlog.
func dump(t *testing.T, conn *client.Conn, id byte, bytes int) {
	execOn(t, conn)("set @master_binlog_checksum = 'NONE', @source_binlog_checksum = 'NONE'",
		"set @mariadb_slave_capability = 4")
	conn.ResetSequence()
	err := conn.WritePacket([]byte{0, 0, 0, 0, mysql.COM_BINLOG_DUMP, 4, 0, 0, 0, 0, 0, id, 1, 0, 0})
	for err == nil && bytes > 0 {
		var event []byte
		event, err = conn.ReadPacket()
		bytes -= len(event)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestControlsInMySQL(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for _, isMariaDB := range []bool{false, true} {
		t.Run(fmt.Sprint("mariadb=", isMariaDB), func(t *testing.T) {
			if isMariaDB {
				tier.Full(t)
			}
			servers := &mysqltest.Shared{MariaDB: isMariaDB}
			t.Cleanup(servers.Stop)
			db := servers.Borrow(t).Database(t)
			db.Exec("create table t (id int)", "create table filler (v longtext)")
			application := db.Server.Session(t, db.Name).Exec
			isWaiting := func() bool {
				return strings.Contains(fmt.Sprint(db.Rows("show processlist")), "metadata lock")
			}

			j := WatchMySQL(t, db.Server, strict)
			job := connectAsJob(t, db)
			migrateBehind(j, db.Server.Session(t, db.Name).Exec, application, isWaiting)
			expectVerdict(t, j, 0)

			db.Exec("alter table t drop n")
			j = WatchMySQL(t, db.Server, strict)
			migrateBehind(j, execOn(t, job), application, isWaiting)
			expectVerdict(t, j, 0, "in: alter table t")

			const written = 1 << 20
			j = WatchMySQL(t, db.Server, strict)
			db.Exec(fmt.Sprintf("insert into filler values (repeat('x', %d))", written))
			for id := range byte(3) {
				dump(t, connectAsJob(t, db), id, written)
			}
			expectVerdict(t, j, 0, "4 connections", "with 0 restarts")
		})
	}
}
