package memlimit

import "testing"

func TestGrowthPercent(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		name          string
		live, scanned uint64
		want          int
	}{
		{"before the first collection", 0, 0, 100},
		{"a small heap", 100 * mib, 0, 100},
		{"many pointers", 4000 * mib, 2000 * mib, 100},
		{"some pointers", 3200 * mib, 200 * mib, 50},
		{"no pointers", 256 * mib, 0, 50},
		{"a large heap without pointers", 8000 * mib, 0, 20},
	} {
		if got := growthPercent(c.live, c.scanned); got != c.want {
			t.Errorf("%s: the heap may grow by %d %%, want %d", c.name, got, c.want)
		}
	}
}
