package jobs_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/run"
	"github.com/sabot-stream/sabot/sqljob"
)

func TestRecursiveViewsFollowChanges(t *testing.T) {
	tier.Integration(t)
	w, r := newWarehouse(t), rand.New(rand.NewPCG(1, 2))
	w.views["reachable"] = "with recursive r (x, y) as (select id, a from d union " +
		"select x, d.a from r join d on d.id = y) select * from r"
	// The branches of these unions differ in whether they have an event time.
	w.views["timed_up"] = "with recursive r (n) as (select a from timed_log union all select n - 2 from r where n > 0) table r"
	w.views["mixed"] = "select a from timed_log union all select a from log union all select distinct a from timed"
	for step := range 5 {
		if step == 2 {
			w.views["paths"] = "with recursive p as (select id, array[id] path from e where a is null or a < 2 union all " +
				"select e.id, path || e.id from e join p on e.a = p.id where e.id <> all (path)) select * from p"
		}
		w.changeRandomly(r, 6)
		w.play()
		w.check()
	}
}

func TestATooDeepRecursionStopsTheJob(t *testing.T) {
	tier.Integration(t)
	for _, union := range []string{"union", "union all"} {
		t.Run(union, func(t *testing.T) {
			w := newWarehouse(t)
			// The condition hides the rows of the level that is too deep, but not those below it.
			w.views["below"] = "with recursive r as (select id from d where a is null " + union +
				" select d.id from d join r on d.a = r.id) select id from r where id <> 3"
			play := func(depth int, wantError bool, want string) {
				t.Helper()
				script := fmt.Sprintf("set max_depth = %d; set max_bad = '100%%';\n%s", depth, w.script())
				_, err := run.Run(t.Context(), sqljob.Parse("shop.sql", script, nil), w.options)
				if (err != nil) != wantError || (wantError && !strings.Contains(err.Error(), "WITH (max_depth = 4)")) {
					t.Fatalf("with the depth %d, got the error %v", depth, err)
				}
				if got := w.ask("table shop.below"); got != want {
					t.Fatalf("the view has %q, want %q", got, want)
				}
			}
			w.change("d", []int{0, 1, 2}, "null", "0", "1")
			play(2, false, "0 1 2")
			w.change("d", []int{3, 4, 5}, "2", "3", "0")
			play(2, true, "0 1 2")
			w.change("d", []int{3}, "0")
			play(2, false, "0 1 2 4 5")
			w.change("d", []int{6, 7}, "4", "6")
			play(2, true, "0 1 2 4 5")
			play(4, false, "0 1 2 4 5 6 7")
		})
	}
}
