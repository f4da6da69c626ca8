package mirrors

import (
	"context"
	"fmt"
	"regexp"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// migrated is a job over the table a of PostgreSQL or MySQL.
type migrated struct {
	mirrorRig
	exec   func(...string)
	retype string // widens column x
	// diverge makes the job's URL lead to a database with another history.
	diverge func()
}

const createMigrated = "create table a (id int primary key, x int)"

// stopsUntilResnapshot checks that, without self-healing, a query keeps its rows until the job gets the
// flag that it asks for.
func (m *migrated) stopsUntilResnapshot(query, before, after string) {
	m.T.Helper()
	m.Opt.NoSelfHealing = true
	err := m.tryRun()
	advice := regexp.MustCompile(`--resnapshot ([\w.]+)`).FindStringSubmatch(fmt.Sprint(err))
	if advice == nil || checkpoint.HasFailedResults(m.Manifest()) {
		m.T.Fatalf("got %v, want the job to stop and ask for a snapshot", err)
	}
	m.expect(query, before)
	m.Opt.AllowStateLoss = true
	m.run(advice[1])
	m.Opt.AllowStateLoss = false
	m.expect(query, after)
}

func (m *migrated) replaceTable() {
	m.exec("drop table a", createMigrated, "insert into a values (1, 3)")
}

func (m *migrated) keepsLog() {
	dir := m.T.TempDir()
	m.more = fmt.Sprintf(`create table log with (connector = 'file', url = '%s/', format = 'json', changes = true);
		insert into log select id from a; create materialized view v as select x from a;`, dir)
	m.run()
	m.replaceTable()
	m.stopsUntilResnapshot("table meters.v", "1", "3")
}

func (m *migrated) keepsHistory() {
	m.runWith("v as select max(x) from changes(a)", "other as select count(*) from a")
	m.replaceTable()
	m.stopsUntilResnapshot("table meters.v", "1", "3")
}

func (m *migrated) keepsDatabase() {
	m.runWith("v as select max(x) from a")
	m.exec("update a set x = 5", "update a set x = 2")
	m.run()
	m.diverge()
	m.exec(m.retype, "delete from a", "insert into a values (7, 7)")
	m.stopsUntilResnapshot("table meters.v", "2", "7")
}

func (m *migrated) keepsColumns() {
	m.runWith("v as select * from a")
	m.exec("alter table a add ssn int default 9")
	m.run()
	m.exec(m.retype, "update a set x = 5000000000")
	m.run()
	m.run()
	m.expect("table meters.v", "1,5000000000")
}

func (m *migrated) keepsColumnsOfEachView() {
	const all = "v as select * from a"
	m.runWith(all)
	m.exec("alter table a add ssn int default 9")
	m.runWith(all, "private as select x, ssn from a")
	m.exec(m.retype)
	m.stopsUntilResnapshot("table meters.v", "1,1", "1,1,9")
}

// Without --resnapshot, a migration skips no change that a result needs, adopts no other database,
// and publishes no added column.
func TestMigrationsThatNeedConsent(t *testing.T) {
	var mysql mysqltest.Shared
	t.Cleanup(mysql.Stop)
	postgres := servertest.StartPostgres(t)
	t.Parallel()
	for name, test := range map[string]func(*migrated){
		"log":       (*migrated).keepsLog,
		"history":   (*migrated).keepsHistory,
		"database":  (*migrated).keepsDatabase,
		"star":      (*migrated).keepsColumns,
		"two views": (*migrated).keepsColumnsOfEachView,
	} {
		run := func(t *testing.T, m *migrated, options, url string) {
			m.define(t, func() string { return fmt.Sprintf("create table a with (%s, url = '%s', table = 'a');", options, url) })
			m.exec(createMigrated, "insert into a values (1, 1)")
			test(m)
		}
		t.Run("postgres/"+name, func(t *testing.T) {
			variationIf(t, name == "history" || name == "two views")
			db := postgres.Database(t)
			t.Cleanup(db.DropSlots)
			m := &migrated{exec: db.Exec, retype: "alter table a alter x type bigint"}
			m.diverge = func() {
				db.DropSlots()
				postgres.Database(t).Exec("drop database "+db.Name+" with (force)", "create database "+db.Name)
				db.Exec(createMigrated)
			}
			run(t, m, "connector = 'postgres', create = true", db.URL)
		})
		t.Run("mysql/"+name, func(t *testing.T) {
			variationIf(t, name != "database")
			db := mysql.Get(t).Database(t)
			m := &migrated{exec: db.Exec, retype: "alter table a modify x bigint"}
			m.diverge = func() {
				if _, err := db.Try("reset master"); err != nil { // MySQL 8.4 has renamed it
					db.Exec("reset binary logs and gtids")
				}
			}
			run(t, m, "connector = 'mysql'", db.URL)
		})
	}
}

// Routine maintenance causes a new snapshot too, which must not shorten a history unasked.
func TestSnapshotsThatNeedConsent(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	const history = "v as select max(x) from changes(a)"
	start := func(t *testing.T, server string, options *string, setup ...string) *migrated {
		m := &migrated{mirrorRig: *newRigOn(t, server)}
		m.exec = m.mirrorRig.exec
		m.define(t, func() string {
			return fmt.Sprintf("create table a with (connector = '%s', url = '%s', table = 'a', %s);", server, m.url, *options)
		})
		m.exec(setup...)
		return m
	}
	t.Run("partition", func(t *testing.T) {
		m := start(t, "postgres", new("create = true"), createMigrated+" partition by list (id)",
			"create table a1 partition of a for values in (1)", "insert into a values (1, 1)")
		m.runWith(history)
		m.exec("create table a2 partition of a for values in (2)", "insert into a values (2, 0)", "drop table a2",
			"update a set x = 9", "update a set x = 3")
		m.stopsUntilResnapshot("table meters.v", "1", "3")
	})
	t.Run("zero dates", func(t *testing.T) {
		options := "zero_dates = 'invalid'"
		m := start(t, "mysql", &options, "create table a (id int primary key, x int, d date)", "set sql_mode = ''",
			"insert into a values (1, 1, null), (2, 0, '0000-00-00')")
		m.runWith(history + " where d is null")
		m.exec("update a set x = 9", "update a set x = 3")
		options = "zero_dates = 'null'"
		m.stopsUntilResnapshot("table meters.v", "1", "3")
	})
}

// A new copy for the destination of a mirror does not extend to a log of that table, which would then
// show a delete and another insert for each row.
func TestCopyForDestinationSkipsNoChanges(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newRigOn(t, "postgres")
	r.exec("create table a (id int primary key, x int, other int)", "insert into a values (1, 1)")
	r.more = fmt.Sprintf(`create table log with (connector = 'postgres', url = '%s', table = 'log', create = true,
		changes = true); insert into log select x from shop.a;`, r.to.URL)
	expectLogged := func(want int64) {
		t.Helper()
		r.run()
		if got := r.to.Int("select count(*) from log"); got != want {
			t.Errorf("the log has %d rows, want %d", got, want)
		}
	}
	expectLogged(1)
	r.exec("insert into a values (2, 2)", "alter table a alter other type text")
	expectLogged(2)

	r.exec("insert into a values (3, 3)")
	repair := request.Request{Run: r.Manifest().Run}
	repair.RepairRows = []request.Rows{{Source: r.table("public.a").Source}}
	store := &checkpoint.Store{Bucket: r.Bucket, Paths: checkpoint.NewPaths("meters"), Clock: clock.Real()}
	newest := func(context.Context) (*pb.Manifest, error) { return r.Manifest(), nil }
	if _, err := request.Owner.Submit(r.Ctx, store, newest, repair); err != nil {
		t.Fatal(err)
	}
	expectLogged(3)
	r.run("shop")
	expectLogged(9)
}
