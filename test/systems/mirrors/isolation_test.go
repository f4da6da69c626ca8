package mirrors

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

func TestOneTableNeverStopsAnother(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	server := servertest.StartPostgres(t)
	for name, test := range map[string]func(*testing.T, *mirrorRig){
		"many bad rows":   testManyBadRows,
		"a first copy":    testBadFirstCopy,
		"many rejections": testManyRejections,
		"many locks":      testManyLocks,
		"a full backlog":  testFullBacklog,
		"a view's column": testViewLosesColumn,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newMirrorRig(t, server))
		})
	}
}

func numbered(n int) (tables []string) {
	for i := range n {
		tables = append(tables, fmt.Sprint("app.t", i))
	}
	return tables
}

// expectOnePass runs the job, which must set some tables aside without a plan for each. It fails only if
// these have been copied before.
func (r *mirrorRig) expectOnePass(tables int, haveServed bool) {
	r.T.Helper()
	before := r.Manifest().GetTerm()
	err := r.tryRun()
	failed, terms := len(checkpoint.FailedResults(r.Manifest())), r.Manifest().Term-before
	if (err != nil) != haveServed || failed != tables || terms > 3 {
		r.T.Errorf("after %d terms, %d of %d tables are set aside: %v", terms, failed, tables, err)
	}
	r.expectEqual("app.z")
}

func testManyBadRows(_ *testing.T, r *mirrorRig) {
	for _, table := range numbered(30) {
		r.from.Exec(fmt.Sprintf("create table %[1]s (id int primary key, n numeric(9, 2)); insert into %[1]s values (1, 'NaN')",
			table))
	}
	r.create("app.z")
	r.expectOnePass(30, false)
}

// A short run succeeds however often the first copy fails, but not once the table has been copied.
func testBadFirstCopy(_ *testing.T, r *mirrorRig) {
	r.create("app.z")
	r.from.Exec("create table app.a (id int primary key, n numeric(9, 2)); insert into app.a values (1, 'NaN')")
	for range 3 {
		r.run()
		r.expectProblem("app.a", "NaN")
	}
	r.from.Exec("update app.a set n = 1")
	r.run("shop.app.a")
	r.expectEqual("app.a")
	r.from.Exec("update app.a set n = 'NaN'")
	for range 2 {
		r.runWithFailure("app.a", "NaN")
	}
}

func testManyRejections(_ *testing.T, r *mirrorRig) {
	r.create(append(numbered(30), "app.z")...)
	r.run()
	for _, table := range numbered(30) {
		r.to.Exec("alter table " + table + " add check (s <> 'x')")
		r.from.Exec("update " + table + " set s = 'x'")
	}
	r.from.Exec("update app.z set s = 'x'")
	r.expectOnePass(30, true)
}

// lock locks tables of the destination until unlock is called.
func (r *mirrorRig) lock(tables ...string) (unlock func()) {
	conn, err := pgx.Connect(r.Ctx, r.to.URL)
	if err == nil {
		_, err = conn.Exec(r.Ctx, "begin; lock table "+strings.Join(tables, ", "))
	}
	if err != nil {
		r.T.Fatal(err)
	}
	unlock = func() { conn.Close(r.Ctx) }
	r.T.Cleanup(unlock)
	return unlock
}

// More tables are locked than the mirror has connections.
func testManyLocks(_ *testing.T, r *mirrorRig) {
	locked := numbered(6)
	r.create(append(locked, "app.z")...)
	r.run()
	unlock, p := r.lock(locked...), r.background(run.Run)
	for _, table := range locked {
		r.from.Exec("update " + table + " set s = 'x'")
	}
	for i := range 3 {
		r.from.Exec(fmt.Sprintf("update app.z set s = %d", i))
		r.await(func() string { return r.differs("app.z") }, p)
	}
	unlock()
	for _, table := range locked {
		r.await(func() string { return r.differs(table) }, p)
	}
}

func testFullBacklog(t *testing.T, r *mirrorRig) {
	tier.Full(t)
	r.create("app.z")
	r.from.Exec("create table app.big (id int primary key, n int, b bytea); alter table app.big alter b set storage external")
	r.run()
	unlock, p := r.lock("app.big"), r.background(run.Run)
	for i := range 12 { // 32 MiB each
		r.from.Exec(fmt.Sprintf(`insert into app.big select %d * 1000 + i, 0, repeat(md5(i::text), 1024)::bytea
			from generate_series(1, 1000) i; update app.z set s = %[1]d`, i))
		r.await(func() string { return r.differs("app.z") }, p)
	}
	r.await(func() string {
		if problem := r.table("app.big").Problem; !strings.Contains(problem, "backlog is full") {
			return "the problem is " + problem
		}
		return ""
	}, p)
	r.from.Exec("delete from app.big where id > 10; update app.z set s = 'x'")
	r.await(func() string { return r.differs("app.z") }, p)

	// A restart copies it again at once, although it is still locked.
	p.Kill()
	p = r.background(run.Run)
	r.from.Exec("update app.z set s = 'y'")
	r.await(func() string { return r.differs("app.z") }, p)
	unlock()
	r.await(func() string { return r.differs("app.big") }, p)
}

func testViewLosesColumn(t *testing.T, r *mirrorRig) {
	tier.Full(t) // The data in internal/startup tests these rules.
	r.create("app.a", "app.b", "app.c", "app.z")
	for _, table := range []string{"a", "b", "c"} {
		r.more += fmt.Sprintf("create materialized view of_%s as select s, count(*) from shop.%[1]s group by s;", table)
	}
	r.run()
	for i, migration := range []string{"app.a drop s", "app.b rename s to t", "app.c alter s type int using s::int"} {
		r.from.Exec("alter table "+migration, fmt.Sprintf("update app.z set s = %d", i))
		err := r.tryRun()
		if failed := checkpoint.FailedResults(r.Manifest()); len(failed) != min(i+1, 2) { // a new type is followed
			t.Fatalf("after %q, the failed results are %v, and the error is %v", migration, failed, err)
		}
		r.expectEqual("app.z")
		r.expectEqual(strings.Fields(migration)[0])
	}
}

// The view fails while its table is gone, and the mirror continues.
func TestViewLosesTable(t *testing.T) {
	onEachServer(t, func(t *testing.T, r *mirrorRig) {
		r.fill("a", ", primary key (id)", 3)
		r.fill("z", ", primary key (id)", 3)
		r.more = "create materialized view v as select count(*) from shop.a;"
		p := r.start()
		expect := func(n, failed int) {
			r.exec(fmt.Sprint("update z set n = ", n))
			r.await(func() string {
				got, results := r.to.Int("select max(n) from app.z"), checkpoint.FailedResults(r.Manifest())
				if int(got) != n || len(results) != failed {
					return fmt.Sprintf("the other table has %d, and the failed results are %v", got, results)
				}
				return ""
			}, p)
		}
		r.exec("drop table a")
		expect(10, 1)
		p.Kill()
		p = r.background(run.Run)
		expect(11, 1)
		p.Kill()
		r.fill("a", ", primary key (id)", 3)
		r.Opt.Rebuild = []string{"v"}
		p = r.background(run.Run)
		expect(12, 0)
	})
}

// The loss of the log concerns the whole mirror, so one copy of it heals the views too.
func TestLostSlotFailsNoView(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newRigOn(t, "postgres")
	r.fill("a", ", primary key (id)", 3)
	r.more = "create materialized view v as select count(*) from shop.a;"
	r.run()
	r.from.DropSlots()
	r.from.Exec("delete from a where id = 1")
	r.run()
	r.expect("table meters.v", "2")
	if losses := r.Manifest().GetLosses().GetCount(); losses != 1 {
		t.Errorf("the job has counted %d losses, want 1", losses)
	}
}

// The rows of a large table stay for as long as its new snapshot waits, or a sink could lack them.
func TestReplacedRowsStayUntilTheSnapshotBegins(t *testing.T) {
	db := servertest.StartPostgres(t).Database(t) // The lock delays the snapshots of all databases.
	t.Parallel()
	t.Cleanup(db.DropSlots)
	const rows = 20_000
	db.Exec("create table a (id int primary key, n int); create table z (id int primary key)",
		fmt.Sprintf("insert into a select i, 1 from generate_series(1, %d) i", rows))
	r := newOnDemandRig(t, fmt.Sprintf("connector = 'postgres', url = '%s', create = true", db.URL))
	r.runWith("of_a as select sum(n) from a", "of_z as select sum(id) from z")
	db.Exec("delete from a where id > 100", "alter table a alter n type int using n + 1")
	other := db.For(t)
	other.Exec("begin", "lock table a")
	p := r.background(run.Run)
	for i := 1; i <= 3; i++ {
		db.Exec("delete from z", fmt.Sprintf("insert into z values (%d)", i))
		r.await(func() string {
			return mismatch(r.ask("set max_staleness = 0; table meters.of_z"), fmt.Sprint(i))
		}, p)
	}
	if slices.ContainsFunc(r.Manifest().Operators, func(c *pb.OperatorCounts) bool { return c.RowsOut > rows }) {
		t.Error("rows have been retracted")
	}
	r.expect("table meters.of_a", fmt.Sprint(rows))
	p.Kill()
	other.Exec("commit")
	r.run()
	r.expect("table meters.of_a", "200")
}

func TestLargeTableIsReplacedInMySQL(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	r := newRigOn(t, "mysql")
	r.fill("a", ", primary key (id)", 20_000)
	r.fill("z", ", primary key (id)", 3)
	r.define(t, func() string { return fmt.Sprintf("create mirror db from (connector = 'mysql', url = '%s');", r.url) })
	r.runWith("of_a as select count(*) from a", "of_z as select count(*) from z")
	r.hide("a", "delete from a where id > 100")
	r.run("db." + r.schema + ".a")
	r.expect("table meters.of_a", "100")
}
