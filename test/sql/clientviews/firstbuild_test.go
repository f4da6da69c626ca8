package clientviews

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
)

func TestFirstBuildFailsOnASingleRow(t *testing.T) {
	tier.Integration(t)
	s := startShop(t, takesViews+ownView)
	c := s.connect()
	const ratios = "create or replace materialized view shop.v as select id, 60 / (cents - 20) as n from orders"
	c.says(ratios, "error 22000", "the statement is undone", "division by zero", "guard the expression")
	c.says("create materialized view shop.v as select 1 / n from (values (0), (1)) t(n)", "error", "division by zero")
	c.hasViews("total")

	c.do(ratios + " where cents <> 20")
	c.do("set allow_state_loss = on")
	c.says(ratios, "error 22000", "division by zero")
	c.want("select n from shop.v order by id", "-6 6")
	s.order(2, "bob", 80)
	c.do(ratios)

	// Later failures cause warnings, and fail neither an index nor another view.
	s.order(1, "ann", 20)
	c.says("select n from shop.v order by id", "omits 1 row", "1 6")
	c.try("create unique index on shop.v (id); create materialized view shop.w as select sum(n) from v")
	c.says("table shop.w", "omits 1 row", "7")
}

func TestReplacingAViewReportsItsFailingRows(t *testing.T) {
	tier.Integration(t)
	c := startShop(t, takesViews+ownView).connect()
	const ratios = "create or replace materialized view shop.v as select id, 60 / cents as n from orders"
	c.do(ratios)
	c.order(2, "bob", 0)
	c.says(ratios, "error 22000", "its query fails", "division by zero")
	c.says(ratios+" as o", "error 22000", "division by zero")
	c.order(2, "bob", 60)
	c.do("reset max_staleness")
	c.do(ratios + " as o")
}

func TestAStopDoesNotCompleteAFailingBuild(t *testing.T) {
	tier.Integration(t)
	for cause, statements := range map[string]string{
		"division by zero": "create materialized view shop.v as select 60 / (cents - 20) from orders",
		"is duplicated":    "create materialized view shop.v as table orders; create unique index on shop.v (who)",
	} {
		s := newShop(t, takesViews+"create materialized view pages as table clicks;")
		s.mustRunOnce()
		c := s.connect()
		c.says("begin;"+statements+"; commit", "the statement is stored")
		isRefused := func() bool { return strings.Contains(s.manifest().Instance.String(), cause) }
		// Without a fresh read, the job commits only when it stops. Each process gets more time.
		for pause := time.Millisecond; !hasFailingRows(s.manifest()) && !isRefused(); pause *= 2 {
			if pause > tier.Timeout {
				t.Fatal("no row has failed")
			}
			s.start()
			time.Sleep(pause)
			s.stop()
		}
		s.mustRunOnce()
		c.do("reset max_staleness")
		c.hasViews("pages")
		if !isRefused() {
			t.Errorf("no outcome says %q", cause)
		}
	}
}

func hasFailingRows(manifest *pb.Manifest) bool {
	return slices.ContainsFunc(manifest.Operators, func(o *pb.OperatorCounts) bool { return o.Failures != nil })
}

func TestUniqueIndex(t *testing.T) {
	tier.Integration(t)
	s := startShop(t, takesViews+ownView)
	c := s.connect()
	const view = "create or replace materialized view shop.v as select id, nullif(who, '') as who from orders"
	const index = "create unique index people on shop.v (who)"
	c.says("begin;"+view+";"+index+"; commit", "error 23505", `could not create unique index "people"`, "ann")
	c.hasViews("total")
	c.do(view)
	id := s.idOf("v")
	c.says(index, "error 23505", "ann")
	c.want("select count(*) from shop.v", "3")
	if s.idOf("v") != id {
		t.Error("the refused index has cost the view its state")
	}
	c.says("create unique index on shop.v (lower(who))", "error 0A000", "add the expression to the view")

	s.order(3, "", 30)
	s.order(4, "", 40)
	c.do(index)
	c.says("select indexdef from pg_indexes where indexname = 'people'", "CREATE UNIQUE INDEX")
	c.do("set allow_state_loss = on")
	c.says("create or replace materialized view shop.v as select id, who from orders", "error 23505")

	people, random := []string{"ann", "bob", "", ""}, rand.New(rand.NewPCG(1, 1))
	for step := range 16 {
		if step%6 == 5 {
			s.restartWith(s.script)
		}
		i := random.IntN(len(people))
		people[i] = []string{"ann", "bob", "", ""}[random.IntN(4)]
		s.order(i+1, people[i], 1)
		anns, bobs := strings.Count(fmt.Sprint(people), "ann"), strings.Count(fmt.Sprint(people), "bob")
		const query = "select '=' || count(*) from shop.v where who = 'ann'"
		if n := max(0, anns-1) + max(0, bobs-1); n > 0 {
			c.says(query, fmt.Sprintf(`violates its unique index "people": it has %d duplicate`, n), fmt.Sprint("=", anns))
		} else {
			c.want(query, fmt.Sprint("=", anns))
		}
	}
	s.order(5, "eve", 1)
	s.order(6, "eve", 1)
	c.says("table shop.v", "violates")
	c.want("drop index shop.people; select count(*) from shop.v", "6")
}

func TestViewGetsAClockOnlyIfItNeedsOne(t *testing.T) {
	tier.Integration(t)
	s := startShop(t, takesViews+ownView)
	c := s.connect()
	var notices string
	c.session.Notify = func(message string) { notices += message }
	c.do("create materialized view shop.exact as select id from orders where to_timestamp(cents) < now()")
	c.do("create materialized view shop.hourly with (clock = '1h') as select id, now() from orders")
	c.do("create materialized view shop.ages as select id, now() - to_timestamp(cents) as age from orders")
	if strings.Count(notices, "once a minute") != 1 || !strings.Contains(notices, `"ages" all the time`) {
		t.Errorf("got the notices %q", notices)
	}
	id := s.idOf("ages")
	s.restartWith(s.script + "create view unused as select 1;")
	c.want("select extract(second from age)::int from shop.ages order by id", "50 40 30")
	if s.idOf("ages") != id {
		t.Error("the view was built again")
	}
}

func TestStatementsOfADump(t *testing.T) {
	tier.Integration(t)
	c := startShop(t, takesViews+ownView).connect()
	c.do(`SET default_tablespace = ''; SET default_table_access_method = heap; SET transaction_timeout = 0;
		BEGIN;
		CREATE MATERIALIZED VIEW shop.v WITH (fillfactor='70', autovacuum_enabled='false') AS
			SELECT who, sum(cents) AS cents FROM orders GROUP BY who WITH NO DATA;
		ALTER MATERIALIZED VIEW shop.v OWNER TO app;
		CREATE UNIQUE INDEX a ON shop.v USING btree (who text_pattern_ops DESC) WITH (fillfactor='90');
		ALTER TABLE shop.v CLUSTER ON a;
		COMMENT ON INDEX shop.a IS 'for a concurrent refresh';
		CREATE INDEX b ON shop.v USING hash (cents);
		REFRESH MATERIALIZED VIEW shop.v; ANALYZE shop.v;
		COMMIT`)
	for _, rest := range []string{"USING gin (who public.gin_trgm_ops)", "(lower(who))", "(who) WHERE (cents > 0)"} {
		c.says("CREATE INDEX c ON shop.v "+rest, "accepted, but not built")
		c.do("DROP INDEX shop.c")
	}
	c.says("GRANT SELECT ON TABLE shop.v TO reader", "warning: no privileges were granted")
	c.says("REVOKE ALL ON TABLE shop.v FROM reader", "error 0A000")
	c.want("select * from shop.v order by who desc limit 2", "bob,20 ann,40")
}

// A view is built from the rows of another view if it reads that view, or has the same query.
func TestFailedIndexSparesOtherStatements(t *testing.T) {
	tier.Integration(t)
	const query = "select id, min(who) as who from orders group by 1"
	const create, index = "create or replace materialized view shop.v as ", "create unique index on shop.v (who)"
	const both = "begin;" + create + query + ";" + index + "; commit"
	for name, c := range map[string]struct{ earlier, failing, other, views, rows string }{
		"same query":                {query, index, query, "other pages v", "3"},
		"reader":                    {query, index, "table v", "other pages v", "3"},
		"same query as a new view":  {"", both, query, "other pages", "3"},
		"reader of a new view":      {"", both, "table v", "pages", ""},
		"same query as a successor": {query + " having id = 1", both, query, "other pages v", "3"},
		"reader of a successor":     {query + " having id = 1", both, "table v", "other pages v", "1"},
	} {
		for _, isOneEdit := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", in one edit: ", isOneEdit), func(t *testing.T) {
				s := newShop(t, takesViews+"create materialized view pages as table clicks;")
				s.mustRunOnce()
				client := s.connect()
				if c.earlier != "" {
					client.says(create+c.earlier, "the statement is stored")
					s.mustRunOnce()
				}
				client.says(c.failing, "the statement is stored")
				if !isOneEdit {
					s.crashAfterEdit()
				}
				client.says("create materialized view shop.other as "+c.other, "the statement is stored")
				s.mustRunOnce()
				client.do("reset max_staleness")
				client.hasViews(c.views)
				if c.rows != "" {
					client.want("select count(*) from shop.other", c.rows)
				}
				if n := strings.Count(s.manifest().Instance.String(), "is duplicated"); n != 1 {
					t.Errorf("%d statements have failed for the index, want 1", n)
				}
			})
		}
	}
}

// crashAfterEdit runs the job until it has applied the pending statements, and before it builds their views.
func (s *shop) crashAfterEdit() {
	s.Helper()
	abort, before := make(chan struct{}), s.manifest().Instance.GetLastRequest()
	crash := sync.OnceFunc(func() { close(abort) })
	err := s.run(s.Context(), func(o *run.Options) {
		o.Abort = abort
		o.Store = onPut{s.store.Bucket, func() {
			if s.manifest().Instance.GetLastRequest() > before {
				crash()
			}
		}}
	})
	if !errors.Is(err, run.ErrAborted) {
		s.Fatalf("the job has ended with %v, want a crash", err)
	}
}
