package lane

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/base/clock"
)

func TestMeterTellsWorkFromWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMeter(clock.Real(), 0)
		_, before := m.utilization(meterReading{}, time.Now())
		time.Sleep(500 * time.Millisecond) // working
		m.begin(forInput)
		time.Sleep(300 * time.Millisecond)
		m.end()
		m.begin(forBackpressure)
		time.Sleep(200 * time.Millisecond)
		got, before := m.utilization(before, time.Now()) // during a wait
		if want := (utilization{busy: 0.5, blocked: 0.2}); got != want {
			t.Errorf("in the first second: %+v, want %+v", got, want)
		}
		time.Sleep(time.Second)
		if got, before = m.utilization(before, time.Now()); got != (utilization{blocked: 1}) {
			t.Errorf("in a second without room downstream: %+v, want blocked", got)
		}
		time.Sleep(250 * time.Millisecond)
		m.end()
		time.Sleep(750 * time.Millisecond)
		if got, before = m.utilization(before, time.Now()); got != (utilization{busy: 0.75, blocked: 0.25}) {
			t.Errorf("in a second that began with a wait of 250 ms: %+v, want 0.75 and 0.25", got)
		}
		m.begin(forRateLimit)
		time.Sleep(time.Second)
		if got, _ = m.utilization(before, time.Now()); got != (utilization{busy: 1, throttled: 1}) {
			t.Errorf("in a second under the rate limit: %+v, want busy and throttled", got)
		}
	})
}

func TestArrivalsTellForHowLongRowsWait(t *testing.T) {
	var a arrivals
	at := func(s int) time.Time { return time.Unix(int64(s), 0) }
	if _, ok := a.note(at(0), 0, 50); ok {
		t.Error("the wait of rows that were there at the start is known, want unknown")
	}
	for s := 1; s <= 10; s++ { // 50 rows wait at first; each second ten arrive and five are read
		_, ok := a.note(at(s), int64(5*s), int64(50+10*s-5*s))
		if ok != (s == 10) { // the first 50 have been read
			t.Errorf("after %d s: the wait is known: %v", s, ok)
		}
	}
	if d, ok := a.note(at(20), 110, 140); !ok || d != 14*time.Second {
		t.Errorf("row 111 has waited for %v, %v; want 14 s, because it came after second 6", d, ok)
	}
	if d, ok := a.note(at(21), 260, 0); !ok || d != 0 {
		t.Errorf("with all rows read: %v, %v, want 0", d, ok)
	}
	if d, ok := a.note(at(25), 260, 7); !ok || d != 4*time.Second {
		t.Errorf("four seconds after all rows were read: %v, %v, want 4 s", d, ok)
	}
}

func TestArrivalsAreBounded(t *testing.T) {
	var a arrivals
	for s := range 10 * maxArrivals {
		d, ok := a.note(time.Unix(int64(s), 0), 10, int64(s)) // nothing more is read
		if want := time.Duration(s) * time.Second; !ok || d != want {
			t.Fatalf("after %d s: %v, %v, want %v", s, d, ok, want)
		}
	}
	if n := len(a.seen); n > maxArrivals {
		t.Errorf("%d arrivals are kept, want %d at most", n, maxArrivals)
	}
}

// An operator's time is that without the operators behind it, and without waits.
func TestTimeOfOperators(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMeter(clock.Real(), base.NoTime)
		s := &scope{meter: m}
		var first, second atomic.Int64
		leave := s.enter(call{time: &first})
		time.Sleep(time.Second)
		leaveInner := s.enter(call{time: &second})
		time.Sleep(10 * time.Second)
		if got := time.Duration(m.timeOf(&second, time.Now())); got != 10*time.Second {
			t.Errorf("during its call, the operator has taken %s, want 10s", got)
		}
		m.begin(forBackpressure)
		time.Sleep(100 * time.Second)
		if got := time.Duration(m.timeOf(&second, time.Now())); got != 10*time.Second {
			t.Errorf("during a wait, the operator has taken %s, want 10s", got)
		}
		m.end()
		time.Sleep(10 * time.Second)
		leaveInner()
		time.Sleep(time.Second)
		leave()
		time.Sleep(1000 * time.Second)
		if a, b := time.Duration(first.Load()), time.Duration(second.Load()); a != 2*time.Second || b != 20*time.Second {
			t.Errorf("the operators took %s and %s, want 2s and 20s", a, b)
		}
	})
}
