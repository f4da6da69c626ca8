package clientviews

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base/workcount"
	"github.com/sabot-stream/sabot/internal/plan"
)

func TestOnlyAnEditDecodesAPlan(t *testing.T) {
	c := startShop(t, takesViews+ownView).connect()
	c.want("table shop.total", "60")
	decoded := workcount.DecodedPlans.Measure(func() {
		for i := 1; i <= 3; i++ {
			c.order(3+i, "eve", 1)
			c.want("table shop.total", fmt.Sprint(60+i))
		}
	})
	if decoded != 0 {
		t.Errorf("commits and their readers have decoded %d plans", decoded)
	}
	decoded = workcount.DecodedPlans.Measure(func() {
		c.do("create materialized view shop.n as select count(*) from orders")
		c.want("table shop.n", "6")
	})
	if decoded != 1 {
		t.Errorf("an edit has decoded %d plans, want 1", decoded)
	}
}

func TestEditsDoNotModifyTheSharedPlan(t *testing.T) {
	c := startShop(t, takesViews+ownView).connect()
	for _, statement := range []string{
		"create materialized view shop.a as select who, sum(cents), rank() over (order by who) from orders group by 1",
		"create materialized view shop.b as select * from orders join shop.a using (who) order by id limit 2",
		"create index on shop.b (who)",
		"create or replace materialized view shop.b as select page, count(*) from clicks group by 1",
		"drop materialized view shop.a",
	} {
		before := c.manifest()
		shared, err := checkpoint.PlanOf(before)
		c.try(statement)
		var stored plan.Plan
		if err := errors.Join(err, json.Unmarshal(before.Plan, &stored)); err != nil || !reflect.DeepEqual(shared, &stored) {
			t.Fatalf("%s has modified the earlier plan (%v)", statement, err)
		}
		if c.manifest().Fingerprint == before.Fingerprint {
			t.Fatalf("%s has not changed the job", statement)
		}
	}
}
