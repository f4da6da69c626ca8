package jobs_test

import (
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// Virtual time begins on January 1, 2000.
func TestShortRunsCatchUpWithTheClock(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		w, r := newWarehouse(t), rand.New(rand.NewPCG(1, 2))
		add := func(name, query string) {
			w.views[name] = strings.ReplaceAll(query, "DUE", "(timestamptz '2000-01-01 00:30' + v * interval '11 hours')")
		}
		add("recent", "select id, s from f where DUE between now() - interval '1 day' and now()")
		add("counts", "select a, count(*) filter (where DUE < now()) late, count(*) from log group by a")
		add("daily", "select g::date, count(id) from generate_series(now() - interval '2 days', now(), '1 day') g "+
			"left join d on DUE::date = g::date group by 1")
		for step := range 9 {
			if step == 4 {
				add("ages", "select id, current_date - DUE::date age from f")
				w.options.Memory = 2 // so that all state is evicted
			}
			if step%2 == 0 { // the other runs have no input
				w.changeRandomly(r, 20)
			}
			w.play()
			w.check()
			time.Sleep(13 * time.Hour)
		}
	})
}

func TestAJobWhoseInputHasEndedFollowsTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWarehouse(t)
		w.views["today"] = "select current_date"
		for _, want := range []string{"2000-01-01", "2000-01-02"} {
			w.play()
			if got := w.ask("table shop.today"); got != want {
				t.Fatalf("got %s, want %s", got, want)
			}
			time.Sleep(25 * time.Hour)
		}
	})
}
