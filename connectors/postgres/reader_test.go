package postgres

import (
	"testing"
	"time"
)

// The time for which the database was silent does not count as lag.
func TestLagAfterSilence(t *testing.T) {
	for returned, wasBehind := range map[uint64]bool{9: true, 10: false} {
		r := &reader{feed: &feed{}}
		r.since.Store(wall.Now().Add(-48 * time.Hour).UnixMicro())
		r.feed.returned.Store(returned)
		for _, end := range []lsn{10, 20, 30} {
			r.feed.publishEnd(end)
		}
		if lag := r.unread(); lag.Empty() || (lag.Behind > 24*time.Hour) != wasBehind {
			t.Errorf("at %d, the lag is %+v", returned, lag)
		}
	}
}
