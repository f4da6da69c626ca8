package sqljobs_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors/postgres"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/sql/sqljob"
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
