package yamljob_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/file"
	"github.com/sabot-stream/sabot/connectors/stdout"
	"github.com/sabot-stream/sabot/internal/testutil/yamljob"
)

const spending = `
job: spending
sources:
  orders: {file: {url: o.csv, columns: {at: timestamp, customer: string, shop: string, cents: int64}}, event_time: {column: at}}
operators:
  spend:
    from: orders
    key_by: customer
    aggregate:
      orders: count()
      cents: sum(cents)
      shops: count(distinct shop)
      dear: sum(cents) filter (where cents > 100)
      cheap: count(*) filter (where cents < 10)
      spread: stddev(cents)
      dearest: arg_max(shop, cents)
      cheapest: arg_min(shop, cents)
      all: collect(shop)
      different: collect(distinct shop)
      about: approx_distinct(shop)
      most: quantile(cents, 0.99)
  total: {from: spend, key_by: customer, aggregate: {orders: sum(orders)}}
sinks:
  screen: {from: total, stdout: {}}
`

// Without a window, a job defines running aggregates, also over the results of others.
func TestRunningAggregates(t *testing.T) {
	job := sabot.NewJob("spending")
	orders := job.Source("orders", file.Source{URL: "o.csv"}, sabot.EventTime("at"))
	cents := sabot.Col("cents")
	different := sabot.Collect("shop")
	different.Distinct = true
	spend := orders.KeyBy("customer").Aggregate("spend",
		sabot.Count().As("orders"),
		sabot.Sum("cents").As("cents"),
		sabot.CountDistinct("shop").As("shops"),
		sabot.Sum("cents").Where(cents.Gt(int64(100))).As("dear"),
		sabot.Count().Where(cents.Lt(int64(10))).As("cheap"),
		sabot.StdDev("cents").As("spread"),
		sabot.ArgMax("shop", "cents").As("dearest"),
		sabot.ArgMin("shop", "cents").As("cheapest"),
		sabot.Collect("shop").As("all"),
		different.As("different"),
		sabot.ApproxDistinct("shop").As("about"),
		sabot.Quantile("cents", 0.99).As("most"))
	spend.KeyBy("customer").Aggregate("total", sabot.Sum("orders").As("orders")).Immediate("screen", stdout.Sink{})
	got := yamljob.Parse("spending.yaml", []byte(spending), nil)
	if d := cmp.Diff(planOf(t, job), planOf(t, got)); d != "" {
		t.Error(d)
	}
}

func TestWindows(t *testing.T) {
	for text, w := range map[string]sabot.Window{
		"{tumbling: 1h}":               sabot.Tumbling(time.Hour),
		"{hopping: 1h, every: 10m}":    sabot.Hopping(time.Hour, 10*time.Minute),
		"{every: 10m, cumulating: 1h}": sabot.Cumulating(time.Hour, 10*time.Minute),
		"{session: 1m, lateness: 5m}":  sabot.Session(time.Minute).Lateness(5 * time.Minute),
		"{count: 100}":                 sabot.CountWindow(100),
		"{clock: 10s}":                 sabot.Tumbling(10 * time.Second).ByClock(),
	} {
		job := sabot.NewJob("windows")
		job.Source("a", file.Source{URL: "a.csv"}, sabot.EventTime("at")).KeyBy("k").Window(w).
			Aggregate("w", sabot.Count().As("n")).Immediate("out", stdout.Sink{})
		got := yamljob.Parse("windows.yaml", []byte(`
job: windows
sources: {a: {file: {url: a.csv, columns: {at: timestamp, k: string}}, event_time: {column: at}}}
operators: {w: {from: a, key_by: k, window: `+text+`, aggregate: {n: count()}}}
sinks: {out: {from: w, stdout: {}}}
`), nil)
		if d := cmp.Diff(planOf(t, job), planOf(t, got)); d != "" {
			t.Errorf("%s:\n%s", text, d)
		}
	}
}
