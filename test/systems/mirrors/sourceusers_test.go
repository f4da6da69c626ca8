package mirrors

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

// The DDL of a user of the database must neither stop the job nor change the meaning of its views.
func TestDDLOfSourceUsers(t *testing.T) {
	server := servertest.StartPostgres(t)
	t.Parallel()
	t.Run("widened source", func(t *testing.T) { testRelabelingOfAWidenedSource(t, server) })
	t.Run("constant changes", func(t *testing.T) { testConstantDDL(t, server) })
	t.Run("reused label", func(t *testing.T) { testReusedLabel(t, server) })
	t.Run("replaced inputs", func(t *testing.T) { testReplacementsOfAnotherOwner(t, server) })
	t.Run("renamed secrets", func(t *testing.T) { testRenamedExcludedDefinitions(t, server) })
	t.Run("advice", func(t *testing.T) { testAdviceAboutDefinitions(t, server) })
}

// Until the tables have been copied again, readers must get the earlier rows.
func TestExchangedNamesExchangeNoValues(t *testing.T) {
	server := servertest.StartPostgres(t) // An open transaction holds up all of its snapshots.
	t.Parallel()
	for _, migration := range []string{
		"alter table p rename a to x; alter table p rename b to a; alter table p rename x to b",
		"alter table p rename to x; alter table q rename to p; alter table x rename to q",
	} {
		r := newTwins(t, server, `create table p (id int primary key, a int, b int); insert into p values (1, 10, 20);
			create table q (like p including all); insert into q values (1, 30, 40)`)
		r.create("select a, b from p", "select a, b from q", "select a as n from p", "select b as n from p")
		r.run()
		r.start()
		open := r.from.For(t)
		open.Exec("begin", "select txid_current()")
		r.from.Exec(migration)
		r.awaitPhrase("select view_state from sabot_views where name = 'v0'", "building")
		for range 3 {
			r.expect("set max_staleness = 0; table meters.script", "2")
			r.expect("select * from meters.v0, meters.v1, meters.v2, meters.v3", "10,20,30,40,10,20")
		}
		open.Exec("commit")
		r.from.Exec("update p set a = a + 1")
		r.awaitEqual()
		r.job.Kill()
	}
}

// awaitPhrase waits until the rows or the error of a query contain a phrase.
func (r *twins) awaitPhrase(query, phrase string) {
	r.T.Helper()
	r.await(func() string {
		if got := r.ask(query); !strings.Contains(got, phrase) {
			return query + ": " + got
		}
		return ""
	}, r.job)
}

func testRelabelingOfAWidenedSource(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, `create type mood as enum ('sad', 'ok'); alter table orders add m mood default 'sad'`)
	r.start()
	r.create("select id, m from orders")
	r.from.Exec("alter table orders add ms mood[], add other mood; update orders set ms = array[m], other = m")
	r.create("select id, ms[1]::text from orders")
	r.send("create materialized view meters.sad as select id from orders where other = 'sad'")
	r.from.Exec("alter type mood rename value 'sad' to 'blue'; update orders set m = 'ok' where id = 1")
	r.awaitEqual()
	r.awaitPhrase("select error from sabot_views where name = 'sad'", "has been renamed")
	r.job.Kill()
	r.start()
	r.awaitEqual()
}

func testConstantDDL(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, "")
	done, ended := make(chan struct{}), make(chan struct{})
	defer func() {
		close(done)
		<-ended
	}()
	other := r.from.For(t)
	go func() {
		defer close(ended)
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			default:
				other.Exec(fmt.Sprint("select pg_sleep(0.01); create or replace function noise() returns int return ", i))
			}
		}
	}()
	r.from.Exec("insert into users values (3)")
	r.run() // It becomes idle, although no two listings agree.
	r.expect("table meters.script", "3")
}

func testReusedLabel(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, `create type mood as enum ('sad', 'ok'); alter table orders add m mood default 'sad';
		update orders set m = 'ok' where id = 3; create view happy as select id from orders where m = 'ok'`)
	const views = `create or replace materialized view direct as select id from orders where m = 'ok';
		create or replace view plain as select id from orders where m = any ('{ok}');`
	r.send(views + "create materialized view indirect as table plain")
	r.create("table happy", "select count(*) from users where name <> 'ok'")
	r.run()
	r.start()
	r.from.Exec(`alter type mood rename value 'ok' to 'fine'; alter type mood rename value 'sad' to 'ok';
		update orders set m = 'fine' where id = 2`)
	r.awaitEqual()
	r.awaitPhrase("select name from sabot_views where error like '%has been renamed to%'", "direct indirect")
	r.expectError("table plain", `"ok" of the enum public.mood has been renamed to "fine"`)

	r.send(strings.ReplaceAll(views, "ok", "fine"))
	r.expect("set max_staleness = 0; select * from direct natural join plain natural join indirect", "2 3")
}

func testReplacementsOfAnotherOwner(t *testing.T, server *servertest.Postgres) {
	const objects = `create view one as select 1 as x; create function two() returns int return 2;
		create table three (x int primary key); insert into three values (3); create domain four as int;`
	const drop = "drop view one; drop function two; drop table three; drop domain four;"
	const views = `create or replace materialized view a as table one; create or replace view plain as table one;
		create or replace materialized view b as select two(); create or replace materialized view c as table three;
		create or replace materialized view d as select 4::four`
	const refused = "select name from sabot_views where error like '%replacement belongs to the role%'"
	const all = "set max_staleness = 0; select * from plain, a, b, c, d"
	r := newTwins(t, server, objects+"create role thief; create role heir; grant create on schema public to thief")
	r.send(views)
	r.run()
	migrate := func(statements string) {
		r.job.Kill()
		r.from.Exec(statements)
		r.start()
	}
	r.start()
	migrate(drop + "set role thief;" + objects + "reset role")
	r.expect(refused, "a b c d")
	r.expectError("table plain", "replacement belongs to the role")

	migrate(drop + objects)
	r.awaitPhrase(all, "1,1,2,3,4")
	migrate("alter view one owner to heir")
	r.expect(all, "1,1,2,3,4")

	migrate(drop)
	migrate("set role thief;" + objects + "reset role")
	r.expect(refused, "a b c d")
	r.send(views)
	r.expect(all, "1,1,2,3,4")
}

func testRenamedExcludedDefinitions(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, `create function oracle.secret() returns text return 'swordfish';
		create view logins as select 'swordfish' as password`)
	r.from.Exec("alter function oracle.secret set schema public; alter view logins rename password to word")
	for range 2 {
		r.run()
		r.expectError("select secret()", "there is no function")
		r.expectError("table logins", "the mirror excludes one of its columns")
	}
	r.mirror = strings.Replace(r.mirror, ", 'oracle.*'", "", 1)
	r.run()
	r.expect("select secret()", "swordfish")
}

func testAdviceAboutDefinitions(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, "create view large as table orders; alter table users drop password")
	r.connectServer()
	r.expectError("create function one() returns int return 1", "in a Postgres database that the job mirrors")
	r.expectError("drop view large", "public.large is a view of the mirrored database")
	r.send("drop view if exists large")
	const rows = "select to_jsonb(public.users.*) ->> 'name', (to_jsonb(public.users.*) is null)::int " +
		"from orders left join public.users using (id)"
	r.expect(rows, ",1 Ann,0 Bob,0")
}
