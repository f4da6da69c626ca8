package jobs_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/sqljob"
)

func TestAKeyedSinkFailsAlone(t *testing.T) {
	db, script := withOrders(t, "2")
	script += `create table copied (cents int primary key, id int) with (connector = 'postgres', url = '` + db.URL + `',
		table = 'copied', create = true); insert into copied select cents, id from orders;`
	mustFail := func(total string) {
		t.Helper()
		err := start(t, sqljob.Parse("shop.sql", script, nil, postgres.Connector()), false)
		if !strings.Contains(fmt.Sprint(err), `The sink "copied" has failed`) {
			t.Fatalf("got the error %v, want one about the sink", err)
		}
		expect(t, "total", "s", total)
	}
	mustMatch := func() {
		t.Helper()
		play(t, script)
		db.Exec(`do $$ begin assert not exists (select from orders full join copied using (cents, id)
			where orders.id is null or copied.id is null); end $$`)
	}
	db.Exec("insert into orders values (3, 5, 0)")
	mustFail("7") // two orders have the same key
	db.Exec("update orders set cents = id")
	mustMatch()

	db.Exec("update orders set cents = 9 where id < 3")
	mustFail("21")
	db.Exec("delete from orders where id = 1")
	mustMatch()
}

func TestARunningJobOutlivesAFaultyView(t *testing.T) {
	db, script := withOrders(t, "1000")
	defer launch(t, script+"create materialized view faulty as select 1 / (units - 2) n from orders", 0)()
	tier.Wait(t, "the view to fail", func() bool { return checkpoint.HasFailedResults(open(t).Manifest()) })
	db.Exec("insert into orders values (0, 5, 0)")
	await(t, "total", "s", "1005")
}

func TestADroppedColumnFailsOnlyItsReaders(t *testing.T) {
	db, script := withOrders(t, "4")
	db.Exec("alter table orders add a int default 1, add b int default 2, add unused int")
	const joined = " from orders o join shops on shops.id = o.units join orders first on first.id = shops.id;"
	script += "create materialized view kept as select sum(o.cents + first.cents) s" + joined +
		"create materialized view notes as select count(o.note) n" + joined +
		"create materialized view reader as select n + 1 n from notes;" +
		"create materialized view of_a as select sum(a) s from orders;" +
		"create materialized view of_b as select sum(b) s from orders;"
	play(t, script)
	failed := func() string {
		var names []string
		for _, r := range checkpoint.FailedResults(open(t).Manifest()) {
			names = append(names, r.Name)
		}
		slices.Sort(names)
		return strings.Join(names, " ")
	}
	idOfTotal := func() uint64 {
		all := open(t).Manifest().Results
		return all[slices.IndexFunc(all, func(r *pb.Result) bool { return r.Name == "total" })].Id
	}
	id := idOfTotal()

	db.Exec("alter table orders drop a, drop b, drop unused; update orders set cents = 2")
	err := start(t, sqljob.Parse("shop.sql", script, nil, postgres.Connector()), false)
	if !strings.Contains(fmt.Sprint(err), `column "b" of table "orders" has been dropped`) || failed() != "of_a of_b" {
		t.Fatalf("got the error %v, and the failed results %q", err, failed())
	}
	expect(t, "total", "s", "8")
	expect(t, "of_a", "s", "4")

	db.Exec("alter table orders add a int default 5, add b int")
	defer launch(t, script, 0)()
	await(t, "of_a", "s", "20")
	db.Exec("alter table orders drop note; update orders set cents = 3")
	await(t, "total", "s", "12")
	await(t, "kept", "s", "24")
	expect(t, "reader", "n", "3")
	if failed() != "notes reader" {
		t.Errorf("the failed results are %q", failed())
	}
	if idOfTotal() != id {
		t.Error("a view that has nothing to do with the columns has been built again")
	}
}
