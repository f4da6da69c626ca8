package mirrors

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/mysqltest"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// newOnDemandRig returns a rig whose mirror db has no destination.
func newOnDemandRig(t *testing.T, source string) *mirrorRig {
	r := &mirrorRig{}
	r.define(t, func() string {
		return "create mirror db from (" + source + ") with (exclude = '*.users.password', discover_every = '200ms');"
	})
	return r
}

// runWith runs the job until it is idle, with a view for each text of the form "name as query".
func (r *mirrorRig) runWith(views ...string) {
	r.T.Helper()
	r.setViews(views...)
	r.run()
}

func (r *mirrorRig) setViews(views ...string) {
	r.more = ""
	for _, v := range views {
		r.more += "create materialized view " + v + ";"
	}
}

// ask returns the sorted rows of a query over the bucket, or its error. Without grants, it may read everything.
func (r *mirrorRig) ask(query string, grants ...string) string {
	db := r.sessions
	if db == nil {
		db = session.Open(session.Options{Bucket: r.Bucket})
		defer db.Close()
	}
	sess := db.ClientSession()
	if grants != nil {
		sess.Restrict(grants)
	}
	var out strings.Builder
	if err := sess.Run(r.Ctx, "query", query, session.CSV(&out)); err != nil {
		return err.Error()
	}
	rows := strings.Split(strings.TrimSpace(out.String()), "\n")[1:]
	return strings.Join(slices.Sorted(slices.Values(rows)), " ")
}

func (r *mirrorRig) expect(query, want string, grants ...string) {
	r.T.Helper()
	if got := r.ask(query, grants...); got != want {
		r.T.Errorf("%s: got %q, want %q", query, got, want)
	}
}

func (r *mirrorRig) expectError(query, phrase string, grants ...string) {
	r.T.Helper()
	if got := r.ask(query, grants...); !strings.Contains(got, phrase) {
		r.T.Errorf("%s: got %q, want an error with %q", query, got, phrase)
	}
}

func (r *mirrorRig) expectRefused(view, phrase string) {
	r.T.Helper()
	before := r.more
	r.more += "create materialized view " + view
	if err := r.tryRun(); err == nil || !strings.Contains(err.Error(), phrase) {
		r.T.Errorf("%s: got %v, want an error with %q", view, err, phrase)
	}
	r.more = before
}

const listColumns = `select table_name || '.' || column_name from information_schema.columns
	where table_schema not in ('pg_catalog', 'information_schema')
	and table_name in (select table_name from information_schema.tables
		where table_type = 'BASE TABLE')`

// editOnDemand adds and drops views. expectCaptured checks what the job has set up in the database.
func editOnDemand(r *mirrorRig, exec func(...string), expectCaptured func(tables ...string)) {
	exec("create table orders (id int primary key, who int, cents int, note text)",
		"insert into orders values (1, 1, 10, 'a'), (2, 1, 5, 'b'), (3, 2, 7, null)",
		"create table users (id int primary key, name text, password text)",
		"insert into users values (1, 'ann', 'swordfish'), (2, 'bob', '')",
		"create table log (line text) /*! engine = MyISAM */") // neither server can identify its changes
	r.runWith()
	expectCaptured()
	schema := r.ask("select schemaname from pg_tables where tablename = 'users'")
	r.expect(listColumns, "log.line orders.cents orders.id orders.note orders.who users.id users.name users.password")
	r.expect(listColumns, "users.id users.name users.password", "meters/"+schema+".users")
	r.expectError("table meters.orders", "create a materialized view")
	r.expectError("select count(*) from meters.orders", "no view reads table "+schema+".orders")
	r.expectError("table meters.log", "alter table")
	r.expectRefused("lines as table log", "alter table")
	r.expectRefused("users as select 1 as n", "there is already a table")

	const total, names = "total as select sum(cents) as cents from orders", "names as select name from meters.users"
	r.runWith(total)
	expectCaptured("orders")
	r.expect("table meters.total", "22")
	r.expect("set search_path = meters; select id, cents from orders where cents > 5", "1,10 3,7")
	r.expect("select count(*) from meters.orders", "3")
	r.expectError("table meters.orders", "no view reads the columns (who, note)")
	r.expectError("select id from meters.orders", "has no view", "meters.total")

	exec("delete from orders where id = 2", "update orders set note = 'c' where id = 3")
	r.runWith(total, names, "all_orders as table db.orders", "twice as select 2 * cents as c from meters.total")
	expectCaptured("orders", "users")
	r.expect("table meters.names", "ann bob")
	r.expect("table meters.twice", "34")
	r.expect("table meters.orders", "1,1,10,a 3,2,7,c")

	// A table that is captured again must not continue from where it was.
	r.runWith(names)
	expectCaptured("users")
	r.expectError("select id from meters.orders", "no view reads table")
	exec("insert into orders values (4, 2, 100, '')")
	r.runWith(names)
	r.runWith(names, total)
	r.expect("table meters.total", "117")

	r.runWith()
	expectCaptured()
	exec("delete from orders where id = 1", "update users set name = 'cy' where id = 2")
	r.runWith()
	r.runWith(names, total)
	expectCaptured("orders", "users")
	r.expect("select * from meters.total, meters.names", "107,ann 107,cy")

	// A running job follows migrations, also of the tables that it does not capture.
	job := r.background(run.Run)
	exec("alter table orders add paid int", "alter table log add n int", "create table carts (id int primary key)",
		"insert into orders values (5, 1, 1, '', 1)")
	r.await(func() string {
		got := r.ask(listColumns) + " " + r.ask("table meters.total")
		if got == "carts.id log.line log.n orders.cents orders.id orders.note orders.paid orders.who "+
			"users.id users.name users.password 108" {
			return ""
		}
		return got
	}, job)
	job.Kill()
	r.expectError("set max_staleness = 0; select cents from meters.orders", "job meters")
	r.runWith(names, total, "paid as select sum(paid) from orders")
	r.expect("table meters.paid", "1")
}

func TestMirrorOnDemandInPostgres(t *testing.T) {
	db := servertest.StartPostgres(t).Database(t)
	t.Parallel()
	t.Cleanup(db.DropSlots)
	r := newOnDemandRig(t, fmt.Sprintf("connector = 'postgres', url = '%s', create = true", db.URL))
	editOnDemand(r, db.Exec, func(tables ...string) {
		t.Helper()
		published := sortedRows(db, "select tablename::text from pg_publication_tables")
		slots := db.Rows("select slot_name::text from pg_replication_slots where database = current_database()")
		if !slices.Equal(published, tables) || len(slots) != min(1, len(tables)) {
			t.Errorf("the database has the slots %q, and publishes %q, want %q", slots, published, tables)
		}
	})

	checkGeneratedSecrets(r, db.Exec, "hint text generated always as (upper(password)) stored")

	db.Exec("create schema old", "create table old.orders (id int primary key)", "insert into old.orders values (9)")
	r.runWith(`ids as select id from old.orders`)
	r.expect(`table meters.ids union all table old.orders`, "9 9")

	checkValuesOfAllTypes(r, db)
}

// checkValuesOfAllTypes compares the stored rows of a table with a view of them.
func checkValuesOfAllTypes(r *mirrorRig, db *servertest.Database) {
	db.Exec("create type mood as enum ('sad', 'glad')",
		`create table kinds (id uuid primary key, s int2, f float4, d numeric(10, 2), n numeric, b bool, v varchar(9),
			c char(3), x bytea, day date, at timestamptz, i interval, j jsonb, l int[], m mood)`,
		`insert into kinds values (gen_random_uuid(), 1, 1.5, 2.50, 1e30, true, 'é', 'a', '\x00', '2024-02-29', now(),
			'1 mon', '{"a": 1}', '{1,null}', 'glad')`, "insert into kinds (id) values (gen_random_uuid())")
	r.runWith("all_kinds as table kinds")
	r.expect("select count(*) from meters.all_kinds", "2")
	r.expect("table meters.kinds", r.ask("table meters.all_kinds"))

	db.Exec("update kinds set d = 'NaN' where b")
	r.runWith("all_kinds as table kinds")
	r.expectError("select d from meters.kinds", "has a value that the job cannot read")
	r.expect("select s from meters.kinds where b", "1")
}

// A cluster captures a table on demand, and edits give the mirror a destination and remove it again.
func TestMirrorGainsAndLosesItsDestination(t *testing.T) {
	server := servertest.StartPostgres(t)
	t.Parallel() // before the rig, whose deadline would pass while the serial tests run
	r := newMirrorRig(t, server)
	r.from.Exec("create table app.a (id int primary key)", "create table app.b (id int primary key)",
		"insert into app.a values (1)", "insert into app.b values (1)")
	r.more = "create materialized view n as select count(*) from shop.a"
	withDestination := r.Job
	onDemand := func() *sabot.Job {
		return sqljob.Parse("meters.sql", fmt.Sprintf("create mirror shop from (%s); %s", r.source(), r.more), nil,
			all.Connectors()...)
	}
	r.Job = onDemand
	processes := []*runtest.Process{r.Coordinator(), r.Worker("a"), r.Worker("b")}
	differs := func() string { return mismatch(r.ask("table meters.n")+r.ask("table meters.a"), "11") }
	r.await(differs, processes...)
	for _, p := range processes {
		p.Kill()
	}

	r.from.Exec("insert into app.a values (2)")
	r.Job = withDestination
	r.run()
	r.expectEqual("app.a")
	r.expectEqual("app.b")
	r.expect(listColumns, "")

	r.from.Exec("insert into app.a values (3)")
	r.Job = onDemand
	r.run()
	r.expect("table meters.n", "3")
	r.expect(listColumns, "a.id b.id")
	published := r.from.Rows("select tablename::text from pg_publication_tables")
	if !slices.Equal(published, []string{"a"}) {
		t.Errorf("the database publishes %q", published)
	}
}

func TestMirrorOnDemandInMySQL(t *testing.T) {
	var server mysqltest.Shared
	t.Cleanup(server.Stop)
	db := server.Get(t).Database(t)
	t.Parallel()
	r := newOnDemandRig(t, fmt.Sprintf("connector = 'mysql', url = '%s'", db.URL))
	editOnDemand(r, db.Exec, func(...string) {})
	checkGeneratedSecrets(r, db.Exec, "`größe` text as (upper(Password))", "hint text as (lower(`größe`)) stored")
}
