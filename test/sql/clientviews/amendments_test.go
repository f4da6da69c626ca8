package clientviews

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/control/request"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/objstore"
	"github.com/sabot-stream/sabot/run"
)

func TestOnlyAChangedDataflowEndsTheTerm(t *testing.T) {
	s := startShop(t, takesViews+ownView)
	c := s.connect()
	c.do("create view shop.paid as select who, cents from orders; create materialized view shop.m as table shop.paid")
	for _, step := range []struct {
		statement, says string
		endsTerm        bool
	}{
		{statement: "comment on materialized view shop.m is 'payments'"},
		{statement: "comment on column shop.m.cents is 'gross'"},
		{statement: "comment on column shop.m.cnts is 'gross'", says: "cnts"},
		{statement: "create schema marts"},
		{statement: "create view marts.v as select * from shop.m join shop.total using (cents)"},
		{statement: "create or replace view marts.v as select who from shop.m"},
		{statement: "alter view marts.v rename to w"},
		{statement: "create view marts.typo as select cnts from shop.m", says: "cnts"},
		{statement: "create materialized view marts.typo as select cnts from shop.m", says: "cnts"},
		{statement: "create materialized view marts.typo as table shop.pad", says: `"paid"`},
		{statement: "select obj_description('shop.m'::regclass), count(*) from marts.w", says: "payments,3"},
		{statement: "drop schema marts cascade", says: "drop cascades"},
		{statement: "create or replace view shop.paid as select who, -cents as cents from orders", endsTerm: true},
		{statement: "create index on shop.m (who)", endsTerm: true},
		{statement: "drop materialized view shop.m", endsTerm: true},
		{statement: "drop view shop.paid"},
	} {
		before := s.manifest().Term
		if step.says == "" {
			c.do(step.statement)
		} else {
			c.says(step.statement, step.says)
		}
		if hasEnded := s.manifest().Term != before; hasEnded != step.endsTerm {
			t.Errorf("%s: has ended the term: %v, want %v", step.statement, hasEnded, step.endsTerm)
		}
	}
	s.order(4, "cy", 40)
	c.want("table shop.total", "100")
}

// An idle job takes no checkpoint after which it could delete them.
func TestAmendmentsLeaveNoPlansBehind(t *testing.T) {
	s := startShop(t, takesViews)
	c := s.connect()
	for i := range 3 {
		c.do(fmt.Sprintf("create view shop.v%d as table orders", i))
	}
	s.await("only the current plan is left", func() bool {
		stored := 0
		for _, err := range objstore.ListFrom(t.Context(), s.store.Bucket, s.store.Paths.Definitions(), "") {
			if err != nil {
				t.Fatal(err)
			}
			stored++
		}
		return stored == len(s.manifest().Definition.Keys)
	})
}

// An amendment compiles only a part of the job, and patches the stored plan.
func TestAmendedPlansEqualThoseOfAStart(t *testing.T) {
	statements := []string{
		"create or replace view shop.$p as select * from $in",
		"create or replace view shop.$p as select who, cents from $in",
		"create or replace view shop.$p as select who, cents, page from $in, clicks",
		"create or replace view shop.$p as select page from $in",
		"create or replace materialized view shop.$m as select who, sum(cents) as cents from $in group by 1",
		"comment on column shop.$p.cents is '$m'",
		"comment on materialized view shop.$m is '$p'",
		"alter view shop.$p rename to $p",
		"drop view shop.$p cascade",
	}
	describe := func(p *plan.Plan) map[string]string {
		parts := map[string]string{"script": fmt.Sprintf("%+v %+v", p.Script, p.Bound)}
		for _, r := range p.Relations {
			parts[r.ID] += fmt.Sprintf("%+v", *r)
		}
		return parts
	}
	for seed := range uint64(3) {
		s, random := startShop(t, takesViews+ownView), rand.New(rand.NewPCG(seed, 0))
		c := s.connect()
		choices := map[string]string{"$p": "p q r", "$m": "m n", "$in": "orders orders shop.p shop.q shop.m"}
		for step := range 40 {
			words := statements[random.IntN(len(statements))]
			for _, name := range []string{"$p", "$p", "$m", "$in"} {
				all := strings.Fields(choices[name])
				words = strings.Replace(words, name, all[random.IntN(len(all))], 1)
			}
			t.Log(words, "->", c.try(words))
			if step%5 < 4 {
				continue
			}
			amended := describe(s.plan())
			s.restartWith(s.script)
			if started := describe(s.plan()); !maps.Equal(amended, started) {
				t.Fatalf("seed %d: the amended plan has\n%v\nbut a start stores\n%v", seed, amended, started)
			}
		}
		s.stop()
	}
}

// onGet calls a function before each read of a key.
type onGet struct {
	objstore.Bucket
	key    string
	before func()
}

func (b onGet) Get(ctx context.Context, key string) ([]byte, objstore.Version, error) {
	if key == b.key {
		b.before()
	}
	return b.Bucket.Get(ctx, key)
}

// A silent source can hold up a start for minutes after it has read the requests.
func TestADropThatIsCanceledDuringASlowStartHasNoEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startShop(t, takesViews)
		s.connect().do(big)
		s.stop()
		submit := func(action request.Action) request.Request {
			newest := func(context.Context) (*pb.Manifest, error) { return s.manifest(), nil }
			r, err := request.Clients.Submit(t.Context(), s.store, newest, request.Request{Action: action})
			if err != nil {
				t.Fatal(err)
			}
			return r
		}
		drop := submit(request.Action{Statements: []request.Statement{{Text: "drop materialized view shop.big"}}})
		slow := onGet{s.store.Bucket, s.store.Paths.Attempts(), func() {
			time.Sleep(time.Minute)
			submit(request.Action{Cancel: drop.ID})
		}}
		if err := s.runOnce(func(o *run.Options) { o.Store = slow }); err != nil {
			t.Fatal(err)
		}
		if !s.plan().Script.ClientViews()["big"] || !request.Clients.IsSettled(s.manifest(), drop) {
			t.Errorf("the view is gone, or the request is pending: %v", s.manifest().Instance.Outcomes)
		}
	})
}
