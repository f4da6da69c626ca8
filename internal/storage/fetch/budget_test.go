package fetch

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/internal/base/clock"
	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// GETs and bytes in flight stay within the budget, no matter how many callers there are.
// In virtual time, a GET completes only after every other caller has started or blocked.
func TestBudget(t *testing.T) { synctest.Test(t, testBudget) }

func testBudget(t *testing.T) {
	var mu sync.Mutex
	var now, most, bytesNow, bytesMost int64
	s := newStore(t, nil, 400*page)
	b := &watched{store: s, during: func(n, d int64) {
		mu.Lock()
		defer mu.Unlock()
		now, bytesNow = now+d, bytesNow+d*n
		most, bytesMost = max(most, now), max(bytesMost, bytesNow)
	}}
	f := fetcher(t, b, Options{InFlight: 3, Bytes: 10 * page, Gap: -1})
	var wg sync.WaitGroup
	for g := range int64(8) {
		wg.Go(func() {
			var ranges []Range
			for i := range int64(12) {
				ranges = append(ranges, Range{Object: "packs/0", Off: (g*12+i)*4*page + g, N: (1 + i%3) * page})
			}
			got, err := f.Fetch(t.Context(), ranges)
			if err != nil {
				t.Error(err)
				return
			}
			s.check(t, ranges, got)
		})
	}
	wg.Wait()
	if most > 3 || bytesMost > 10*page || most < 2 {
		t.Errorf("%d GETs and %d bytes at a time", most, bytesMost)
	}
	if st := f.Stats(); st.Gets != 96 || st.Waits == 0 {
		t.Errorf("%+v", st)
	}
	if _, err := f.Fetch(t.Context(), []Range{{"packs/0", 0, 200 * page, 0}}); err != nil {
		t.Errorf("a GET of more than the budget: %v", err)
	}
}

// watched tracks the GETs in flight.
type watched struct {
	*store
	during func(bytes, change int64)
}

func (w *watched) GetRange(ctx context.Context, key string, off, n int64) ([]byte, error) {
	w.during(n, 1)
	defer w.during(n, -1)
	time.Sleep(time.Millisecond)
	return w.store.GetRange(ctx, key, off, n)
}

// The rate limit applies in the time of the fetcher's clock.
func TestRate(t *testing.T) {
	clk := newClock()
	began := clk.Now()
	s := newStore(t, nil, 100*page)
	f := fetcher(t, s, Options{PerSecond: 10, InFlight: 4, Clock: clk, Gap: -1})
	for i := range int64(34) {
		if _, err := f.Fetch(t.Context(), []Range{{"packs/0", 2 * i * page, 10, 0}}); err != nil {
			t.Fatal(err)
		}
	}
	if took := clk.Now().Sub(began); took < 2999*time.Millisecond || took > 3001*time.Millisecond {
		t.Errorf("34 GETs at 10 a second, the first 4 at once, take %v", took)
	}
	if st := f.Stats(); st.Throttled != 30 {
		t.Errorf("%+v", st)
	}
}

// manual is a clock that advances when a caller sleeps.
type manual struct {
	clock.Clock
	mu  sync.Mutex
	now time.Time
}

func newClock() *manual { return &manual{now: time.Unix(1000, 0)} }

func (m *manual) Now() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.now
}

func (m *manual) advance(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.now = m.now.Add(d)
}

func (m *manual) Sleep(_ context.Context, d time.Duration) error {
	m.advance(d)
	return nil
}
