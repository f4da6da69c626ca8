package timers

import (
	"testing"
	"time"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestIdleDetector(t *testing.T) {
	const timeout = 800 * time.Millisecond
	start := time.Unix(1000, 0)
	for name, c := range map[string]struct {
		asked []time.Duration // when the reader answered "nothing"
		idle  bool
	}{
		"never asked":              {nil, false},
		"asked once":               {[]time.Duration{0}, false},
		"not long enough":          {every(100*time.Millisecond, 8), false},
		"long enough":              {every(100*time.Millisecond, 9), true},
		"asked often":              {every(10*time.Millisecond, 81), true},
		"a pause, and one answer":  {[]time.Duration{0, time.Hour}, false},
		"pauses, and many answers": {every(time.Minute, 9), true},
	} {
		var s IdleDetector
		for _, at := range c.asked {
			s.RecordEmpty(start.Add(at), timeout)
		}
		if s.Idle(timeout) != c.idle {
			t.Errorf("%s: idle is %t", name, !c.idle)
		}
		if s.Idle(0) {
			t.Errorf("%s: idle without a timeout", name)
		}
	}
}

func every(d time.Duration, n int) (at []time.Duration) {
	for i := range n {
		at = append(at, time.Duration(i)*d)
	}
	return at
}
