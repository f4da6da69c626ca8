package mirrors

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/sabot-stream/sabot/internal/cli/verification"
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
		"create view staged as select id, upper(ssn) as ssn, mood from people")
	job := r.start()
	for _, definition := range []string{
		"chain as with totals as (table totals), unused as (table people) select max(sum) from totals, large",
		"whole as select p.*, to_jsonb(p), count(*) over () from (select id, mood from staged) p",
		"days as select at, at::date as day, avg(cents), sum(cents / 7::float8) from declared group by 1",
		"bag as select cents / 5 as n from orders",
		"top as select cents from orders order by 1 desc limit 1",
		"constant as select 1",
		"moods as select id, mood from glad join people using (id) where mood <> all ('{sad}'::mood[])",
		"ages with (clock = '400001h') as select id, now(), current_timestamp - at as age from orders",
	} {
		r.send("set timezone = 'Asia/Tokyo'; create materialized view meters." + definition)
	}
	r.verifies("", 0, "view totals: equal, 3 rows", "9 views: 8 equal, 1 skipped", "it reads no table")
	r.exec("alter table people rename mood to temper", `alter type mood rename to "Temper"`)
	r.expect("set max_staleness = 0; select count(*) from meters.moods, meters.whole", "2")
	r.verifies("moods whole", 0, "2 equal")

	r.send(`create view meters.buyers as select who from orders; create view meters.once as select distinct * from buyers;
		create materialized view meters.heads as select count(*) from once`)
	r.send("create or replace view meters.buyers as select who, id from orders")
	r.verifies("heads", 0, "equal")

	r.hide("orders", "update orders set cents = 100 where id = 1")
	r.verifies("totals bag top", 1, `changed (who = "1"): sum is "111" at the source, "12" in the view`,
		`missing (n = "20")`, `extra   (n = "0")`, "unconfirmed: LIMIT may choose")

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
		{"select pg_read_file('PG_VERSION') from orders", 2, "uses the function pg_read_file"},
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
