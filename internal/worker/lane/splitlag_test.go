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

// Rows with equal arrival times reveal no rate. Short spans do, once they have added up.
func TestLagFromShortSpans(t *testing.T) {
	for span, want := range map[time.Duration]int64{3 * time.Microsecond: -1, 10 * time.Millisecond: 990_000} {
		var s splitLag
		var l connectors.Lag
		for i := range int64(11) {
			behind := time.Duration(i) * (time.Second - span)
			l = s.complete(time.Unix(1000+i, 0), 1000*i, connectors.Lag{Rows: -1, Bytes: -1, Behind: max(1, behind)})
		}
		if l.Rows != want {
			t.Errorf("with 1,000 rows in each span of %s, the lag is %d rows, want %d", span, l.Rows, want)
		}
	}
}

func TestEndedSplitIsReportedUntilCommitted(t *testing.T) {
	s := &activeSplit{}
	s.status.Store(&splitStatus{rows: 70, ended: true})
	var l Loads
	if x := l.split(s, true, time.Time{}); x.GetRows() != 70 || x.LagRows != 0 || x.LagBytes != 0 {
		t.Errorf("before the commit: %v, want 70 rows and no lag", x)
	}
	if x := l.split(s, false, time.Time{}); x != nil {
		t.Errorf("after the commit: %v, want no report", x)
	}
}
