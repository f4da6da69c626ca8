package scaling

import (
	"testing"
	"time"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestBottleneckStopsTheRise(t *testing.T) {
	for kind, reason := range map[Bottleneck]string{HotKey: "hot-key", SingleSplit: "single-split"} {
		tracker := NewTracker(Limits{})
		var last Status
		observe := func(second int64, b Bottleneck) {
			last = tracker.Observe(Sample{
				At:         noon.Add(time.Duration(second) * time.Second),
				Rows:       1000 * second,
				Lag:        9000 * second,
				Busy:       1.5,
				Partitions: 1024,
				Workers:    4,
				Bottleneck: b,
			})
		}
		for second := range int64(300) {
			if second%10 == 9 { // the lane pauses now and then
				observe(second, NoBottleneck)
			} else {
				observe(second, kind)
			}
		}
		if last.Workers != 4 || last.Wanted != 4 || last.Required < 20 || last.Reason.String() != reason {
			t.Errorf("got %+v, want 4 workers because of a %s", last.Decision, reason)
		}
		for second := range int64(60) {
			observe(300+second, NoBottleneck)
		}
		if last.Workers != 8 {
			t.Errorf("a minute after the %s has gone: %+v, want 8 workers", reason, last.Decision)
		}
	}
}

func TestBottleneckDoesNotStopTheFall(t *testing.T) {
	f := Facts{At: noon, Arrival: 1500, PerWorker: 1000, Partitions: 1024, Workers: 8, Bottleneck: HotKey}
	if d := Decide(Limits{}, f, Past{Workers: 8, Highest: 2, Full: true}); d.Workers != 2 || d.Reason != Down {
		t.Errorf("got %+v, want 2 workers", d)
	}
}

func TestSnapAddsNoWorkersForManyPartitions(t *testing.T) {
	for required, want := range map[float64]int{2.5: 3, 5.5: 6, 10.5: 11, 44.5: 45} {
		if got := Snap(required, 1024); got != want {
			t.Errorf("Snap(%v, 1024) = %d, want %d", required, got, want)
		}
	}
}
