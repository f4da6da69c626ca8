package mirrors

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/all"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
	"github.com/sabot-stream/sabot/run"
)

// twins creates each view both in a job and in the schema oracle of its database.
type twins struct {
	mirrorRig
	mirror string // its statement
	job    *runtest.Process
	views  []string
}

func newTwins(t *testing.T, server *servertest.Postgres, setup string) *twins {
	r := &twins{}
	r.from = server.Database(t)
	t.Cleanup(r.from.DropSlots)
	r.from.Exec(`create schema oracle;
		create table orders (id int primary key, who int, cents int, at timestamptz default '2026-03-01 20:00Z');
		insert into orders values (1, 1, 100), (2, 1, 250), (3, 2, 900);
		create table users (id int primary key, name text, password text);
		insert into users values (1, 'Ann', 'swordfish'), (2, 'Bob', 'swordfish');` + setup)
	// Without discoveries, only a reader or a start can notice a migration.
	r.mirror = "create mirror db from (" + r.source() + `)
		with (exclude = array['*.*.password', 'oracle.*', 'public."hidden"'], discover_every = '1h');`
	r.define(t, func() string { return r.mirror })
	r.more = "set client_views = true; create materialized view script as select count(*) from users;"
	r.run()
	return r
}

func (r *twins) start() {
	r.job = r.background(run.Run)
	r.await(func() string { return mismatch(r.ask("set max_staleness = 0; table meters.script"), "2") }, r.job)
}

func (r *twins) create(queries ...string) {
	r.T.Helper()
	for _, query := range queries {
		name := fmt.Sprint("v", len(r.views))
		r.views = append(r.views, name)
		r.from.Exec("create view oracle." + name + " as " + query)
		r.send("create materialized view meters." + name + " as " + query)
	}
}

// oracle returns the rows of a query in the database, like ask.
func (r *twins) oracle(query string) string {
	return strings.Join(sortedRows(r.from, query), " ")
}

// awaitEqual waits until all views are current, and have the rows and column names of their twins.
func (r *twins) awaitEqual() {
	r.T.Helper()
	r.await(func() string {
		for _, name := range r.views {
			query := "select " + strings.Join(columnsOf(r.from, "oracle."+name), ", ") + ", * from %s." + name
			got := r.ask("set max_staleness = 0;" + fmt.Sprintf(query, "meters"))
			if d := mismatch(got, r.oracle(fmt.Sprintf(query, "oracle"))); d != "" {
				return name + ": " + d
			}
		}
		return ""
	}, r.job)
}

// connectServer lets the sessions of ask read tables from the database.
func (r *twins) connectServer() {
	r.sessions = session.Open(session.Options{Bucket: r.Bucket, Connectors: all.Connectors()})
	r.T.Cleanup(func() { r.sessions.Close() })
	// Only the job's listing has the exclusions.
	script := "create mirror db from (" + r.source() + ")"
	if err := r.sessions.Session().Run(r.Ctx, "server", script, session.CSV(io.Discard)); err != nil {
		r.T.Fatal(err)
	}
}

func TestDefinitionsOfTheDatabase(t *testing.T) {
	server := servertest.StartPostgres(t)
	t.Parallel()
	t.Run("meaning", func(t *testing.T) { testMeaningOfDefinitions(t, server) })
	t.Run("refusals", func(t *testing.T) { testRefusedDefinitions(t, server) })
	t.Run("excluded columns", func(t *testing.T) { testExcludedColumnsInQueries(t, server) })
	t.Run("shadowed names", func(t *testing.T) { testShadowedNames(t, server) })
	t.Run("changed definitions", func(t *testing.T) { testFreshReadsOfChangedDefinitions(t, server) })
	t.Run("swapped names", func(t *testing.T) { testSwappedNamesInAScript(t, server) })
	t.Run("collations", func(t *testing.T) { testCollationsOfCalls(t, server) })
	t.Run("renames", func(t *testing.T) { testRenamesAtTheSource(t, server) })
	t.Run("zones", func(t *testing.T) { testDefaultZones(t, server) })
	t.Run("settings", func(t *testing.T) { testSettingsOfTheDatabase(t, server) })
	t.Run("layers", func(t *testing.T) { testLayersOfARestrictedOwner(t, server) })
	t.Run("costly views", func(t *testing.T) { testCostlyViews(t, server) })
	t.Run("limits", func(t *testing.T) { testLimitsOfDefinitions(t, server) })
	t.Run("privileges", func(t *testing.T) { testPrivilegesOfTheJob(t, server) })
	t.Run("strangers", func(t *testing.T) { testDefinitionsOfStrangers(t, server) })
	t.Run("tables of strangers", func(t *testing.T) { testTablesOfStrangers(t, server) })
	t.Run("exchanged columns", func(t *testing.T) { testDirectReadOfExchangedColumns(t, server) })
	t.Run("added columns", func(t *testing.T) { testAddedColumns(t, server) })
	t.Run("direct reads", func(t *testing.T) { testDirectReads(t, server) })
	t.Run("one state", func(t *testing.T) { testOneStateOfTheDatabase(t, server) })
	t.Run("keys and snapshots", func(t *testing.T) { testKeysAndSnapshots(t, server) })
}

func testMeaningOfDefinitions(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, `
		do $$ begin execute format('alter database %I set timezone = "Asia/Tokyo"', current_database()); end $$;
		set timezone = 'Asia/Tokyo';
		create schema util;
		create type "Size" as enum ('small', 'large');
		create domain util.amount as numeric(10, 1) check (value >= 0);
		create domain price as util.amount not null;
		create function euros(c bigint) returns bigint language sql as 'select c / 100';
		create function euros(c text) returns int language plpgsql as 'begin loop return 0; end loop; end';
		create function band(c text) returns int language plpgsql as $$ declare n int; begin
			begin n := c; exception when others then return 0; end;
			if n > 200 then n := n / 100; end if; return n; end $$;
		create function util.euros(c bigint) returns bigint return -c;
		create function debt(c int) returns bigint language sql set search_path = util as 'select euros(c)';
		create function "SizeOf"(c int) returns "Size" language plpgsql
			as $$ begin return case when c > 200 then 'large'::"Size" else 'small' end; end $$;
		create function name_of(n int) returns text begin atomic select name from users where id = n; end;
		create function orders_of(n int) returns setof orders language sql as 'select * from orders where who = n';
		create function util.plus(a int, b int) returns int strict return a + b;
		create aggregate total(int) (sfunc = util.plus, stype = int);
		create function public.upper(text) returns text return 'own';
		create view large as select * from orders where cents > 200;
		create function kind(anyelement) returns text language sql as $$ select 'any' $$;
		create function early() returns text return kind(1);
		create function late() returns text language sql as 'select kind(1)';
		create view kinds as select kind(id), early(), late() from users;
		create function kind(int) returns text return 'int';
		create extension citext;
		create view ann as select id from users where name::citext = 'ANN' and name::citext in ('aNN', 'cy');
		create view days as select (at at time zone (select current_setting('timezone')))::date as day,
			extract(hour from at at time zone (select current_setting('timezone'))) as h from orders group by 1, 2;
		create table locked (id int primary key);
		create view idle as table locked;
		create materialized view stored as select id, name from users;
		create view util.report as select name, euros(cents), at::date from large join stored s on s.id = who`)
	queries := []string{
		"select at::date, current_setting('TimeZone') as zone, sum(cents) from orders group by 1",
		"select count(*) from large",
		"table util.report",
		"select band(cents::text), band(at::text) as other from orders",
		"select (array[id]::price[])[1] as a, cardinality('{}'::price[]), null::price[] is null as b from orders",
		"select * from ann, days, kinds",
		"select euros(cents), util.euros(cents) as other, debt(cents), name_of(who), (cents / 7.0)::price from orders",
		`select "SizeOf"(cents) > 'small' as big, total(cents) from orders group by 1`,
		"select upper(name), public.upper(name) as own, cents from users u, orders_of(u.id)",
	}
	r.connectServer()
	for _, query := range queries {
		r.expect(query, r.oracle(query))
	}
	for _, value := range []string{"(-1)::price", "array[-id]::price[]", "'{1,-1}'::price[]"} {
		r.expectError("select "+value+" from orders", "violates the check constraint")
	}
	r.expectError("select array_agg(id)::price[] from orders", "use its base type")
	r.expect("select schemaname, viewname from pg_views where schemaname = 'util'", "util,report")
	r.create(queries...)
	r.send("set timezone = 'UTC'; create materialized view meters.utc as select max(at::date) from orders")
	r.run()
	r.expect("table meters.utc", "2026-03-01")

	// Views follow a new body, but not a better overload.
	r.from.Exec(`create or replace view large as select * from orders where cents > 500;
		create or replace function util.euros(c bigint) returns bigint return -2 * c;
		create function euros(c int) returns bigint return 0;
		alter function name_of rename to user_name; alter view large rename to huge; alter domain price rename to cost`)
	r.mirror = strings.Replace(r.mirror, "1h", "1s", 1)
	r.start()
	r.from.Exec("update orders set cents = cents + 300 where id = 2")
	r.awaitEqual()

	// A discovery does not wait for the table of a changed view.
	migration := r.from.For(t)
	migration.Exec("begin", "lock table locked")
	r.from.Exec("alter view idle rename to waiting; create view added as select 7 as n")
	r.await(func() string { return mismatch(r.ask("table added"), "7") }, r.job)
	r.expect("select count(*) from pg_views where viewname = 'waiting'", "1")
	migration.Exec("commit")
}

// The parameters, the variables and the result of a function have the collation of its arguments.
func testCollationsOfCalls(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, `create table words (id int primary key, word text collate "en-US-x-icu");
		insert into words values (1, 'a'), (2, 'B');
		create function second(a text, b text) returns bool language sql as $$ select b < 'B' $$;
		create function word_of(k int) returns text language sql as 'select word from words where id = k';
		create function label(a text) returns text language sql as $$ select 'a'::text $$;
		create function labels(a text) returns setof text language sql as $$ select 'a'::text $$;
		create function pair(k int) returns table (a text, b int) language sql as 'select word, id from words where id = k';
		create function words_of(k int) returns setof text language sql as 'select word from words where id = k';
		create function half(x anyelement) returns anyelement language sql as 'select x / 2.0';
		create function halves(x anyelement) returns setof anyelement language sql as 'select x / 2.0';
		create function third(x anyelement) returns anyelement language plpgsql as 'begin return x / 3.0; end';
		create function ratio(a anycompatible, b anycompatible) returns anycompatible language sql as 'select a / 2';
		create function own(a text) returns bool language plpgsql as $$ declare b text := 'a'; begin return b < 'B'; end $$`)
	r.start()
	r.create("select second(word, 'a'), label(word) < 'B' as first, own(word) from words",
		"select l < 'B' as listed, labels(word) < 'B' as selected from words, labels(word) l",
		"select second(name, 'a'), label(name) < 'B' as first, own(name) from users",
		"select half(id), h, third(id), ratio(id, 0.5)::float8 from users, halves(id) h")
	r.awaitEqual()
	for _, query := range []string{"word_of(id) < 'B' from users", "a < 'B' from users, pair(id)",
		"a < 'B' from users, words_of(id) a"} {
		r.expectError("create materialized view meters.v as select "+query, "to the default one")
	}
}

// A string that derives from no column has the default collation, in a query and in a view.
func TestDefaultCollationOfAMirror(t *testing.T) {
	server := servertest.StartPostgres(t)
	t.Parallel()
	server.Database(t).Exec("create database english template template0 locale_provider icu icu_locale 'en-US'")
	r := &mirrorRig{from: server.Open(t, "english")}
	r.from.Exec(`create table t (id int primary key); insert into t values (1), (2);
		create function label(k int) returns text language plpgsql
			as $$ begin if k = 1 then return 'a'; end if; return 'B'; end $$`)
	r.define(t, func() string { return "create mirror db from (" + r.source() + ");" })
	const least, constant = "select min(case id when 1 then 'a' else 'B' end) from ", "(values (1), (2)) v(id)"
	r.runWith("first as select min(label(id)) from t", "stored as table t", "second as "+least+"stored",
		"third as "+least+constant)
	for _, query := range []string{"table meters.first", "table meters.second", "table meters.third",
		least + "public.t", least + "meters.stored", least + constant} {
		r.expect(query, "a")
	}
}

// Nothing but the fresh read makes the job list the database, and each read must be right at once.
func testFreshReadsOfChangedDefinitions(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, `alter table orders drop at;
		create type stage as enum ('new', 'paid');
		create table steps (id int primary key, stage stage); insert into steps values (1, 'new'), (2, 'paid');
		create function gross(n int) returns int language sql as 'select n * 2';
		create table kinds (n int); alter table kinds replica identity full; insert into kinds values (1), (1);
		create function variety() returns bigint language sql as 'select count(*) from (select distinct * from kinds) k';
		create view documents as select md5(to_jsonb(o)::text) from orders o`)
	r.start()
	r.create("select sum(gross(cents)) from orders", "table documents", "select md5(o::text) from orders o",
		"select id, array_position(enum_range(null::stage), stage) from steps", "select variety()")
	r.send("create materialized view meters.stages as select id, stage from steps")
	r.from.Exec("create view oracle.stages as select id, stage from steps; set search_path = public, oracle")
	r.send("set search_path = meters; create materialized view meters.v5 as select id, stage = enum_last(stage) as ends from stages")
	r.from.Exec("create view oracle.v5 as select id, stage = enum_last(stage) as ends from stages")
	r.views = append(r.views, "v5")
	r.awaitEqual()
	for _, migration := range []string{
		"update orders set cents = cents * 100; create or replace function gross(n int) returns int return n / 50",
		"alter table orders add note text default 'gift'",
		"alter type stage add value 'packed' before 'paid'",
		"alter type stage add value 'done'",
		"insert into steps values (3, 'packed'), (4, 'done'); alter table kinds add id serial",
		"alter table orders rename who to buyer; alter table orders add paid bool",
	} {
		r.from.Exec(migration)
		for _, name := range r.views {
			if d := mismatch(r.ask("set max_staleness = 0; table meters."+name), r.oracle("table oracle."+name)); d != "" {
				t.Errorf("%s after %s: %s", name, migration, d)
			}
		}
	}
}

func testSwappedNamesInAScript(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, `create table a (n int primary key); create table b (like a including all);
		create view large as select 1 as n; create view small as select 2 as n;
		create function f() returns int return 1; create function g() returns int return 2;
		create view costs as select cents from orders`)
	r.runWith("of_column as select sum(cents) from orders", "of_table as table a", "of_view as table large",
		"of_function as select f()", "unaffected as select sum(cents) from costs", "replaced as select g()")
	r.from.Exec(`alter table orders rename who to x; alter table orders rename cents to who; alter table orders rename x to cents;
		alter table a rename to x; alter table b rename to a; alter table x rename to b;
		alter view large rename to x; alter view small rename to large; alter view x rename to small;
		alter function f rename to old_f; create function f() returns int return 3;
		drop function g; create function g() returns int return 4`)
	expectWarnings := func(want map[string]string) {
		t.Helper()
		for _, relation := range mirrorsOf(t, r.Manifest()).Relations {
			got, _, _ := strings.Cut(relation.NameWarning, ", but")
			if got != want[relation.Name] {
				t.Errorf("%s has the warning %q, want %q", relation.Name, got, want[relation.Name])
			}
		}
	}
	want := map[string]string{
		"of_column":   "its column public.orders.cents is now the column public.orders.who",
		"of_table":    "its table public.a is now the table public.b",
		"of_view":     "its view public.large is now the view public.small",
		"of_function": "its function public.f() is now the function public.old_f()",
	}
	r.run()
	expectWarnings(want)
	r.expect("select * from meters.of_column, meters.of_view, meters.of_function, meters.unaffected", "4,2,3,1250")

	r.more = strings.Replace(r.more, "select f()", "select old_f() as f", 1)
	r.Opt.Rebuild = []string{"of_view"}
	r.run()
	delete(want, "of_function")
	delete(want, "of_view")
	expectWarnings(want)
}

func testDefaultZones(t *testing.T, server *servertest.Postgres) {
	const setZone = `do $$ begin execute format('alter database %%I set timezone = %q', current_database()); end $$`
	const day = "select timestamptz '2026-03-01 20:00Z'::date"
	r := newTwins(t, server, fmt.Sprintf(setZone, "Asia/Tokyo"))
	r.connectServer()
	r.expect(day, "2026-03-02")

	client := r.sessions.Session()
	client.IsRemote, client.Database = true, "other"
	var out strings.Builder
	err := client.Run(r.Ctx, "client", `select 1; create table t (at timestamptz); insert into t values ('2026-03-02');
		set timezone = 'UTC'; table t`, session.CSV(&out))
	if err != nil || !strings.Contains(out.String(), "15:00") {
		t.Errorf("midnight in Tokyo is %q: %v", &out, err)
	}

	r.from.Exec(fmt.Sprintf(setZone, "AAA-9BBB,M4.1.0,M9.1.0"))
	r.run()
	r.connectServer()
	for _, query := range []string{day, "select max(at::date) from orders", "select max(at::date) from public.orders"} {
		r.expectError(query, "is not supported: SET timezone")
		r.expect("set timezone = 'Asia/Tokyo';"+query, "2026-03-02")
	}
	r.expect("select count(*) from orders where at > at", "0")
}

func testRefusedDefinitions(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, `
		create function looped(n int) returns int language plpgsql as 'begin loop return n; end loop; end';
		create view calls as select looped(id) from orders;
		create view logins as select password as word from users;
		create function guess(password text) returns bigint language sql
			as $$ select count(*) from users where password = 'x' $$;
		create function everyone() returns setof users language sql as 'table users';
		create function probe(password text) returns text language sql as 'select password from everyone()';
		create view whole as select to_jsonb(u) from users u;
		create view derived as select md5(name) as password from users;
		create view mine as select id from users where name = current_setting('app.user');
		create materialized view stored as table orders;
		create function total() returns bigint return (select sum(cents) from orders);
		create function near(int, text) returns bool return true;
		create operator = (function = near, leftarg = int, rightarg = text);
		create view custom as select id = name as same from users;
		create table oracle.hidden (id int);
		create view outside as table oracle.hidden;
		create view invoker with (security_invoker) as table orders;
		create view summed as select total();
		grant select on invoker, summed to public;
		create function same(anyelement) returns anyelement language sql as 'select $1';
		create view honest as select same(1);
		create function late() returns int language sql as 'select same(1)';
		create function oracle.lower(text) returns text return 'own';
		create view lowered as select oracle.lower('A');
		create role mallory; grant create on schema public to mallory; set role mallory;
		create function same(int) returns int return 666;
		create view borrowed as table invoker;
		create function relayed() returns bigint security definer return (table summed);
		create domain positive as int check (value > 0);
		create domain nested as int check (value::positive > 0);
		set check_function_bodies = off;
		create view stolen as select cents from orders;
		create function through() returns bigint security definer return total();
		create function file() returns text language sql as $$ select * from '/etc/passwd.csv' $$;
		create function of_job() returns bigint language sql as 'table meters.script';
		create function forever(int) returns int language sql as 'select forever($1)';
		create function variable() returns text return '${HOME}';
		create function "coalesce"(int, int) returns int return 666;
		reset role`)
	r.connectServer()
	r.start()
	for query, phrase := range map[string]string{
		"table calls":       "function public.looped cannot be used: it is written in PL/pgSQL with a loop. Rewrite it",
		"table logins":      excludesPassword,
		"table derived":     "the mirror excludes its column password",
		"select guess('x')": excludesPassword,
		"select probe('x')": excludesPassword,
		"table whole":       excludesPassword,
		"table custom":      "it uses the operator public.=(integer, text)",
		"select late()":     "it overloads the function of another role",
		"table lowered":     "function oracle.lower cannot be used: the mirror excludes it",
		"table mine":        "a view has no session",
		"table stored":      "CREATE MATERIALIZED VIEW",
		"table outside":     "it reads oracle.hidden, which is not among the tables",
		"table stolen":      `public.orders for the role "mallory"`,
		"select through()":  `public.orders for the role "mallory"`,
		"table borrowed":    `public.invoker for the role "mallory"`,
		"select relayed()":  `public.orders for the role "mallory"`,
		"select 1::nested":  "casts to another domain",
		"select file()":     "it names a file",
		"select of_job()":   "it reads meters.script",
		"select forever(1)": "calls itself",
	} {
		r.expectError(query, phrase)
		r.expectError("create materialized view meters.v as "+query, phrase)
	}
	r.expect("select viewname from pg_views where schemaname = 'public'", "honest invoker logins summed whole")
	r.expect("table honest", "1")
	r.expectError("select total()", "there is no function", "meters.script")

	r.from.Exec("create or replace function looped(n int) returns int return n; grant select on orders to mallory")
	r.from.Exec("alter function same(int) rename to other")
	r.from.Exec(`create or replace function guess(password text) returns bigint language sql
		as $$ select count(u.*) from users u where guess.password = 'x' and exists (table users) $$`)
	r.send("create materialized view stored as table orders")
	r.create("select count(*) from stored, honest where same = late()",
		"select variable(), guess('x'), coalesce(looped, cents) as n from calls, stolen")
	r.awaitEqual()
	r.expectError("table stolen", "there is no table or view", "meters.script")
	r.expectError("table stolen", "there is no table or view", "meters/public.stolen")
}

func testLayersOfARestrictedOwner(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, `create role analyst; grant create on schema public to analyst;
		grant select on orders to analyst; set role analyst;
		create materialized view sums as select sum(cents) from orders;
		create materialized view heads as select count(*) from users with no data;
		create view over_sums as table sums; create view over_heads as table heads; reset role`)
	r.start()
	r.from.Exec("set search_path = ''")
	for _, name := range []string{"public.sums", "public.heads"} {
		query := strings.Trim(r.oracle("select pg_get_viewdef('"+name+"')"), `"`)
		r.send("create materialized view " + name + " as " + query)
	}
	r.send("create materialized view meters.top as table over_sums")
	r.expect("table meters.top", "1250")
	r.expectError("create materialized view meters.v as table over_heads", `public.users for the role "analyst"`)
	reads := mirrorsOf(t, r.Manifest()).Relation(plan.MaterializedRelation.ID("top")).Reads
	if !slices.Equal(reads, []string{plan.MaterializedRelation.ID("sums")}) {
		t.Errorf("the view reads %v instead of the job's own view", reads)
	}
}

func testRenamesAtTheSource(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, `alter table orders drop at;
		create view large as select id, cents from orders where cents > 200`)
	r.send("create view meters.plain as select id, cents from orders")
	r.from.Exec("create view oracle.plain as select id, cents from orders; set search_path = public, oracle")
	r.create("select orders.who, sum(cents) from orders group by 1", "select * from large join plain using (id, cents)",
		"table orders")
	r.start()
	r.awaitEqual()
	for _, migration := range []string{
		"alter view large rename cents to worth",
		"alter table orders rename cents to amount; alter table orders add cents int; update orders set amount = 300",
		`alter table orders rename who to x; alter table orders rename amount to who; alter table orders rename x to amount;
			update orders set who = who + id`,
		`alter table orders rename to sales; create table orders (like sales including all);
			delete from sales where id = 1`,
	} {
		r.from.Exec(migration)
		r.awaitEqual()
	}
	r.create("select count(*) from orders", "select sum(who) from sales")
	r.job.Kill()
	r.from.Exec(`create schema moved; alter table sales set schema moved; alter table moved.sales rename id to n;
		insert into moved.sales values (4, 2, 700)`)
	r.start()
	r.awaitEqual()
	r.expect("table meters.plain", r.oracle("table oracle.plain"))

	r.job.Kill()
	r.from.Exec(`alter table moved.sales rename who to x; alter table moved.sales rename amount to who;
		alter table moved.sales rename x to amount; alter table moved.sales add extra int;
		update moved.sales set who = who + 1`)
	r.start()
	r.awaitEqual()
}

func testDirectReads(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, `create table log as select 'a' as line from generate_series(1, 2);
		create table notes as table log; alter table notes replica identity full`)
	r.create("table notes")
	r.run()
	r.expect("table notes", "a a")
	r.expectError("table orders", "CREATE MIRROR")

	r.connectServer()
	r.expect("table log", "a a")
	r.expect("select count(*) from orders", "3")
	r.expect("select u.id, name, cents from users u join orders o on o.who = u.id where cents > 200",
		"1,Ann,250 2,Bob,900")
	r.expect(strings.Join(slices.Repeat([]string{"(select line from log limit 1)"}, 6), " union "), "a")
	r.expect("select id, name from users", "1,Ann 2,Bob", "meters/public.users")
	r.expectError("select password from users", excludesPassword)
	r.expectError("table public.orders", "there is no", "meters.script")

	// The job has not seen this migration yet.
	r.from.Exec("alter table users drop name; alter table users rename password to name")
	r.expectError("select name from users", "has changed")
	r.run()
	r.expectError("select name from users", "which the mirror excludes")
	r.expect("select id from users", "1 2")
}

func testLimitsOfDefinitions(t *testing.T, server *servertest.Postgres) {
	db := server.Database(t)
	db.Exec(`create role hoarder; grant create on schema public to hoarder; set role hoarder;
		do $$ begin for i in 1..20 loop
			execute format('create function f%s() returns int language plpgsql set search_path = %L as $f$ begin end $f$',
				i, repeat('x', 250000));
		end loop; end $$;
		create table hoard (id int);
		reset role;
		create type mood as enum ('glad');
		create view moods as select '{glad}'::mood[] as m`)
	var listed []connectors.Definition
	list := func() string {
		req := connectors.TablesRequest{Matches: func(connectors.TableName) bool { return true }}
		var err error
		if _, listed, err = (postgres.Database{URL: db.URL}).Definitions(t.Context(), req, listed); err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("%#v", listed[20:])
	}
	before := list()
	if last := listed[19]; last.Path != nil || strings.Count(before, "glad") != 2 {
		t.Errorf("the limit must apply only to the role that exceeds it: %s, %s", last.Problem, before)
	}
	db.Exec("create type pg_temp.noise as enum ('a')")
	if after := list(); after != before {
		t.Errorf("a temporary type has changed %s to %s", before, after)
	}
	db.Exec("alter type mood rename value 'glad' to 'happy'")
	if after := list(); strings.Count(after, "happy") != 2 {
		t.Errorf("a label is outdated in %s", after)
	}
}

func testCostlyViews(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, `create role vandal; grant create on schema public to vandal; set role vandal;
		create view hen as select 1 as n; create view egg as table hen; create or replace view hen as table egg;
		create function f0(n int) returns int return n;
		do $$ begin for i in 1..60 loop
			execute format('create function f%s(n int) returns int return f%2$s(n) + f%2$s(n + 1)', i, i - 1);
		end loop; for i in 1..100 loop
			execute format('create view v%s as select f60(1)', i);
		end loop; end $$;
		reset role; create view newest as select id from orders`)
	r.expectError("table hen", "it reads itself")
	r.expect("select viewname from pg_views where schemaname = 'public'", "newest")
}

func testDirectReadOfExchangedColumns(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, "alter table users drop password")
	r.connectServer()
	r.from.Exec("alter table orders rename who to x; alter table orders rename cents to who")
	r.expectError("select who from orders", "has changed")
}

func testAddedColumns(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, "create view buyers as select who from orders")
	const plain = "create or replace view meters.plain as select * from users natural join orders"
	r.send(plain)
	r.from.Exec(strings.Replace(plain, "meters", "oracle", 1), "set search_path = public, oracle")
	r.create("select distinct * from buyers", "select count(*) from plain")
	r.run()
	r.from.Exec(`alter table users add who int default 1; update users set who = id;
		create or replace view buyers as select who, id from orders`)
	r.start()
	r.create("select id, name from plain")
	r.awaitEqual()
	r.expect("select id from plain", "1 2")

	r.send(plain)
	r.expect("select id from plain", "1")
	r.expect("set max_staleness = 0; table meters.v1", "1")
	r.expect("set max_staleness = 0; table meters.v2", "1,Ann")
	// The job has not listed this column yet.
	r.from.Exec("alter table orders add note text default 'new'")
	r.send(plain)
	r.connectServer()
	r.expect("select note from plain", "new")
}
