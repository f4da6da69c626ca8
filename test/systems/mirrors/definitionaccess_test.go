package mirrors

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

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
		found, err := (postgres.Database{URL: db.URL}).Definitions(t.Context(), req, listed)
		if err != nil {
			t.Fatal(err)
		}
		listed = found.All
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
