package node

import (
	"math"
	"testing"

	_ "github.com/sabot-stream/sabot/internal/testutil/hermetic"
)

// With a target of 100, Application Auto Scaling must arrive at the wanted number of workers.
func TestWantedPercentLeadsToTheWantedNumber(t *testing.T) {
	for present := 1; present <= 64; present++ {
		for wanted := 1; wanted <= 64; wanted++ {
			percent := wantedPercent(wanted, present)
			if got := int(math.Ceil(float64(present) * percent / 100)); got != wanted {
				t.Errorf("%v %% of %d workers lead to %d, want %d", percent, present, got, wanted)
			}
		}
	}
}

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
