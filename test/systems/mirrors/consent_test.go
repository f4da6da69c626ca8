package mirrors

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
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

// stopsUntilResnapshot checks that a query keeps its rows until the job gets the flag that it asks for.
func (m *migrated) stopsUntilResnapshot(query, before, after string) {
	m.T.Helper()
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

	// The log does not read this column, so it continues without the view.
	m.exec("insert into a values (2, 0)", "delete from a where id = 2", m.retype)
	err := m.tryRun()
	if !checkpoint.HasFailedResults(m.Manifest()) {
		m.T.Errorf("got %v, want the view to be set aside", err)
	}
}

func (m *migrated) keepsHistory() {
	m.runWith("v as select max(x) from changes(a)", "other as select count(*) from a")
	m.replaceTable()
	m.stopsUntilResnapshot("table meters.v", "1", "3")
	m.exec(m.retype, "update a set x = 4")
	m.stopsUntilResnapshot("table meters.v", "3", "4")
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
