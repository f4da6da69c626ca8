package timers

import (
	"testing"

	"github.com/sabot-stream/sabot/internal/base"
)

func TestPendingFollowsTheClockOnlyWithinItsRange(t *testing.T) {
	const second = 1_000_000
	p := Pending{}.With(PendingAt(20 * second)).With(PendingAt(10 * second)).With(Pending{})
	for _, step := range []struct{ clock, want base.Time }{
		{9 * second, base.NoTime},
		{12 * second, 12 * second},
		{12*second + 1, base.NoTime}, // less than a step
		{15 * second, 15 * second},
		{60 * second, 20 * second},
		{61 * second, base.NoTime},
	} {
		if got := p.Take(step.clock); got != step.want {
			t.Errorf("at %d, got %d, want %d", step.clock, got, step.want)
		}
	}
}
