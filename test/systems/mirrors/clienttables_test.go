package mirrors

import (
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/run"
)

// clientTables is a job over the tables a and b. Its script reads only the column v of a.
type clientTables struct {
	mirrorRig
	job        *runtest.Process
	v          int
	isDeclared bool // views follow only the renames in a mirror
}

func newClientTables(t *testing.T, exec func(...string), source string, isDeclared bool) *clientTables {
	r := &clientTables{isDeclared: isDeclared}
	r.exec = exec
	script := "create mirror db from (" + source + ");"
	if isDeclared {
		script = fmt.Sprintf("create table a with (%s, table = 'a'); create table b with (%[1]s, table = 'b');", source)
	}
	r.define(t, func() string { return script })
	for _, table := range []string{"a", "b"} {
		exec("create table "+table+" (id int primary key, v int, w int)", "insert into "+table+" values (1, 0, 3)")
	}
	r.more = "set client_views = true; create materialized view script as select sum(v) from a;"
	r.run()
	return r
}

// start runs the job in the background.
func (r *clientTables) start() {
	r.job = r.background(run.Run)
	r.expectProgress()
}

func (r *clientTables) awaitFresh(view, want string) {
	r.T.Helper()
	r.await(func() string { return mismatch(r.ask("set max_staleness = 0; table meters."+view), want) }, r.job)
}

// expectProgress checks that the script's view follows its table.
func (r *clientTables) expectProgress() {
	r.T.Helper()
	r.v++
	r.exec(fmt.Sprint("update a set v = ", r.v))
	r.awaitFresh("script", fmt.Sprint(r.v))
}

// awaitView waits until the view k is absent, present or failed.
func (r *clientTables) awaitView(want string) {
	r.T.Helper()
	r.await(func() string {
		got := "present"
		if record := checkpoint.RecordOfView(r.Manifest(), "k"); record == nil {
			got = "absent"
		} else if record.Failure != nil {
			got = "failed"
		}
		return strings.TrimPrefix(got, want)
	}, r.job)
}

const createSumOfW = "create or replace materialized view meters.k as select sum(w) from "

func (r *clientTables) replaceColumn() {
	r.start()
	r.send(createSumOfW + "a")
	r.send("drop materialized view meters.k")
	r.exec("alter table a drop w", "alter table a add w int default 7")
	r.send(createSumOfW + "a")
	r.awaitFresh("k", "7")
	r.expectProgress()
}

// onRejection is a log that calls a function when a result has ended the term.
type onRejection func()

func (f onRejection) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "planning the job again") {
		f()
	}
	return len(line), nil
}

// The reader misses the column, but the next start finds one with its name.
func (r *clientTables) replaceColumnBetweenTerms(inOtherSession func(...string)) {
	r.send(createSumOfW + "a")
	r.run()
	add := sync.OnceFunc(func() { inOtherSession("alter table a add w int default 7") })
	r.Opt.Log = slog.New(slog.NewTextHandler(onRejection(add), nil))
	r.start()
	r.exec("alter table a drop w")
	r.awaitFresh("k", "7")
	r.expectProgress()
}

func (r *clientTables) loseTable(migration string) {
	r.start()
	r.send(createSumOfW + "b")
	r.exec(migration)
	r.expectProgress()
	r.awaitView("failed")
	r.job.Kill()
	r.start()
}

// The open transaction delays every snapshot.
func (r *clientTables) renameColumn(inOtherSession func(...string)) {
	r.send(createSumOfW + "a; create materialized view meters.whole as table a")
	r.run()
	r.exec("update a set w = 4", "alter table a rename w to renamed")
	inOtherSession("begin", "select txid_current()")
	r.start()
	inOtherSession("commit")
	r.awaitFresh("whole", "1,1,4")
	if r.isDeclared {
		r.awaitView("failed")
	} else {
		r.awaitFresh("k", "4")
	}
}

func (r *clientTables) migrateDuringBuild(inOtherSession func(...string)) {
	for _, c := range [][2]string{{"b", "drop table b"}, {"a", "alter table a rename w to renamed"}} {
		r.send(createSumOfW + c[0])
		inOtherSession("begin", "select txid_current()")
		r.start()
		r.awaitView("present")
		inOtherSession(c[1], "commit")
		if c[0] == "a" && !r.isDeclared {
			r.awaitFresh("k", "3")
		} else {
			r.awaitView("absent")
		}
		r.expectProgress()
		r.job.Kill()
	}
}

func TestTablesOfClientViewsNeverStopTheScript(t *testing.T) {
	var mysql mysqltest.Shared
	t.Cleanup(mysql.Stop)
	postgres := servertest.StartPostgres(t)
	t.Parallel()
	t.Run("mysql/column replaced between terms", func(t *testing.T) {
		db := mysql.Get(t).Database(t)
		r := newClientTables(t, db.Exec, fmt.Sprintf("connector = 'mysql', url = '%s'", db.URL), true)
		r.replaceColumnBetweenTerms(mysql.Get(t).Session(t, db.Name).Exec)
	})
	for kind, isDeclared := range map[string]bool{"declared": true, "mirrored": false} {
		onPostgres := func(name string, test func(r *clientTables, inOtherSession func(...string))) {
			t.Run("postgres/"+kind+"/"+name, func(t *testing.T) {
				variationIf(t, isDeclared && (name == "renamed column" || name == "first build"))
				db := postgres.Database(t)
				t.Cleanup(db.DropSlots)
				source := fmt.Sprintf("connector = 'postgres', url = '%s', create = true", db.URL)
				test(newClientTables(t, db.Exec, source, isDeclared), db.For(t).Exec)
			})
		}
		onBoth := func(name string, test func(*clientTables)) {
			onPostgres(name, func(r *clientTables, _ func(...string)) { test(r) })
			t.Run("mysql/"+kind+"/"+name, func(t *testing.T) {
				variationIf(t, isDeclared && name == "dropped table")
				db := mysql.Get(t).Database(t)
				test(newClientTables(t, db.Exec, fmt.Sprintf("connector = 'mysql', url = '%s'", db.URL), isDeclared))
			})
		}
		onBoth("replaced column", (*clientTables).replaceColumn)
		onBoth("dropped table", func(r *clientTables) { r.loseTable("drop table b") })
		onPostgres("dropped key", func(r *clientTables, _ func(...string)) {
			r.loseTable("alter table b drop constraint b_pkey")
		})
		onPostgres("renamed column", (*clientTables).renameColumn)
		onPostgres("first build", (*clientTables).migrateDuringBuild)
	}
}

// The client learns why its build waits, and the other view of the table advances meanwhile.
func TestBuildWaitsForASlot(t *testing.T) {
	db := servertest.StartPostgres(t).Database(t)
	t.Parallel()
	t.Cleanup(db.DropSlots)
	r := newClientTables(t, db.Exec, fmt.Sprintf("connector = 'postgres', url = '%s', create = true", db.URL), false)
	r.start()
	r.await(func() string {
		return strings.Join(db.Rows("select slot_name from pg_replication_slots where temporary"), " ")
	})
	db.Exec(`select pg_create_physical_replication_slot('filler' || i)
		from generate_series(2, current_setting('max_replication_slots')::int) i`)
	sessions := session.Open(session.Options{Bucket: r.Bucket})
	defer sessions.Close()
	client := sessions.ClientSession()
	client.Notify = func(message string) {
		if strings.Contains(message, "needs a free replication slot") {
			r.expectProgress()
			db.Exec("select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_type = 'physical'")
		}
	}
	if err := client.Run(r.Ctx, "client", createSumOfW+"a", session.CSV(io.Discard)); err != nil {
		t.Fatal(err)
	}
	r.awaitFresh("k", "3")
}

func TestAnEditDoesNotConnectForEachTable(t *testing.T) {
	const tables = 20
	postgres := servertest.StartPostgres(t)
	db := postgres.Database(t)
	t.Parallel()
	t.Cleanup(db.DropSlots)
	r := newClientTables(t, db.Exec, fmt.Sprintf("connector = 'postgres', url = '%s', create = true", db.URL), false)
	db.Exec("alter system set log_connections = on", "select pg_reload_conf()")
	query := "table a"
	for i := range tables {
		db.Exec(fmt.Sprintf("create table t%d (like a including all)", i))
		query += fmt.Sprint(" union all table t", i)
	}
	r.send("create materialized view meters.everything as " + query)
	r.run()
	r.send(createSumOfW + "(" + query + ") t")
	connections := func() int { return strings.Count(postgres.Log(), "connection authorized") }
	before := connections()
	r.run()
	if n := connections() - before; n == 0 || n >= tables {
		t.Errorf("the edit has made %d connections beside %d tables", n, tables)
	}
}

func TestAnEditListsOnlyAChangedDatabase(t *testing.T) {
	postgres := servertest.StartPostgres(t)
	db := postgres.Database(t)
	t.Parallel()
	t.Cleanup(db.DropSlots)
	db.Exec("create table t (id int primary key); insert into t values (1)",
		"alter database "+db.Name+" set log_statement = 'all'")
	r := newOnDemandRig(t, fmt.Sprintf("connector = 'postgres', url = '%s', create = true", db.URL))
	r.more = "set client_views = true; create materialized view script as select sum(id) from t;"
	r.run()
	job := r.background(run.Run)
	r.await(func() string { return mismatch(r.ask("set max_staleness = 0; table meters.script"), "1") }, job)
	listings := func() int { // The queries for the tables and for the definitions both have this condition.
		return strings.Count(postgres.Log(), "nspname <> 'information_schema'")
	}
	// The first two listings prove a version. Writes to tables do not change it.
	r.send("create materialized view meters.first as select min(id) from t")
	db.Exec("insert into t values (2)")
	before := listings()
	r.send("create materialized view meters.second as select max(id) from t")
	if now := listings(); before == 0 || now != before {
		t.Errorf("the job had sent %d queries to list its database, and %d after an edit", before, now)
	}

	db.Exec("create table u as select 3 as id; alter table u add primary key (id)",
		"create function twice(int) returns int immutable return 2 * $1")
	r.send("create materialized view meters.third as select twice(id) from u")
	r.expect("table meters.third", "6")
	job.Kill()
}
