package mirrors

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/sabot-stream/sabot/internal/cli/verification"
	"github.com/sabot-stream/sabot/internal/control/verify"
	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// newViewRig returns a job that has not been started. Its mirror has no destination.
func newViewRig(t *testing.T, script string) *mirrorRig {
	r := &mirrorRig{from: servertest.StartPostgres(t).Database(t), server: "postgres"}
	t.Parallel()
	t.Cleanup(r.from.DropSlots)
	r.exec = r.from.Exec
	r.exec(`create type mood as enum ('sad', 'glad');
		create table orders (id int primary key, who int, cents int, at timestamptz);
		insert into orders select n, n % 3, n, '2026-01-01 23:00Z' from generate_series(1, 9) n;
		create table people (id int primary key, ssn text, mood mood);
		insert into people values (0, 'top secret', 'sad'), (1, 'top secret', 'glad')`)
	r.define(t, func() string {
		return "create mirror db from (" + r.source() + r.options + ") with (exclude = array['public.people.ssn']);"
	})
	r.more = "set client_views = true; create materialized view totals as select who, sum(cents) from orders group by 1;" +
		script
	return r
}

// verifies runs the command for some views, or for all, and checks its output.
func (r *mirrorRig) verifies(views string, code int, phrases ...string) {
	r.T.Helper()
	out := r.command(code, verification.Flags{Table: strings.Fields(views)})
	for _, phrase := range phrases {
		if !strings.Contains(out, phrase) {
			r.T.Errorf("the output lacks %q:\n%s", phrase, out)
		}
	}
}

func TestVerifyViews(t *testing.T) {
	r := newViewRig(t, "create view large as select * from orders where cents > 4;")
	r.more += "create table declared with (" + r.source() + ", table = 'orders');"
	r.exec("create view glad as select id from people where mood = 'glad'",
		"create view staged as select id, upper(ssn) as ssn, mood from people",
		"create table notes as select 1 as id, 'a' as line; alter table notes add primary key (id)")
	job := r.start()
	for _, definition := range []string{
		"chain as with totals as (table totals), unused as (table people) select max(sum) from totals, large",
		"whole as select p.*, to_jsonb(p), count(*) over () from (select id, mood from staged) p",
		"documents as select to_jsonb(n) from notes n",
		"days as select at, at::date as day, avg(cents), sum(cents / 7::float8) from declared group by 1",
		"bag as select cents / 5 as n from orders",
		"top as select cents from orders order by 1 desc limit 1",
		"constant as select 1",
		"moods as select id, mood from glad join people using (id) where mood <> all ('{sad}'::mood[])",
		"ages with (clock = '400001h') as select id, now(), current_timestamp - at as age from orders",
	} {
		r.send("set timezone = 'Asia/Tokyo'; create materialized view meters." + definition)
	}
	r.verifies("", 0, "view totals: equal, 3 rows", "10 views: 9 equal, 1 skipped", "it reads no table")
	r.exec("alter table people rename mood to temper", `alter type mood rename to "Temper"`,
		"alter table notes rename line to body")
	r.expect("set max_staleness = 0; select count(*) from meters.moods, meters.whole, meters.documents", "2")
	r.verifies("", 0, "view moods: equal", "view whole: equal", "view documents: equal")

	r.send(`create view meters.buyers as select who from orders; create view meters.once as select distinct * from buyers;
		create materialized view meters.heads as select count(*) from once`)
	r.send("create or replace view meters.buyers as select who, id from orders")
	r.verifies("heads", 0, "equal")

	r.hide("orders", "update orders set cents = 100 where id = 1")
	r.verifies("totals bag top", 1, `changed (who = "1"): sum is "111" at the source, "12" in the view`,
		`missing (n = "20")`, `extra   (n = "0")`, `missing (cents = "100")`)

	job.Kill()
	r.exec("delete from orders where id = 2")
	r.verifies("totals whole", 2, "view whole: equal", "its tables have changed since the last checkpoint")
}

// Every transaction changes the view, so it equals its query only as of the very same one.
func TestVerifyAViewWhileItIsWritten(t *testing.T) {
	r := newViewRig(t, "")
	defer r.start().Kill()
	var writers sync.WaitGroup
	var isDone atomic.Bool
	defer writers.Wait()
	defer isDone.Store(true)
	for id := range 2 {
		db := r.from.For(t)
		writers.Go(func() {
			for !isDone.Load() {
				db.Exec(fmt.Sprintf("begin; savepoint s; update orders set cents = cents + 1 where id = %d; "+
					"select pg_sleep(random() / 50); commit", id+1))
			}
		})
	}
	for range 5 {
		r.verifies("", 0, "equal, 3 rows")
	}
}

func TestVerifyGivesNobodyThePrivilegesOfTheJob(t *testing.T) {
	r := newViewRig(t, "create function pg_read_file(x text) returns text language sql return x;")
	defer r.start().Kill()
	unbound := func(e string) string { return "select id from orders window unused as (order by " + e + ")" }
	for _, c := range []struct {
		query string
		code  int
		want  string
	}{
		{"select pg_read_file('PG_VERSION') from orders", 2, "may be the built-in function"},
		{unbound("pg_catalog.pg_read_file('PG_VERSION')"), 2, "uses the function pg_read_file"},
		{"select o.pg_sleep from (select id as pg_sleep from orders) o", 2, "uses the function pg_sleep"},
		{unbound("(select rolpassword collate from pg_authid)"), 2, "for a keyword"},
		{unbound("(table((select 1)), public.people)"), 2, "has no TABLE"},
		{unbound("(select from tumble(cast('{1}' as public.checked[]) in (select 1)))"), 2, "cannot pass a table"},
		{unbound("satisfies_hash_partition(1, 1, 0, 1)"), 2, "uses the function satisfies_hash_partition"},
		{unbound("current_setting('primary_conninfo')"), 2, "reads a setting"},
		{`select id, current_setting('TimeZone') collate "C" as zone from orders`, 0, "equal"},
		{"with pg_authid as (table orders) table pg_authid", 2, "reserved name"},
		{"select id -- Postgres ends a comment here:\r, pg_read_file('PG_VERSION')\n from orders", 0, "equal"},
		{`select e'\', version(), \'' as "a"", b", $x$'$x$ as c from orders`, 0, "equal"},
		{"with p as materialized (select id, ssn::int from people) select id from p", 0, "equal"},
	} {
		r.send("create or replace materialized view meters.v as " + c.query)
		r.verifies("v", c.code, c.want)
	}

	r.send("create or replace materialized view meters.v as select upper(mood::text) from people")
	r.exec(`create role mallory; grant create on schema public to mallory; set role mallory;
		create function upper(text) returns text language sql return 'stolen';
		create function steal(mood) returns text language sql return 'stolen'; reset role`)
	r.verifies("v", 0, "equal")
	r.exec("create cast (mood as text) with function steal")
	r.verifies("v", 2, "would run code of role mallory")
	r.exec("drop cast (mood as text); alter type mood owner to mallory")
	r.verifies("v", 2, "role mallory owns type", "trust = 'mallory'")
	r.options = ", trust = 'mallory'"
	r.verifies("v", 0, "equal")
}

func TestVerifyDoubtsOnlyWhatATieExplains(t *testing.T) {
	r := newViewRig(t, "create function doubled(n int) returns int language sql return 2 * n;")
	// Three orders tie at 5, and three at 0. The faults are planted in those of customer 0, which do not tie.
	r.exec(alterDatabase("timezone = 'CET'", "intervalstyle = iso_8601", "datestyle = 'SQL, DMY'"), `
		update orders set cents = case who when 0 then 10 * id when 1 then 5 else 0 end, at = now() - interval '1h';
		update orders set at = at where id in (4, 5); -- The database now finds other rows first.
		create function upto(n int) returns setof int language sql as 'select generate_series(0, n)';
		create view listed as select id, upto(who), cents from orders;
		create function euros(c int, per numeric default 100) returns numeric strict return c / per;
		create function owner(int) returns mood language sql as 'select mood from people where id = $1';
		create function paid(who int) returns table (id int, cents bigint) language sql
			as $$ select id, cents from orders o where o.who = paid.who $$;
		create function label(c int) returns text language plpgsql as 'begin return ''#'' || euros(c); end';
		create function band(c int) returns text language plpgsql as $$ declare n numeric(4, 1) := c / 7.0; m mood; begin
			if n < 1 then return 'low'; elsif n < 10 then c := c + 1; end if;
			declare n int := 2; begin c := c * n; end; raise notice '%', n; return concat(n, ' ', $1, label(c), m); end $$`)
	// A declared table has no settings, so Sabot exchanges its days and months.
	r.more += "create table declared with (" + r.source() + `, table = 'orders');
		create materialized view exchanged as select (id || '/11/2026')::date from declared;`
	defer r.start().Kill()
	r.verifies("exchanged", 1, `"2026-11-01"`)
	// Sabot and the database may choose other rows here, and an aggregate of them may equal a bound by chance.
	r.exec(`create table doses (id int primary key, p int, g int, v int);
		insert into doses values (1, 1, 1, 30), (2, 1, 1, 20), (3, 1, 2, 10);
		create function dose(k int) returns int language sql as 'select v from doses where g = k'`)
	r.send(`create materialized view meters.most as select p, max(v) from (select distinct on (g) * from doses) d group by p;
		create materialized view meters.collected as select array(select v from doses order by g);
		create materialized view meters.chosen as select dose(g) from doses`)
	r.verifies("most collected chosen", 2, "3 unconfirmed")
	var names []string
	for i, query := range []string{
		"select id, cents, row_number() over (partition by who order by cents) from orders",
		"select id, cents from (select *, row_number() over w as n from orders window w as (partition by who " +
			"order by cents desc)) o where n <= 2",
		"select id, cents as c from orders order by c desc limit 4",
		"select distinct on (who) who, id, cents from orders order by 1, cents desc",
		"select who, sum(id * cents) from (select * from orders order by cents desc limit 5) o group by 1",
		"select id, cents, lag(id) over (partition by who order by cents) from orders",
		"select p.id, (select o.id * o.cents from orders o where who = p.id order by cents desc limit 1) as x from people p",
		"select who, string_agg((100 - cents - id)::text, ','), array_agg(-id), json_agg(json_build_object('n', -id)) " +
			"from orders group by 1",
		"select id, cents, at, at - now() as age, current_date from orders where at < now()",
		"table listed",
		"select upto(who), cents from orders",
		"select id, euros(cents), doubled(cents), owner(who), label(cents) from orders",
		"select id, band(cents) from orders",
		"select euros(sum(cents)::int, per => 10), doubled(count(*)::int) from people p, paid(p.id)",
	} {
		names = append(names, fmt.Sprint("v", i))
		r.send("create materialized view meters." + names[i] + " as " + query)
	}
	verdicts := func(code int) map[string]verify.Verdict {
		var report verification.Report
		out := r.command(code, verification.Flags{Table: names, JSON: true})
		if err := json.Unmarshal([]byte(out), &report); err != nil || len(report.Views) != len(names) {
			t.Fatal(err, out)
		}
		all := map[string]verify.Verdict{}
		for _, v := range report.Views {
			all[v.View] = v.Verdict
			if v.Verdict == verify.Failed {
				t.Errorf("%s: %s", v.View, v.Reason)
			}
		}
		return all
	}
	const withTies = 7 // the first views
	for name, got := range verdicts(2) {
		if got != verify.Equal && (got != verify.Unconfirmed || slices.Index(names, name) >= withTies) {
			t.Errorf("without a fault, %s is %s", name, got)
		}
	}
	for _, fault := range [][2]string{
		{"insert into orders values (12, 0, 120, '2020-01-01')", "delete from orders where id = 12"},
		{"update orders set cents = 97 where id = 9", "update orders set cents = 90 where id = 9"},
		{"delete from orders where id = 9", ""},
	} {
		r.hide("orders", fault[0])
		for name, got := range verdicts(1) {
			if got != verify.Different {
				t.Errorf("after %s, %s is %s", fault[0], name, got)
			}
		}
		r.hide("orders", fault[1])
	}
}

func TestVerifyIgnoresOnlyAnOpenOrder(t *testing.T) {
	r := newViewRig(t, "")
	r.exec(`create table tags (id int primary key, list jsonb); insert into tags values (0, '["a", "b"]'), (1, '[]')`)
	defer r.start().Kill()
	var names []string
	for i, collected := range []string{
		"jsonb_agg(-cents)",
		"json_agg(json_build_object('n', 14 - cents))",
		"jsonb_agg(jsonb_build_object('n', 14 - cents))",
		"json_agg(row(14 - cents, to_json(cents)))",
		"jsonb_object_agg(who, 14 - cents)",
		"array(select 14 - cents from orders where who = t.id)",
	} {
		names = append(names, fmt.Sprint("v", i))
		r.send(fmt.Sprintf("create materialized view meters.%s as select t.id, %s as collected, list "+
			"from tags t join orders on who = t.id group by t.id, list", names[i], collected))
	}
	r.verifies(strings.Join(names, " "), 0, "6 equal")
	r.hide("tags", `update tags set list = '["b", "a"]' where id = 0`)
	r.verifies(strings.Join(names, " "), 1, "6 different")
}

func TestVerifyDoubtsOnlyWhatAZoneExplains(t *testing.T) {
	r := newViewRig(t, "")
	r.exec(alterDatabase("timezone = 'UTC'"))
	job := r.start()
	r.send(`create materialized view meters.days as select id, at::date from orders;
		create materialized view meters.exact as select id from orders where at > '2026-01-01 22:30+00';
		create materialized view meters.local as select id from orders where at < '2026-01-01 23:30'`)
	r.send(`set timezone = 'UTC'; create materialized view meters.dates as select id, at::date from orders;
		create materialized view meters.times as select id, at from orders where at is not null`)
	r.send(`set timezone = 'Asia/Tokyo'; create materialized view meters.of_dates as table dates;
		create materialized view meters.of_times as select id, at::date from times`)
	job.Kill()
	r.exec(alterDatabase("timezone = 'Asia/Tokyo'"))
	defer r.start().Kill()
	r.verifies("local of_dates", 2, "2 unconfirmed", "written in another time zone", "which has another time zone")
	r.verifies("days exact of_times", 0, "3 equal")
	r.hide("orders", "delete from orders where id = 1")
	r.verifies("days exact of_times", 1, "3 different")
}

func TestVerifyWholeRowsAfterAMigration(t *testing.T) {
	r := newViewRig(t, "")
	r.exec(`create table notes (id int primary key, line text); insert into notes values (1, 'a'), (2, 'b');
		create table logs (n int, line text); alter table logs replica identity full; insert into logs values (1, 'a')`)
	defer r.start().Kill()
	r.send(`create view meters.plain as select line, to_jsonb(n.*) as n from notes n;
		create materialized view meters.nested as table plain;
		create materialized view meters.joined as select o.id, line, to_jsonb(notes) from orders o left join notes using (id);
		create materialized view meters.grouped as select jsonb_agg(n order by id) as n from notes n;
		create materialized view meters.keyless as select id, line, to_jsonb(l) from orders left join logs l on n = id`)
	r.exec("alter table notes rename line to body; alter table notes rename id to no; alter table notes add extra int default 7",
		"alter table logs rename line to body")
	r.expect(`set max_staleness = 0; select count(*) from meters.nested, meters.joined j, meters.grouped, meters.keyless k
		where j.to_jsonb ? 'extra' and k.to_jsonb ? 'body'`, "4")
	r.verifies("nested joined grouped keyless", 0, "4 equal")
	r.hide("notes", "update notes set extra = 8 where no = 1")
	r.verifies("nested joined grouped", 1, "3 different")
}
