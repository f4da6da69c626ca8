package clientviews

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"runtime/debug"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/workcount"
	"github.com/sabot-stream/sabot/internal/node"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/worker"
	"github.com/sabot-stream/sabot/run"
)

func TestARunningJobDecodesNoPlan(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection may release a plan between two uses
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
	if decoded != 0 {
		t.Errorf("an edit has decoded %d plans", decoded)
	}
}

func TestAStatementBindsOnlyWhatItChanges(t *testing.T) {
	c := startShop(t, takesViews+ownView).connect()
	c.want("table shop.total", "60") // a run without progress would be planned again
	for _, step := range []struct {
		statement string
		binds     int64
	}{
		// The running job checks a new query before it ends its term, and the start binds it again.
		{"create materialized view shop.a as select who, sum(cents) s from orders group by 1", 2},
		{"create materialized view shop.b as select *, array[s] l, to_jsonb(s) j from shop.a, (values (1.5)) v(n)", 2},
		{"create materialized view shop.c as select page, count(*) from clicks group by 1", 2},
		{"create materialized view shop.d as select x.page, y.count from shop.c x join shop.c y using (page)", 2},
		{"create index on shop.b (who)", 0},
		{"drop materialized view shop.d", 0},
		// The view and its reader are each bound in their old and in their new revision. The check binds only the view.
		{"create or replace materialized view shop.a as select who, max(cents) s from orders group by 1", 6},
	} {
		if binds := workcount.BoundStatements.Measure(func() { c.do(step.statement) }); binds != step.binds {
			t.Errorf("%s has bound %d statements, want %d", step.statement, binds, step.binds)
		}
		runtest.CheckBindings(t, c.job(), c.store.Bucket)
	}
	c.want("select who, s from shop.b order by 1", "ann,30 bob,20")
	if binds := workcount.BoundStatements.Measure(func() { c.restartWith(c.script) }); binds != 0 {
		t.Errorf("the unchanged job has bound %d statements", binds)
	}
}

// The stored text of the script is the same for all values.
func TestAnotherValueOfAVariableRebindsItsStatements(t *testing.T) {
	for kind, set := range map[string]func(*shop, string){
		"parameter": func(s *shop, who string) { s.params = map[string]string{"CUSTOMER": who} },
		"secret":    func(s *shop, who string) { s.Setenv("CUSTOMER", who) },
	} {
		t.Run(kind, func(t *testing.T) {
			s := newShop(t, `create view own as select * from orders where who = '${CUSTOMER}';
				create materialized view total as select sum(cents) from own;`)
			c := s.connect()
			c.do("reset max_staleness")
			for who, cents := range map[string]string{"ann": "40", "bob": "20"} {
				set(s, who)
				s.mustRunOnce()
				c.want("table shop.total", cents)
			}
		})
	}
}

func TestALaneOpensAtItsFirstInput(t *testing.T) {
	s := newShop(t, "create materialized view visits as select page, count(*) from clicks group by 1;")
	s.mustRunOnce()
	c := s.connect()
	opened := workcount.OpenedLanes.Measure(func() {
		s.start()
		c.want("table shop.visits", "home,1")
	})
	if opened != 0 {
		t.Errorf("%d lanes have opened without input", opened)
	}
	opened = workcount.OpenedLanes.Measure(func() {
		s.write("clicks", `{"page": "home"}`)
		c.want("table shop.visits", "home,2")
	})
	if opened != 1 {
		t.Errorf("a row has opened %d lanes, want 1", opened)
	}
}

func TestTheLanesOfADeltaJoinOpenWhenAnIndexChanges(t *testing.T) {
	s := newShop(t, `create materialized view pairs as
		select a.id, b.who from orders a join orders b on b.id = a.cents / 10 + 1;`)
	s.mustRunOnce()
	c := s.connect()
	stored, err := checkpoint.PlanOf(c.manifest())
	s.must(err)
	if !slices.ContainsFunc(stored.Nodes, func(n *plan.Node) bool { return n.Kind == plan.KindDeltaJoin }) {
		t.Fatal("the plan has no delta join")
	}
	opened := workcount.OpenedLanes.Measure(func() {
		s.start()
		c.want("table shop.pairs order by 1", "1,bob 2,ann")
	})
	indexes := slices.DeleteFunc(slices.Clone(stored.Nodes), func(n *plan.Node) bool {
		return n.Kind != plan.KindArrange && n.Normalize == nil
	})
	if int(opened) > len(indexes) {
		t.Errorf("%d lanes have opened without input, but only %d store an index", opened, len(indexes))
	}
	s.order(2, "eve", 20)
	c.want("table shop.pairs order by 1", "1,eve 2,ann")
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

// refusal is a coordinator that has another plan than its worker.
type refusal struct{ sent sync.Once }

func (*refusal) Send(context.Context, *pb.FromWorker) error { return nil }
func (*refusal) Close() error                               { return nil }

func (r *refusal) Recv(ctx context.Context) (m *pb.ToWorker, _ error) {
	r.sent.Do(func() { m = &pb.ToWorker{Message: &pb.ToWorker_Stop{Stop: &pb.Stop{Refused: true}}} })
	if m == nil {
		<-ctx.Done()
	}
	return m, ctx.Err()
}

// Each edit commits after the worker has read the plan, and before it registers.
func TestAWorkerOutlastsEditsInQuickSuccession(t *testing.T) {
	const edits = 3
	c := startShop(t, takesViews+ownView).connect()
	attempts := 0
	connect := func(context.Context) (node.Conn, error) {
		if attempts++; attempts <= edits {
			c.do(fmt.Sprintf("create materialized view shop.v%d as select sum(cents) + %[1]d from orders", attempts))
		}
		return new(refusal), nil
	}
	err := run.Work(t.Context(), c.job(), c.options(nil), node.Membership{Connect: connect, UpgradeTimeout: time.Nanosecond})
	if !errors.Is(err, worker.ErrRefused) || attempts <= edits {
		t.Errorf("the worker has ended after %d attempts with %v, want only a refusal without an edit to end it", attempts, err)
	}
}
