package mirrors

import (
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/servertest"
)

func testOneStateOfTheDatabase(t *testing.T, server *servertest.Postgres) {
	r := newTwins(t, server, "")
	r.more += `create materialized view total as select sum(cents) as cents from orders;
		create materialized view constant as select 1 as n;`
	r.run()
	r.connectServer()
	r.from.Exec("insert into orders values (4, 2, 50)") // The job stores cents but not who, and is behind.

	r.expect("select count(cents) from orders", "3")
	r.expect("select (select count(cents) from orders), (select count(who) from orders)", "4,4")
	r.expect("select (select count(who) from orders), (select count(cents) from orders)", "4,4")
	r.expect(`with recursive t(n) as (select count(cents) from orders union select n from t where false)
		select n, (select count(who) from orders) from t`, "4,4")
	r.expect("select n, (select count(who) from orders) from meters.constant", "1,4")
	r.expect("with unused as (table meters.total) select count(who) from orders", "4")

	const mixed = "select t.cents, (select sum(cents) from orders where who > 0) from meters.total t"
	r.expectError(mixed, "no view reads the columns (who) of table public.orders")
	r.expectError(`with recursive t(n) as (table meters.total union select n from t where false)
		select n, who from t, orders`, "it also reads view meters.total")
	r.expect(`create temporary table copied as select who from orders;
		select cents, (select count(*) from copied) from meters.total`, "1250,4")
	r.more += "create materialized view buyers as select who from orders;"
	r.run()
	r.expect(mixed, "1300,1300")
}
