package mirrors

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

func TestMirror(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	server := servertest.StartPostgres(t)
	for name, test := range map[string]func(*testing.T, *mirrorRig){
		"begins with an empty database":         testEmptyDatabase,
		"needs no slot without create":          testSlotWithoutCreate,
		"drops a slot only if it is claimed":    testPreparedSlot,
		"names tables as the database does":     testPlainNames,
		"copies only if it must":                testCopiesOnlyIfNeeded,
		"keeps the rows of others":              testForeignDestination,
		"sets a rejected table aside":           testRejectedTable,
		"sets a table with a bad row aside":     testBadRow,
		"restores a dropped destination":        testDroppedDestination,
		"notices a replaced destination":        testReplacedDestination,
		"sets two rejected tables aside":        testTwoRejectedTables,
		"copies again after a restore":          testRestoredMirror,
		"keeps a clone from its tables":         testClonedMirror,
		"keeps a claim against another mirror":  testClaimOfLaterMirror,
		"never reads an excluded column":        testExcludedColumn,
		"follows a lost slot":                   testLostSlot,
		"stops for a query of a dropped column": testQueryOfDroppedColumn,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newMirrorRig(t, server))
		})
	}
}

func (r *mirrorRig) create(tables ...string) {
	for _, table := range tables {
		r.from.Exec(fmt.Sprintf(`create table %[1]s (id int primary key, s varchar(5));
			insert into %[1]s select i, i from generate_series(1, 10) i`, table))
	}
}

func (r *mirrorRig) expectProblem(table, part string) {
	r.T.Helper()
	if problem := r.table(table).Problem; !strings.Contains(problem, part) {
		r.T.Fatalf("the problem of %s is %q, want %q", table, problem, part)
	}
}

// runWithFailure runs the job, which must end with an error for a table that it has set aside.
func (r *mirrorRig) runWithFailure(table, part string) {
	r.T.Helper()
	err := r.tryRun()
	if want := fmt.Sprintf(`The table "shop.%s" is set aside`, table); !strings.Contains(fmt.Sprint(err), want) {
		r.T.Fatalf("got the error %v, want %s", err, want)
	}
	r.expectProblem(table, part)
}

func testEmptyDatabase(t *testing.T, r *mirrorRig) {
	r.run()
	p := r.background(run.Run)
	r.from.Exec("create table app.a (id int primary key)")
	r.await(func() string { return r.differs("app.a") }, p)
	r.from.Exec("insert into app.a values (1)")
	r.await(func() string { return r.differs("app.a") }, p)

	r.from.Exec("drop table app.a")
	tier.Wait(t, "the table to be reported", func() bool { return r.table("app.a").Dropped })
	if rows := r.to.Rows("table app.a"); !slices.Equal(rows, []string{"1"}) {
		t.Errorf("the destination of the dropped table has the rows %q", rows)
	}
	tier.Wait(t, "the job to drop the slot, which nothing advances", func() bool { return r.slots() == 0 })
	r.create("app.a")
	r.await(func() string { return r.differs("app.a") }, p)
}

func (r *mirrorRig) slots() int {
	return int(r.from.Int("select count(*) from pg_replication_slots where database = current_database()"))
}

// The administrator's publication stays, because the job could not create it again.
func testSlotWithoutCreate(t *testing.T, r *mirrorRig) {
	r.create("app.a")
	r.from.Exec("create publication feed for tables in schema app with (publish_via_partition_root)")
	r.setup = "publication = 'feed'"
	r.run()
	r.expectEqual("app.a")

	r.from.Exec("drop table app.a")
	r.run()
	if n := r.slots(); n != 0 {
		t.Errorf("a mirror without tables has %d slots, which nothing advances", n)
	}
	r.create("app.a")
	r.run()
	r.from.Exec("delete from app.a where id > 5")
	r.run()
	r.expectEqual("app.a")
}

func testPreparedSlot(t *testing.T, r *mirrorRig) {
	r.from.Exec("create publication feed for tables in schema app with (publish_via_partition_root)",
		"select pg_create_logical_replication_slot('prepared', 'pgoutput')")
	r.setup = "publication = 'feed', slot = 'prepared'"
	if err := r.tryRun(); !strings.Contains(fmt.Sprint(err), "but its mirror reads no table") || r.slots() != 1 {
		t.Fatalf("got the error %v and %d slots, want a refusal that keeps the slot", err, r.slots())
	}
	r.Opt.Claim = true
	r.run()
	r.Opt.Claim = false
	if n := r.slots(); n != 0 {
		t.Errorf("a mirror without tables has %d slots, which nothing advances", n)
	}

	// A slot that appears later may be another job's, so it neither stops this job nor is dropped.
	r.from.Exec("select pg_create_logical_replication_slot('prepared', 'pgoutput')")
	var notices strings.Builder
	r.Opt.Notice = func(text string) { fmt.Fprintln(&notices, text) }
	r.run()
	if !strings.Contains(notices.String(), "but its mirror reads no table") || r.slots() != 1 {
		t.Errorf("got the notices %q and %d slots, want a warning that keeps the slot", &notices, r.slots())
	}
	r.Opt.Claim = true
	r.run()
	r.Opt.Claim = false
	if n := r.slots(); n != 0 {
		t.Errorf("after the warning's remedy, the mirror has %d slots", n)
	}
	r.create("app.a")
	r.run()
	r.expectEqual("app.a")
}

func testPlainNames(t *testing.T, r *mirrorRig) {
	r.create("app.a", "app.b")
	r.more = "create materialized view v as select count(*) from a join app.b using (id);"
	r.run()
	r.expect("table meters.v", "10")

	r.to.Exec("delete from app.a where id = 1", "delete from app.b where id = 1")
	r.run("a", "app.b")
	r.expectEqual("app.a")
	r.expectEqual("app.b")
	r.expect("table meters.v", "10")

	r.more += "create materialized view a as select id from app.b where id > 5;"
	if err := r.tryRun(); !strings.Contains(fmt.Sprint(err), `there is already a table "a"`) {
		t.Errorf("a new view hides a table that another view reads, and the error is %v", err)
	}
}

func testCopiesOnlyIfNeeded(t *testing.T, r *mirrorRig) {
	r.create("app.a", "app.b")
	r.run()
	read := func(table string) int64 {
		return checkpoint.SourceOf(r.Manifest(), r.table(table).Source).Splits[0].Rows
	}
	for _, step := range []struct {
		sql, resnapshot string
		copies          bool
	}{
		{sql: "update app.a set s = 'x' where id = 1; alter table app.a add n int; update app.a set n = 2 where id = 2"},
		{sql: "alter table app.a alter s type varchar(9); update app.a set s = '123456789' where id = 3"},
		{sql: "alter table app.a add unused text"},
		{sql: "alter table app.a drop n"},
		{sql: "alter table app.a add n int", copies: true},
		{sql: "alter table app.a add m int default 1", copies: true},
		{sql: "alter table app.a alter id type bigint; insert into app.a values (5000000000)", copies: true},
		{sql: "select", resnapshot: "shop.a", copies: true},
	} {
		a, b := read("app.a"), read("app.b")
		r.from.Exec(step.sql)
		r.run(strings.Fields(step.resnapshot)...)
		r.expectEqual("app.a")
		if copied := read("app.a")-a >= 10; copied != step.copies || read("app.b") != b {
			t.Errorf("after %q, the job read %d rows of a and %d of b", step.sql, read("app.a")-a, read("app.b")-b)
		}
	}
	if err := r.tryRun("shop.c"); err == nil || !strings.Contains(err.Error(), `has no table "c"`) {
		t.Errorf("a resnapshot of an unknown table returns %v", err)
	}
}

func testForeignDestination(t *testing.T, r *mirrorRig) {
	r.create("app.a")
	r.to.Exec("create schema app; create table app.a (id int primary key); insert into app.a values (99)")
	if err := r.tryRun(); err == nil || !strings.Contains(err.Error(), "--existing-output=replace") {
		t.Fatalf("a mirror without any usable destination returns %v", err)
	}
	r.create("app.b")
	r.run()
	r.expectEqual("app.b")
	r.run("shop") // which does not allow it to delete rows that others wrote
	r.expectProblem("app.a", "has no record of")
	if n := r.to.Int("select sum(id) from app.a"); n != 99 {
		t.Errorf("the other rows add up to %d", n)
	}
	r.run("shop.app.a")
	r.expectEqual("app.a")
}

func testRejectedTable(t *testing.T, r *mirrorRig) {
	r.create("app.a", "app.b")
	r.run()
	r.to.Exec("alter table app.a rename to hidden; create view app.a as select 1 id")
	r.from.Exec("update app.a set s = 'x'; update app.b set s = 'x'")
	r.run()
	r.expectEqual("app.b")
	r.expectProblem("app.a", "destination")

	r.to.Exec("drop view app.a; alter table app.hidden rename to a")
	r.run("shop.a")
	r.expectEqual("app.a")
}

func testTwoRejectedTables(_ *testing.T, r *mirrorRig) {
	r.create("app.a", "app.b", "app.c")
	r.run()
	for _, table := range []string{"a", "b"} {
		r.to.Exec(fmt.Sprintf("alter table app.%s rename to hidden_%[1]s; create view app.%[1]s as select 1 id", table))
	}
	r.from.Exec("update app.b set s = 'x'; update app.c set s = 'x'")
	r.run()
	r.expectEqual("app.c")
	r.expectProblem("app.b", "destination")
}

func (r *mirrorRig) savepoints() savepoint.Offline {
	return savepoint.Offline{Bucket: r.Bucket, Job: "meters", Clock: clock.Real()}
}

func testRestoredMirror(t *testing.T, r *mirrorRig) {
	r.create("app.a")
	r.run()
	if err := r.savepoints().Create(r.Ctx, "s1", "whole"); err != nil {
		t.Fatal(err)
	}
	r.options = ", exclude = array['app.a.s']"
	r.run()
	if _, _, err := r.savepoints().Restore(r.Ctx, "whole"); err != nil {
		t.Fatal(err)
	}
	r.options = ""
	r.run()
	r.expectEqual("app.a")
}

func testClonedMirror(t *testing.T, r *mirrorRig) {
	r.create("app.a")
	r.run()
	if err := r.savepoints().Create(r.Ctx, "s1", "first"); err != nil {
		t.Fatal(err)
	}
	store := checkpoint.Store{Bucket: r.Bucket, Paths: checkpoint.NewPaths("meters"), Clock: clock.Real()}
	if _, err := savepoint.Clone(r.Ctx, r.savepoints(), store, "first", "twin"); err != nil {
		t.Fatal(err)
	}
	job := sqljob.Parse("twin.sql", fmt.Sprintf(`create mirror shop from (%s)
		to (connector = 'postgres', url = '%s', table = '{schema}.{table}') with (tables = array['app.*'])`,
		r.source(), r.to.URL), nil, all.Connectors()...)
	r.from.Exec("delete from app.a")
	opt := r.Opt
	opt.Store, opt.UntilIdle, opt.Resnapshot = r.Bucket, true, []string{"shop"}
	result, err := run.Run(r.Ctx, job, opt)
	if n := r.to.Int("select count(*) from app.a"); err != nil || result.Mirrors[0].SetAside != 1 || n != 10 {
		t.Errorf("the clone returns %+v and %v, and leaves %d rows", result.Mirrors, err, n)
	}
}

func testClaimOfLaterMirror(t *testing.T, r *mirrorRig) {
	r.from.Exec("create schema other")
	r.create("other.a")
	r.more = fmt.Sprintf(`create mirror later from (%s) to (connector = 'postgres', url = '%s', table = 'app.{table}')
		with (tables = array['other.*'])`, r.source(), r.to.URL)
	r.run()
	r.create("app.a")
	r.from.Exec("delete from other.a where id > 3")
	r.run()
	r.expectProblem("app.a", "already used")
	if n := r.to.Int("select count(*) from app.a"); n != 3 {
		t.Errorf("the later mirror's table has %d rows", n)
	}
}

func testBadRow(t *testing.T, r *mirrorRig) {
	r.create("app.a", "app.b")
	r.from.Exec("alter table app.a add d numeric(5, 2)")
	r.run()
	r.from.Exec("update app.a set d = 'NaN'; update app.b set s = 'x'")
	for _, want := range []uint32{1, 2, 2} { // short runs try once more, and then wait
		r.runWithFailure("app.a", "NaN")
		if failed := checkpoint.FailedResults(r.Manifest()); len(failed) != 1 || failed[0].Failures != want {
			t.Fatalf("the failed results are %v, want one with %d failures", failed, want)
		}
	}
	if all, bare := r.Manifest().Results, checkpoint.Bare(r.Manifest()).Results; len(all) != 2 || len(bare) != 1 {
		t.Errorf("each commit writes %d of %d records, want only that of the failed table", len(bare), len(all))
	}
	r.expectEqual("app.b")

	r.from.Exec("update app.a set d = 1")
	r.run("shop.a")
	r.expectEqual("app.a")

	r.to.Exec("alter table app.b add check (s <> 'y')")
	r.from.Exec("update app.a set s = 'y'; update app.b set s = 'y'")
	r.runWithFailure("app.b", "check")
	r.expectEqual("app.a")
}

func testDroppedDestination(_ *testing.T, r *mirrorRig) {
	r.create("app.a", "app.b", "app.c")
	r.run()
	r.to.Exec("drop table app.a, app.b")
	r.from.Exec("update app.a set s = 'x' where id = 1")
	r.run()
	r.expectEqual("app.a")
	r.expectEqual("app.b")

	// The running job has passed the verification at its start once it has applied this change.
	p := r.background(run.Run)
	r.from.Exec("update app.a set s = 'y' where id = 1")
	r.await(func() string { return r.differs("app.a") }, p)
	r.to.Exec("drop table app.c")
	r.await(func() string { return r.differs("app.c") }, p)
}

func testReplacedDestination(t *testing.T, r *mirrorRig) {
	r.create("app.a", "app.b")
	r.run()
	r.to.Exec("drop table app.a; create table app.a (id int primary key); insert into app.a values (99)")
	r.run()
	r.expectProblem("app.a", "has no record of")
	if n := r.to.Int("select sum(id) from app.a"); n != 99 {
		t.Errorf("the other rows add up to %d", n)
	}
}

func testExcludedColumn(t *testing.T, r *mirrorRig) {
	r.options = ", exclude = array['app.users.password']"
	r.from.Exec("create table app.users (id int primary key, name text, password text)",
		"insert into app.users values (1, 'ann', 'hunter2')")
	r.run()
	r.from.Exec("alter table app.users rename password to secret; alter table app.users rename name to password",
		"insert into app.users values (2, 'bob', 'hunter2')", "alter table app.users rename password to name")
	r.run()
	r.expectEqual("app.users", "secret")
	r.from.Exec("alter table app.users rename to people", "insert into app.people values (3, 'eve', 'hunter2')")
	r.run()
	r.expectEqual("app.people", "secret")
	r.Opt.Fresh = true
	r.run()
	r.Opt.Fresh = false
	r.from.Exec("create table app.backup (like app.people including all); insert into app.backup table app.people")
	r.run()
	r.expectProblem("app.backup", "secret")
	seen := fmt.Sprint(r.to.Rows("table app.users"), r.to.Rows("table app.people"), r.Manifest())
	if strings.Contains(seen, "hunter2") {
		t.Errorf("the password has been copied: %s", seen)
	}
}

func (r *mirrorRig) withCounts() {
	r.more = fmt.Sprintf(`create table counts (primary key (s)) with (connector = 'postgres', url = '%s', table = 'counts',
		create = true); insert into counts select s, count(*) n from shop.a group by s`, r.to.URL)
}

func (r *mirrorRig) expectCounts() {
	r.T.Helper()
	got, want := sortedRows(r.to, "table counts"), sortedRows(r.from, "select s, count(*) from app.a group by s")
	if !slices.Equal(got, want) {
		r.T.Fatalf("the query has the rows %q, want %q", got, want)
	}
}

func testLostSlot(t *testing.T, r *mirrorRig) {
	r.create("app.a", "app.b")
	r.withCounts()
	r.run()
	if slots := r.from.Int("select count(*) from pg_replication_slots where database = current_database()"); slots != 1 {
		t.Errorf("the mirror and the query have %d slots", slots)
	}
	r.from.DropSlots()
	r.from.Exec("delete from app.a where id < 3; update app.b set s = 'x'")
	r.Opt.NoSelfHealing = true
	if err := r.tryRun(); err == nil || !strings.Contains(err.Error(), "--resnapshot shop,") {
		t.Fatalf("without its slot, the job returns %v", err)
	}
	r.Opt.NoSelfHealing = false
	r.run()
	r.expectEqual("app.a")
	r.expectEqual("app.b")
	r.expectCounts()
}

func testQueryOfDroppedColumn(t *testing.T, r *mirrorRig) {
	r.create("app.a")
	r.run()
	r.withCounts()
	r.run()
	r.from.Exec("alter table app.a add n float default random(); update app.a set s = 'x' where id < 4")
	r.run()
	r.expectCounts()

	r.from.Exec("alter table app.a drop s; delete from app.a where id = 1")
	if err := r.tryRun(); err == nil || !strings.Contains(err.Error(), `"s"`) {
		t.Fatalf("a query of a dropped column returns %v", err)
	}
	r.more = ""
	r.run()
	r.expectEqual("app.a")
}
