package jobs_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/operators/aggfunc"
	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// The second view adds the arrangements. The third replays them, and so does the first when it is rebuilt.
func TestJoinsOfEachShapeAreShared(t *testing.T) {
	tier.Integration(t)
	for name, c := range map[string]struct {
		from         string
		arrangements int
	}{
		"full":                {"f x full join d y on y.id = x.a", 1},
		"full, of a stream":   {"log x full join (select * from d where v > 2) y on y.a = x.a", 3},
		"full, an empty side": {"(select * from d where v > 9) x full join e y on y.id = x.a", 2},
		"self":                {"f x join f y on y.a = x.a and x.v <> y.v", 1},
		"self, of a stream":   {"log x join log y on y.a = x.a", 1},
		"self, full":          {"f x full join f y on y.a = x.a", 2},
		"self, left":          {"d x left join d y on y.v = x.v and y.s = x.s", 1},
		"function":            {"f x join d y on upper(y.s) = upper(x.s) and y.id = x.a", 1},
		"arithmetic":          {"f x left join d y on y.id = x.a + 1 where x.c > 1", 1},
		"conversion":          {"f x join d y on y.id::numeric = x.a", 2},
		"null-safe":           {"f x join d y on y.a is not distinct from x.a", 2},
		"key of a subquery":   {"(select v, a % 4 k from f) x join d y on y.id = x.k", 1},
		"key of a join":       {"f x join e on e.id = x.b join d y on y.id = (x.a + e.a) % 8", 4},
		"watermarks":          {"timed_log x join timed y on y.id = x.a and y.at < x.at", 2},
		"timed streams":       {"timed_log x left join timed_log y on y.a = x.c", 2},
	} {
		t.Run(name, func(t *testing.T) {
			w, r := newWarehouse(t), rand.New(rand.NewPCG(7, 0))
			w.options.DisableRules = []string{plan.EagerAggregationRule}
			for i, view := range []string{"first", "second", "third", "third"} {
				w.views[view] = "select x.v, y.v w from " + c.from
				w.options.Lanes, w.options.Memory = 1+i%3, int64(i/2*2)
				w.options.Rebuild = nil
				if i == 2 {
					w.options.Rebuild = []string{"first"}
				}
				w.step(r)
			}
			w.expectState(c.arrangements, 0)
		})
	}
}

// The dimensions of these views pass different numbers of joins, and only one view needs each of
// those.
func TestFactsAreStoredOnceForAllTheirDimensions(t *testing.T) {
	tier.Integration(t)
	w, r := newWarehouse(t), rand.New(rand.NewPCG(12, 0))
	const lines = "(select from f where f.a = d.id and f.v > d.v and f.s <> 'x')"
	w.views["plain"] = "select f.v, d.s from f join d on d.id = f.a"
	w.views["snowflake"] = "select f.v, e.s from f join d on d.id = f.a join e on e.id = d.b where e.v > 1"
	w.views["matched"] = "select id, s from d where exists " + lines
	for i := range 4 {
		if i == 2 {
			w.views["unmatched"] = "select id, s from d where c > 1 and not exists " + lines
			w.views["other"] = "select f.v, g.s from f join d on d.id = f.a join g on g.id = d.c"
			delete(w.views, "snowflake")
		}
		w.options.Lanes, w.options.Memory = 1+i%3, int64(i%2*2)
		w.step(r)
		isOfFacts := func(name string) bool { return strings.HasPrefix(name, "f_by_") }
		facts := slices.DeleteFunc(w.tables(plan.KindArrange), func(name string) bool { return !isOfFacts(name) })
		// The ordinary joins find the rows of d that have a match.
		if joins := w.tables(plan.KindJoin); len(facts) != 1 || len(joins) != 2*(1+i/2) {
			t.Fatalf("step %d: the job has the arrangements %q of the facts, and the join tables %q", i, facts, joins)
		}
	}
}

// No key is declared, and the joined values repeat on both sides.
func TestTablesWithoutKeysAreAggregatedEagerly(t *testing.T) {
	tier.Integration(t)
	for _, from := range []string{"log x join log y", "f x left join log y", "log y left join log x"} {
		t.Run(from, func(t *testing.T) {
			w, r := newWarehouse(t), rand.New(rand.NewPCG(11, 0))
			w.views["v"] = "select y.s, count(*), count(x.c) c, sum(x.v) from " + from + " on y.c = x.a group by 1"
			for i := range 3 {
				w.options.Lanes, w.options.Memory = 1+i, int64(i/2*2)
				w.step(r)
			}
			if tables := w.tables(aggfunc.GroupsTable); len(tables) != 2 {
				t.Errorf("the job has the aggregations %q, want a partial and a final one", tables)
			}
		})
	}
}

// The stages of these arrangements have different watermarks when the last view joins them.
func TestALaterJoinOfTimedArrangements(t *testing.T) {
	w, r := newWarehouse(t), rand.New(rand.NewPCG(8, 0))
	for _, view := range []string{"a", "b"} {
		w.views[view+"1"] = "select x.v, y.a from timed_log x join timed_log y on y.v = x.a"
		w.views[view+"2"] = "select x.v, y.s from timed x join timed y on y.id = x.a"
	}
	w.step(r)
	w.views["both"] = "select x.v, y.s from timed_log x join timed y on y.id = x.a"
	w.step(r)
	w.step(r)
	w.expectState(4, 0)
}

// These joins discard old rows.
func TestJoinsThatCompareEventTimesStayPrivate(t *testing.T) {
	w, r := newWarehouse(t), rand.New(rand.NewPCG(9, 0))
	for _, view := range []string{"a", "b"} {
		w.views[view] = "select x.v from timed_log x join timed_log y on y.c = x.a and y.at <= x.at"
	}
	w.changeRandomly(r, 5)
	w.play()
	if shared := w.tables(plan.KindArrange); len(shared) > 0 {
		t.Errorf("the job has the arrangements %q", shared)
	}
}

func TestAKeyFailsForTheSameRowsIfItIsShared(t *testing.T) {
	shared, r := newWarehouse(t), rand.New(rand.NewPCG(10, 0))
	shared.options.MaxBad = 1
	private := *shared
	private.bucket = mem.New()
	private.options.Store, private.options.DisableRules = private.bucket, []string{plan.SharedIndexRule}
	for name, from := range map[string]string{
		"plain":   "f join d on d.id = 7 / f.a",
		"guarded": "f join d on d.id = 7 / f.a where f.a > 0",
		"padded":  "f left join d on 7 / d.a = 7 / f.a",
		"full":    "f full join d on 7 / d.a = f.a",
	} {
		shared.views[name+"1"], shared.views[name+"2"] = "select f.id, d.s from "+from, "select d.s, f.id from "+from
	}
	for range 3 {
		shared.changeRandomly(r, 40)
		shared.play()
		private.play()
		for name := range shared.views {
			if got, want := shared.ask("select * from shop."+name), private.ask("select * from shop."+name); got != want {
				t.Errorf("the view %s has\n%s\nwant\n%s", name, got, want)
			}
		}
	}
	if joins := shared.tables(plan.KindJoin); len(joins) > 0 {
		t.Errorf("the job has the private joins %q", joins)
	}
}
