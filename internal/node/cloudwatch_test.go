package node

import (
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

func TestEachDeadLetterIsReportedOnce(t *testing.T) {
	l := &leader{starter: &starter{first: &counts{run: "a", dead: 5}}}
	for _, c := range []struct {
		now  counts
		want int64
	}{
		{counts{run: "a", dead: 7}, 2},
		{counts{run: "a", dead: 7}, 0},
		{counts{run: "b", dead: 1}, 1}, // the job has started over
	} {
		if got, _ := l.takeUnreported(c.now); got != c.want {
			t.Errorf("at %+v: got %d new dead letters, want %d", c.now, got, c.want)
		}
	}
}
