package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/plan"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

// joinTrees has the FROM clauses of delta joins, with the number of arrangements that each needs besides the tables.
var joinTrees = map[string]struct {
	from         string
	arrangements int
}{
	"inner": {"f join d on d.id = f.a join e on e.id = f.b join g on g.id = f.c and g.v < f.v where d.v + e.v > 2", 3},
	"outer": {"f left join d on d.id = f.a left join e on e.id = f.b left join g on g.id = f.c and g.v > 2", 4},
	"existence": {"f join d on d.id = f.a where exists (select from e where e.a = f.b) " +
		"and not exists (select from g where g.a = f.c and g.s = f.s)", 5},
	"one table in three roles": {"f join d on d.id = f.a left join d x on x.id = f.b left join d y on y.id = f.id", 2},
	"snowflake": {"f left join d on d.id = f.a left join e on e.id = d.a left join g on g.id = f.b " +
		"left join f parent on parent.id = f.c", 4},
	"cycle":          {"f join d on d.id = f.a join e on e.id = f.b join g on g.id = d.a and g.v = e.v", 3},
	"one reference":  {"f join d on d.id = f.a left join e on e.id = f.a join g on g.id = d.id", 1},
	"many matches":   {"f join d on d.id = f.a left join e on e.a = f.b join g on g.b = d.c", 5},
	"an aggregation": {"f join d on d.id = f.a join (select a, max(v) v from e group by 1) m on m.a = f.b where m.v > d.v", 3},
	"facts without a key": {"(select id % 5 id, a, b, c, v from log) f join d on d.id = f.a left join e on e.id = f.b " +
		"join g on g.id = f.c", 4},
}

func TestATreeOfJoinsStoresNoIntermediateResults(t *testing.T) {
	tier.Integration(t)
	for name, c := range joinTrees {
		t.Run(name, func(t *testing.T) {
			w, r := newWarehouse(t), rand.New(rand.NewPCG(2, 0))
			w.views["v"] = "select f.id, f.v, d.s from " + c.from
			for step := range 5 {
				w.changeRandomly(r, 60>>step)
				w.options.Lanes, w.options.Memory = 1+step%3, int64(step%2*2)
				w.play()
				w.check()
			}
			w.expectState(c.arrangements, 0)
		})
	}
}

// Without shared indexes, the tables themselves cannot serve.
func TestOnlyALargeTreeOfJoinsGetsIndexesOfItsOwn(t *testing.T) {
	w, r := newWarehouse(t), rand.New(rand.NewPCG(2, 0))
	w.options.DisableRules = []string{plan.SharedIndexRule}
	w.views["large"] = "select f.id, f.v, d.s from " + joinTrees["inner"].from
	w.views["small"] = "select f.id, d.s, e.v from f join d on d.id = f.a join e on e.id = f.b"
	w.step(r)
	w.step(r)
	w.expectState(7, 2)
}

// The step of the facts, and the rows that one change of a dimension revises, do not fit into memory.
func TestOneChangeOfADimensionRevisesManyFacts(t *testing.T) {
	tier.Integration(t)
	const facts = 70_000
	w := newWarehouse(t)
	w.options.Lanes, w.options.Memory = 1, 8<<20
	w.views["v"] = `select d.s, count(*) n, sum(f.id * e.v * g.v) v
		from f join d on d.id = f.a join e on e.id = f.b join g on g.id = f.c group by 1`
	ids, rows := make([]int, facts), make([]string, facts)
	for i := range ids {
		ids[i], rows[i] = i, fmt.Sprint("0 0 ", i%2)
	}
	w.change("f", ids, rows...)
	w.change("log", []int{0}, "0")
	for _, table := range []string{"d", "e", "g"} {
		w.change(table, []int{0, 1}, `0 0 0 1 "x"`, `0 0 0 2 "y"`)
	}
	w.play()
	w.change("d", []int{0}, `0 0 0 1 "z"`)
	w.change("g", []int{1}, `0 0 0 3 "z"`)
	w.play()
	w.check()
}

// A running job reads the runs of its indexes while their owners merge, evict and spill them. Each start adds
// views, whose backfills run while the tables change.
func TestDeltaJoinsOfARunningJob(t *testing.T) {
	tier.Integration(t)
	for name, memory := range map[string]int64{"resident": 0, "paged": 1 << 20} {
		t.Run(name, func(t *testing.T) {
			w, r := newWarehouse(t), rand.New(rand.NewPCG(13, 0))
			w.facts = 3000
			w.changeRandomly(r, 4000)
			options := w.options
			options.UntilIdle, options.Checkpoint, options.Memory = false, time.Millisecond, memory
			for start, names := range [][]string{{"inner", "existence"}, {"outer", "cycle"}, {"snowflake", "an aggregation"}} {
				for _, name := range names {
					w.views[strings.ReplaceAll(name, " ", "_")+"_view"] =
						"select d.s, count(*) n, sum(f.id) i, sum(f.v * d.v) v from " + joinTrees[name].from + " group by 1"
				}
				options.Lanes = 1 + start
				ctx, stop := context.WithCancel(t.Context())
				stopped, script := make(chan error, 1), strings.ReplaceAll(w.script(), "'1s'", "'5ms'")
				go func() {
					_, err := run.Run(ctx, sqljob.Parse("shop.sql", script, nil), options)
					stopped <- err
				}()
				for range 6 {
					epoch := w.epoch()
					w.change("d", []int{r.IntN(8)}, fmt.Sprint(r.IntN(8), " 1 2 ", r.IntN(1000), ` "x"`))
					w.changeRandomly(r, 1+r.IntN(30))
					tier.Wait(t, "a commit", func() bool { return len(stopped) > 0 || w.epoch() > epoch })
				}
				tier.Wait(t, "the views", func() bool { return len(stopped) > 0 || (w.manifest().Build == nil && w.difference() == "") },
					w.difference)
				stop()
				if err := <-stopped; !errors.Is(err, context.Canceled) {
					t.Fatal(err)
				}
			}
		})
	}
}

// The stored tables lack columns of the later views, so the job reads them again. Meanwhile the new indexes of the
// facts are filled from the stored rows, or from the second source of f.
func TestALaterDeltaJoinWaitsForItsIndexes(t *testing.T) {
	w, r := newWarehouse(t), rand.New(rand.NewPCG(14, 0))
	const from = " from f join d on d.id = f.a left join e on e.id = f.b"
	w.views["tables"] = "select f.id, f.a, f.b, d.c, e.s from f, d, e where d.id = 1 and e.id = 1"
	w.step(r)
	w.views["dimensions"] = "select f.id, d.s, e.v" + from
	w.step(r)
	w.views["facts"] = "select f.id, f.v, d.s, e.v w" + from
	w.step(r)
	w.step(r)
	// Each source of f has its own indexes, because the sources may be at different positions.
	if names := w.tables(plan.KindArrange); len(names) != 4 {
		t.Errorf("the job has the arrangements %q, want 4", names)
	}
}
