package mirrors

import (
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

const excludesPassword = `the result depends on the column "password" of table`

// An exclusion may make a statement fail, but never changes the result of one that succeeds.
func testExcludedColumnsInQueries(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, `create table cards (id int primary key, password int, who int);
		insert into cards values (1, 1234, 1), (2, 1234, 1), (3, 4321, 2);
		create table bills as select id, cents from orders; alter table bills add primary key (id);
		create view renamed as select id, password + 1 as pin, who from cards`)
	r.connectServer()
	r.expect(`select attnum, attname, atttypid::regtype, attnotnull, has_column_privilege(attrelid, attnum, 'select'),
		has_column_privilege('cards', attname, 'select') from pg_attribute where attrelid = 'cards'::regclass`,
		"1,id,integer,t,t,t 2,password,integer,f,f,f 3,who,integer,f,t,t")

	r.from.Exec("create view oracle.staged as table cards", "set search_path = public, oracle")
	r.send("create view staged as table cards")
	r.start()
	independent := []string{
		"select id, who from staged",
		"select id, who from renamed",
		"select c from cards t (a, b, c)",
		"select who from (table cards union all select 9, 9, 9) u",
		"select who, n from (select who, count(*) as n, max(password) from cards group by 1) g",
		"select count(*) from (select max(password) from cards) g",
		"select id from (select id, rank() over (order by password) from cards) w",
		"select id from (select * from cards order by id limit 2) top",
		"select who from (select distinct on (who) * from cards) d",
		"select name, count(c.*) from users u left join cards c on c.id = u.id + 2 group by 1",
		"select id from users u where exists (select * from cards where who = u.id and id > 2)",
		"select id, n from (select c.*, count(*) as n from cards c group by id) g",
	}
	for _, query := range independent {
		r.expect(query, r.oracle(query))
	}
	for _, query := range []string{
		"table cards",
		"table staged",
		"select pin from renamed",
		"select b from cards t (a, b, c)",
		"select count(distinct password) from cards",
		"select id from cards where password is null",
		"select id from cards order by password limit 1",
		"select id from (select id, rank() over (order by password) from cards) w where rank = 1",
		"select who from (select distinct * from cards) d",
		"select who from (select 9 as id, 9 as n, 9 as who union all table cards) u group by who, n",
		"select count(*) from staged natural join cards",
		"select to_jsonb(c) from cards c",
		"select id from (select id, 1 as password from orders) o where exists (select from cards where password = 1)",
		"select id from cards c where exists (select from orders where cents < c.password)",
		"with recursive r (n) as (select 1 union select password from r, cards where id = n) select count(*) from r",
	} {
		r.expectError(query, excludesPassword)
		r.expectError("create materialized view meters.refused as "+query, excludesPassword)
	}

	// A secret that a migration adds is not among the columns of an earlier *, not even after a new copy.
	r.create(append(independent, "table bills")...)
	r.send("create materialized view meters.documents as select to_jsonb(b) from bills b")
	r.awaitEqual()
	r.from.Exec("alter table bills add password text default 'swordfish'")
	r.create("select max(cents) from bills")
	// A whole row does gain it.
	r.expectError("refresh materialized view meters.documents", excludesPassword)
	r.from.Exec("alter table bills rename cents to amount; update bills set amount = 1")
	r.awaitEqual()
	r.expectError("table bills", excludesPassword)
}

func TestExcludingAndIncludingAColumn(t *testing.T) {
	r := &mirrorRig{from: sharedPostgres.Get(t).Database(t)}
	t.Parallel()
	t.Cleanup(r.from.DropSlots)
	r.from.Exec("create table cards (id int primary key, pin int); insert into cards values (1, 1234)")
	exclude := "'*.*.password'"
	r.define(t, func() string { return "create mirror db from (" + r.source() + ") with (exclude = " + exclude + ");" })
	const whole, ids = "whole as table cards", "ids as select id from (table cards) c"
	r.runWith(whole, ids)

	r.from.Exec("alter table cards add password text; insert into cards values (2, 4321, 'swordfish')")
	r.runWith(whole, ids)
	r.runWith(whole, ids)
	r.expect("table meters.whole", "1,1234 2,4321")
	r.expectRefused("again as select * from cards where id > 0", "remove '*.*.password' from the mirror's option exclude")

	exclude = "'public.cards.pin'"
	r.expectRefused("pins as select pin from cards", `the column "pin" of table cards, which the mirror excludes`)
	r.runWith(ids, "words as select password from cards where id = 2")
	r.expect("table meters.words", "swordfish")
	r.expect("table meters.ids", "1 2")

	r.more += "set client_views = true;"
	r.run()
	r.send("create materialized view meters.copied as select id, password from cards")
	r.run()
	exclude = "'*.*.password'"
	r.setViews(ids)
	r.more += "set client_views = true;"
	if err := r.tryRun(); err == nil || !strings.Contains(err.Error(), "has been excluded") {
		t.Errorf("got %v, want the failure of a view that reads the excluded column", err)
	}
	r.expectError("table meters.copied", "has been excluded")
	r.expect("table meters.ids", "1 2")
}
