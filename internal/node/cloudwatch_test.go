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
