package queries_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/types"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/control/savepoint"
	"github.com/sabot-stream/sabot/internal/sql/session"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

func TestViewsAsTheyWere(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) { // the clock starts at midnight on 1 January 2000
		shop := newTill(t)
		for minute, rows := range [][]string{{"a,1", "b,1"}, {"a,1", "c,5"}, {"a,-1", "b,2"}} {
			time.Sleep(time.Minute)
			shop.sell(run.Options{}, rows...)
			offline := savepoint.Offline{Bucket: shop.bucket, Job: "shop", Clock: clock.Real()}
			name := fmt.Sprint("after-", minute+1)
			if err := offline.Create(t.Context(), fmt.Sprint("id", minute), name); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		for _, c := range [][2]string{
			{"select * from shop.totals @ '2000-01-01 00:01:30Z' order by 1", "shop,cents a,1 b,1"},
			{"select * from shop.totals @ '2000-01-01 00:02:30Z' order by 1", "shop,cents a,2 b,1 c,5"},
			{"select * from shop.totals @ now() order by 1", "shop,cents a,1 b,3 c,5"},
			{"select * from shop.sold @ '2000-01-01 00:01:30Z'", "cents 1 1"},
			{"select count(*) from shop.sold @ current_timestamp - interval '90 seconds'", "count 4"},
			{"set timezone = 'Europe/Berlin'; select count(*) from shop.sold @ '2000-01-01 01:01:30'", "count 2"},
			{"select * from shop.plain @ 'after-2' where shop = 'a'", "shop,cents a,2"},
			{"select sum(cents) from shop.plain @ '2000-01-01 00:03:30Z'", "sum 9"},
			{"select shop, t.cents - was.cents as gain from shop.totals t join shop.totals @ 'after-1' was " +
				"using (shop) order by 1", "shop,gain a,0 b,2"},
			{"select count(was.shop) from shop.totals t left join shop.totals @ timestamptz '2000-01-01 00:01:30Z' " +
				"as was on t.shop = was.shop", "count 2"},
			{"select 1 from shop.totals @ '1999-12-31'", "error outside the history of view shop.totals"},
			{"select * from shop.plain @ '2000-01-01 00:01:30Z'", "error WITH (history"},
			{"select * from shop.totals @ '2000-01-02'", "error the future"},
			{"select * from shop.totals @ 'after-9'", "error neither a time nor a savepoint"},
			{"create table t (n int); select * from t @ now()", "error only the materialized views of jobs"},
			{"with t as (table shop.totals) select * from t @ now()", "error not supported"},
			{"create materialized view m as select * from shop.totals @ 'after-1'", "error kept up to date"},
		} {
			got, err := askBucket(t, shop.bucket, strings.ReplaceAll(c[0], "@", "for system_time as of"))
			part, fails := strings.CutPrefix(c[1], "error ")
			if fails != (err != nil) || (fails && !strings.Contains(err.Error(), part)) || (!fails && got != c[1]) {
				t.Errorf("%s: got %q, %v, want %q", c[0], got, err, c[1])
			}
		}
	})
}

func TestThePastHasTheCurrentColumnNames(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		shop := newTill(t)
		shop.sell(run.Options{}, "a,1", "b,1")
		time.Sleep(time.Minute)
		shop.columns = "sum(cents) as total, shop as name"
		shop.sell(run.Options{}, "a,2")
		const query = "select * from shop.totals for system_time as of '2000-01-01 00:00:30Z' order by name"
		if got, err := askBucket(t, shop.bucket, query); got != "total,name 1,a 1,b" || err != nil {
			t.Errorf("got %q, %v, want the first rows", got, err)
		}
		// A subscriber of that time has rows with the old columns.
		db := session.Open(session.Options{Bucket: shop.bucket})
		subscribe(t, db, "subscribe shop.totals after 1").fails("55000", "outside the history")
	})
}

func TestTheTimeOfThePastMayBeAParameter(t *testing.T) {
	shop := newTill(t)
	shop.sell(run.Options{}, "a,1")
	statements, err := session.Parse("test", "select * from shop.totals for system_time as of $1")
	if err != nil {
		t.Fatal(err)
	}
	parameters, _, err := session.Open(session.Options{Bucket: shop.bucket}).Session().Prepare(t.Context(), statements[0], nil)
	if err != nil || len(parameters) != 1 || !arrow.TypeEqual(parameters[0], types.TimestampTZ) {
		t.Errorf("got the parameters %v and the error %v, want a timestamptz", parameters, err)
	}
}
