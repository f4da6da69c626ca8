package lane

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot/connectors"
)

// A source that knows only the time by which it is behind still has a lag in rows.
func TestLagFromTimeOnly(t *testing.T) {
	var s splitLag
	now := time.Unix(1000, 0)
	step := func(read int64, behind time.Duration, want int64) {
		t.Helper()
		now = now.Add(time.Second)
		if l := s.complete(now, read, connectors.Lag{Rows: -1, Bytes: -1, Behind: behind}); l.Rows != want {
			t.Errorf("%s behind after %d rows, the lag is %d rows, want %d", behind, read, l.Rows, want)
		}
	}
	step(0, 10*time.Second, -1)
	step(300, 8*time.Second, 800)  // 3 seconds of arrivals in one second: 100 rows per second
	step(300, 9*time.Second, 900)  // it has read nothing
	step(1200, 1*time.Second, 100) // catching up
	step(1400, 0, 0)
	if l := s.complete(now, 5, connectors.Lag{Rows: -1, Bytes: 7, Behind: -1}); l.Rows != -1 || l.Bytes != 7 {
		t.Errorf("an unknown lag became %+v", l)
	}
}
