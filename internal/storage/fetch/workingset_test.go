package fetch

import (
	"math/rand/v2"
	"testing"
	"time"
)

func TestWorkingSet(t *testing.T) {
	const capacity = 80_000 // the pages of a cache of 5 GB
	random := rand.New(rand.NewPCG(1, 2))
	uniform := func(pages int64) func(int64) int64 { return func(int64) int64 { return random.Int64N(pages) } }
	for _, c := range []struct {
		name      string
		perSecond int64
		seconds   int64
		page      func(n int64) int64
		want      float64
	}{
		{"a small table", 200, 60, uniform(1000), 1000},
		{"a large table, of which few pages have been read yet", 200, 120, uniform(200_000), 200_000},
		{"the same after several half-lives", 200, 2000, uniform(200_000), 200_000},
		{"a table that is too large for a cache to pay off", 200, 1200, uniform(20_000_000), 0},
		{"a single pass", 1000, 120, func(n int64) int64 { return n / 4 }, 0},
		{"hot pages among cold ones", 200, 600, func(n int64) int64 { return random.Int64N(10_000 << (n % 2 * 20)) }, 10_000},
		{"pages that are no longer read", 100, 3700, func(n int64) int64 { return n % 5000 * (1 - min(1, n/30_000)) }, 0},
	} {
		var w workingSet
		now := time.Unix(1e9, 0)
		w.reset(now)
		var got float64
		for second := range c.seconds {
			for i := range c.perSecond {
				w.add([]Range{{Object: "o", Off: 10 * c.page(second*c.perSecond+i), N: 5}}, 10, now)
			}
			now = now.Add(time.Second)
			if second%60 == 59 || second == c.seconds-1 {
				got = w.size(capacity, now)
			}
		}
		// An error below a twentieth of a cache hardly changes the number of workers.
		if margin := max(0.3*c.want, capacity/20); got < 0.7*c.want || got > c.want+margin {
			t.Errorf("%s: %.0f pages, want %.0f", c.name, got, c.want)
		}
	}
}
