package timers

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot/internal/base"
)

func TestTrail(t *testing.T) {
	const timeout, second = 80 * time.Second, base.Time(1e6)
	// A step is a poll at a time in seconds, while the other splits are at front.
	type step struct{ at, front base.Time }
	every := func(gap, from, until base.Time, front func(base.Time) base.Time) (steps []step) {
		for at := from; at <= until; at += gap {
			steps = append(steps, step{at, front(at)})
		}
		return steps
	}
	fixed := func(front base.Time) func(base.Time) base.Time { return func(base.Time) base.Time { return front } }
	rising := func(at base.Time) base.Time { return 1 + at }
	for name, c := range map[string]struct {
		steps []step
		want  base.Time
	}{
		"before the timeout":                 {every(1, 0, 79, fixed(9)), 0},
		"at the timeout":                     {every(1, 0, 80, fixed(9)), 9},
		"silence that holds nothing back":    {append(every(1, 0, 500, fixed(0)), every(1, 501, 580, fixed(9))...), 0},
		"it stays a timeout behind":          {every(10, 0, 300, rising), 221},
		"an outage is one step":              {every(3600, 0, 7*3600, fixed(9)), 0},
		"short runs do not wait forever":     {every(3600, 0, 8*3600, fixed(9)), 9},
		"later runs are only one run behind": {every(3600, 0, 20*3600, rising), 1 + 19*3600},
		"a pause of all restarts it":         {append(every(1, 0, 200, fixed(9)), step{201, 20}, step{9000, 20}), 9},
	} {
		var trail Trail
		own := base.Time(0)
		for _, s := range c.steps {
			own = max(own, trail.Poll(s.at*second, timeout, true))
			trail.Note(s.at*second, timeout, own, s.front)
			if len(trail.Marks) > IdlePolls+2 {
				t.Fatalf("%s: there are %d marks", name, len(trail.Marks))
			}
		}
		if own != c.want {
			t.Errorf("%s: the watermark is %d, want %d", name, own, c.want)
		}
	}
}
