package scaling

import (
	"math"
	"testing"
	"time"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

func TestDecide(t *testing.T) {
	// 48 partitions and four workers that read 1000 rows per second each. The rows that arrive keep
	// them busy for three quarters of the time.
	usual := Facts{At: noon, Arrival: 3000, PerWorker: 1000, Partitions: 48, Workers: 4}
	with := func(f func(*Facts)) Facts {
		x := usual
		f(&x)
		return x
	}
	caching := func(workingSet int64) Caching { return Caching{PerWorker: 100, State: 1000, WorkingSet: workingSet} }
	calm := Past{Workers: 4, Raised: noon.Add(-time.Hour), Highest: 4, Full: true}
	tests := map[string]struct {
		limits Limits
		facts  Facts
		past   Past
		want   Decision
	}{
		"steady": {facts: usual, past: calm, want: Decision{4, 4, 4, Steady}},
		"more arrives": {facts: with(func(f *Facts) { f.Arrival = 4400 }), past: calm,
			want: Decision{6, 6, 4400. / 750, Up}},
		"lag counts over 5 minutes": {facts: with(func(f *Facts) { f.Lag = 600_000 }), past: calm,
			want: Decision{6, 6, 6, Up}},
		"restart counts like lag": {facts: with(func(f *Facts) { f.Restart = 200 * time.Second }), past: calm,
			want: Decision{6, 6, 6, Up}},
		"at most doubled": {facts: with(func(f *Facts) { f.Arrival = 30_000 }), past: calm,
			want: Decision{8, 48, 40, UpLimited}},
		"one increase a minute": {facts: with(func(f *Facts) { f.Arrival = 4400 }), past: Past{
			Workers: 4,
			Raised:  noon.Add(-59 * time.Second),
			Highest: 4,
			Full:    true,
		},
			want: Decision{4, 6, 4400. / 750, UpWaits}},
		"no increase before the last one has started": {facts: with(func(f *Facts) { f.Arrival = 30_000 }),
			past: Past{Workers: 8, Raised: noon.Add(-time.Hour)},
			want: Decision{8, 48, 40, UpLimited}},
		"fewer wanted for ten minutes": {facts: with(func(f *Facts) { f.Arrival = 1500 }),
			past: Past{Workers: 4, Highest: 2, Full: true}, want: Decision{2, 2, 2, Down}},
		"down to the maximum of ten minutes": {facts: with(func(f *Facts) { f.Arrival = 1500 }),
			past: Past{Workers: 4, Highest: 3, Full: true},
			want: Decision{3, 2, 2, Down}},
		"fewer wanted, ten minutes not known": {facts: with(func(f *Facts) { f.Arrival = 1500 }),
			past: Past{Workers: 4, Highest: 2}, want: Decision{4, 2, 2, DownWaits}},
		"more wanted recently": {facts: with(func(f *Facts) { f.Arrival = 1500 }), past: calm,
			want: Decision{4, 2, 2, DownWaits}},
		"fewer could not cache the working set": {facts: with(func(f *Facts) { f.Arrival, f.Caching = 700, caching(290) }),
			past: Past{Workers: 4, Highest: 1, Full: true}, want: Decision{4, 4, 700. / 750, CacheLimited}},
		"the working set outgrows the caches": {facts: with(func(f *Facts) { f.IsWarm, f.Caching = true, caching(440) }),
			past: Past{Workers: 4, Ceiling: Ceiling{4, NoGain}}, want: Decision{6, 6, 4, Up}},
		"the first reads after a restart": {facts: with(func(f *Facts) { f.Caching = caching(440) }), past: calm,
			want: Decision{4, 4, 4, Steady}},
		"large state that memory may hide": {facts: with(func(f *Facts) { f.Arrival, f.Caching = 700, caching(0) }),
			past: Past{Workers: 4, Highest: 1, Full: true}, want: Decision{2, 2, 700. / 750, Down}},
		"large state without input": {facts: with(func(f *Facts) { f.Arrival, f.Caching = 0, caching(0) }),
			past: Past{Workers: 4, Highest: 1, Full: true}, want: Decision{1, 1, 0, Down}},
		"partitions move": {facts: with(func(f *Facts) { f.Moving, f.Arrival = true, 9000 }),
			past: calm, want: Decision{4, 4, 0, Moving}},
		"no measurements": {facts: with(func(f *Facts) { f.Stale, f.Arrival, f.Workers = true, 0, 0 }), past: calm,
			want: Decision{4, 4, 0, Stale}},
		"unknown rate of a worker": {facts: with(func(f *Facts) { f.PerWorker = 0 }), past: calm,
			want: Decision{4, 4, 0, Unknown}},
		"first decision keeps the running workers": {facts: with(func(f *Facts) { f.PerWorker = 0 }),
			want: Decision{4, 4, 0, Unknown}},
		"no arrivals": {facts: with(func(f *Facts) { f.Arrival = 0 }), past: Past{Workers: 4, Highest: 1, Full: true},
			want: Decision{1, 1, 0, Down}},
		"minimum": {limits: Limits{Min: 3}, facts: with(func(f *Facts) { f.Arrival = 0 }),
			past: Past{Workers: 4, Highest: 3, Full: true},
			want: Decision{3, 3, 0, Down}},
		"maximum": {limits: Limits{Max: 5},
			facts: with(func(f *Facts) { f.Arrival = 30_000 }), past: calm, want: Decision{5, 5, 40, Up}},
		"maximum below the running workers": {limits: Limits{Max: 2}, facts: usual, past: Past{Workers: 4},
			want: Decision{2, 2, 4, Steady}},
		"too few partitions": {facts: with(func(f *Facts) { f.Arrival, f.Partitions, f.Behind = 30_000, 4, true }),
			past: calm, want: Decision{4, 4, 40, PartitionLimited}},
		"one worker for each partition": {facts: with(func(f *Facts) { f.Arrival, f.Partitions = 30_000, 6 }),
			past: calm, want: Decision{6, 6, 40, Up}},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			got := Decide(c.limits, c.facts, c.past)
			if math.Abs(got.Required-c.want.Required) > 1e-9 {
				t.Errorf("required %v, want %v", got.Required, c.want.Required)
			}
			got.Required = c.want.Required
			if got != c.want {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
		})
	}
}

func TestSnap(t *testing.T) {
	tests := []struct {
		required   float64
		partitions int
		want       int
	}{
		{0, 48, 1}, {1, 48, 1}, {1.01, 48, 2}, {2.5, 48, 3}, {4.1, 48, 6}, {6.1, 48, 8},
		{9, 48, 12},  // 10 would suffice, with 4 or 5 partitions each
		{13, 48, 16}, // 3 partitions each
		{16.5, 48, 24},
		{24.5, 48, 48}, {100, 48, 48},
		{2, 47, 3}, // 47 is prime: only 1 and 47 workers have equal shares
		{2.5, 1024, 3}, {5.5, 1024, 6}, {10.5, 1024, 11}, {44.5, 1024, 45},
		{5, 7, 7}, {1.5, 1, 1}, {math.Inf(1), 8, 8}, {math.NaN(), 8, 1},
	}
	for _, c := range tests {
		if got := Snap(c.required, c.partitions); got != c.want {
			t.Errorf("Snap(%v, %d) = %d, want %d", c.required, c.partitions, got, c.want)
		}
	}
}

// For all inputs, the busiest worker has no more partitions than an ideal worker would.
func TestSnapIsBalanced(t *testing.T) {
	for partitions := 1; partitions <= 130; partitions++ {
		for required := 0.3; required < float64(partitions); required += 0.37 {
			n := Snap(required, partitions)
			if n < 1 || n > partitions {
				t.Fatalf("Snap(%v, %d) = %d", required, partitions, n)
			}
			busiest := (partitions + n - 1) / n
			if float64(busiest) > float64(partitions)/max(1, required) {
				t.Errorf("Snap(%v, %d) = %d: the busiest worker has %d partitions, more than an even share of %v",
					required, partitions, n, busiest,
					float64(partitions)/required)
			}
		}
	}
}
