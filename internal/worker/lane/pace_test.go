package lane

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

func TestLimiterKeepsTheRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimiter(1000, clock.Real())
		began := time.Now()
		var wg sync.WaitGroup
		for range 2 { // lanes
			wg.Go(func() {
				for range 50 {
					for d := l.left(); d > 0; d = l.left() {
						time.Sleep(d)
					}
					l.spent(20)
				}
			})
		}
		wg.Wait()
		// The time after the last read of each lane is not waited for.
		if took := time.Since(began); took < 1940*time.Millisecond || took > 2*time.Second {
			t.Errorf("2000 rows at 1000 per second took %s", took)
		}
		if d := l.left(); d > 60*time.Millisecond {
			t.Errorf("after the last rows the next are %s away", d)
		}
	})
}

func TestLimiterSavesNothingUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLimiter(10, clock.Real())
		time.Sleep(time.Hour)
		l.spent(10)
		if d := l.left(); d != time.Second {
			t.Errorf("after an hour without reading, 10 rows at 10 per second are paid for in %s", d)
		}
	})
	if l := newLimiter(0, clock.Real()); l != nil || l.left() != 0 {
		t.Error("without a limit there is something to wait for")
	}
}

func TestChunksShortenUnderALimit(t *testing.T) {
	for rate, want := range map[int]int{0: 8192, 1: 1, 50: 1, 100: 1, 1000: 10, 819_200: 8192, 100_000_000: 8192} {
		if got := chunkRows(rate); got != want {
			t.Errorf("at %d rows per second a chunk has %d rows, want %d", rate, got, want)
		}
	}
}

func TestAligner(t *testing.T) {
	a := newAligner(3, 1)
	const s = base.Time(1_000_000)
	a.set(0, 0, 10*s)
	a.set(1, 0, 12*s)
	if a.ahead(0, 0, base.NoTime) != nil {
		t.Error("a lane that reads a split's first rows waits")
	}
	if a.ahead(0, 0, 10*s) == nil {
		t.Error("lane 0 does not wait for lane 2, which has not begun")
	}
	a.set(2, 0, 11*s)
	if a.ahead(0, 0, 10*s) != nil {
		t.Error("the lowest lane waits")
	}
	if a.ahead(1, 0, 12*s) == nil {
		t.Error("a lane two seconds ahead does not wait")
	}
	if a.ahead(2, 0, 11*s) != nil {
		t.Error("a lane within the slack waits")
	}
	a.advanced(1, 0, s)
	if a.ahead(1, 0, 12*s) != nil {
		t.Error("a lane waits that is as far ahead as two of its reads")
	}
	for range 20 {
		a.advanced(1, 0, 0)
	}
	if a.ahead(1, 0, 12*s) == nil {
		t.Error("a large read is never forgotten")
	}
	a.set(0, 0, base.EndOfTime)
	a.set(2, 0, base.EndOfTime)
	if a.ahead(1, 0, 12*s) != nil {
		t.Error("a lane waits for others that have ended")
	}
}

func TestAlignerWakesWhenTheLowestMoves(t *testing.T) {
	a := newAligner(2, 1)
	a.set(0, 0, 0)
	changed := a.ahead(1, 0, 1<<40)
	select {
	case <-changed:
		t.Fatal("the lane ahead does not wait")
	default:
	}
	a.set(0, 0, 1<<40)
	<-changed
	if a.ahead(1, 0, 1<<40) != nil {
		t.Error("a lane waits for one that has caught up")
	}
}
