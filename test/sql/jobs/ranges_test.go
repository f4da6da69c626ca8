package jobs_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// randomRangeJoin returns a join on inequalities.
func randomRangeJoin(r *rand.Rand) string {
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	on := pick("", "", "y.a = x.a and ", "y.s is not distinct from x.s and ", "y.a + 1 = x.b and ") + pick(
		"y.v < x.v", "x.b <= y.v", "not y.v > x.c", "y.s >= x.s", "y.v > x.v / 2.0", "y.v::float8 / 2 >= x.v",
		"x.v between y.b and y.c", "y.id between x.v - 1 and x.v + 1", "x.b < y.v and y.c <= x.v",
		"x.s between y.s and y.s || 'z'", "x.id <> y.id and x.v >= y.c and x.v < coalesce(y.v, 99) and x.b + y.b > 3",
	)
	left, right := pick("f", "f", "log", "timed"), pick("f", "d", "log", "timed_log")
	kind := pick("join", "left join", "full join", "exists", "not exists", "not exists")
	if strings.HasSuffix(kind, "join") {
		return fmt.Sprintf("select x.id, y.v from %s x %s %s y on %s", left, kind, right, on)
	}
	return fmt.Sprintf("select id, s from %s x where %s (select from %s y where %s)", left, kind, right, on)
}

// randomWindowFilter returns a filter on aggregates over whole partitions.
func randomWindowFilter(r *rand.Rand) string {
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	const form = "select id, %s from (select *, %s over w m, count(*) over w n from %s window w as (%s)) x where %s"
	return fmt.Sprintf(form,
		pick("v", "m", "n"),
		pick("avg(v)", "max(v)", "min(b)", "sum(c) filter (where v > 5)", "count(s)", "var_pop(v)"),
		pick("f", "log", "(select f.*, d.v w from f left join d on d.id = f.a) j",
			"(select * from f where to_timestamp(c * 1e9) < now()) past"),
		pick("", "partition by a", "partition by s, c / 3", "partition by a::numeric / 2"),
		pick("v > m", "v = m", "m is null", "v between m - 1 and n", "n > 3 and v <= 1.5 * m",
			"a > 2 and (v < m or n = 1)"))
}

// The oracle, a query that runs once, tests all pairs, and has a window operator.
func TestRandomComparisons(t *testing.T) {
	tier.Integration(t)
	for seed := range uint64(*joinSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w, r := newWarehouse(t), rand.New(rand.NewPCG(seed, 1))
			w.changeRandomly(r, 40)
			for step := range 4 {
				for range 6 >> step {
					w.views[fmt.Sprint("join_", r.IntN(8))] = randomRangeJoin(r)
					w.views[fmt.Sprint("window_", r.IntN(4))] = randomWindowFilter(r)
				}
				w.options.Lanes, w.options.Memory = 1+r.IntN(3), int64(r.IntN(2)*2)
				w.play()
				w.check()
				w.changeRandomly(r, 1+r.IntN(10))
			}
		})
	}
}

// The aggregate does not read the invalid column, but a window would not have counted its row.
func TestARowWithAnInvalidValueIsInNoPartition(t *testing.T) {
	w := newWarehouse(t)
	w.options.MaxBad = 1
	w.views["v"] = "select id, c from f qualify v >= max(v) over (partition by a)"
	w.change("f", []int{1, 2}, "1 0 5 10", `1 0 "five" 20`)
	w.play()
	if got := w.ask("select * from shop.v"); got != "1,5" {
		t.Errorf("the view has %q, want only the valid row", got)
	}
}
