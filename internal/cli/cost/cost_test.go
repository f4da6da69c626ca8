package cost

import (
	"math"
	"testing"
	"time"
)

func job(rate float64) Job {
	return Job{Rate: rate, PerCPU: 200_000, Interval: time.Minute, Checkpoint: 5 * time.Second}
}

// The totals match docs/cost.md. They were computed by hand from the price lists.
func TestTotals(t *testing.T) {
	for _, c := range []struct{ rate, lambda, ecs, kubernetes float64 }{
		{0, 0.28, 23.4, 112.8},
		{1, 0.95, 28.6, 118.0},
		{1000, 1.26, 28.6, 118.0},
		{100_000, 31.2, 28.6, 118.0},
	} {
		lambda, err := job(c.rate).Lambda()
		if err != nil {
			t.Fatal(err)
		}
		for name, x := range map[string][2]float64{
			"Lambda":     {Total(lambda), c.lambda},
			"ECS":        {Total(job(c.rate).ECS()), c.ecs},
			"Kubernetes": {Total(job(c.rate).Kubernetes()), c.kubernetes},
		} {
			if math.Abs(x[0]-x[1]) > 0.01*x[1]+0.01 {
				t.Errorf("%s at %.0f events per second costs %.2f, want %.2f", name, c.rate, x[0], x[1])
			}
		}
	}
}

func TestTooMuchForLambda(t *testing.T) {
	if items, err := job(1_000_000).Lambda(); err == nil {
		t.Errorf("a million events per second cost %v on Lambda, want an error", items)
	}
}
