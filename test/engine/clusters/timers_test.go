package clusters

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// Workers without a split learn only from the barriers of other workers that input is still waiting.
// The function is two shuffles away from the source.
func TestTimersWaitForTheInputOfAllWorkers(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		const steps, workers = 30, 2 * runtest.MeterSplits
		var here, calls, fired atomic.Int64
		here.Store(steps)
		pass := func(p *sabot.Proc[int64, runtest.Measure, runtest.Measure]) {
			p.OnRow(func(m runtest.Measure) error { p.Emit(m); return nil })
		}
		remind := func(p *sabot.Proc[int64, runtest.Measure, runtest.Measure]) {
			timer := p.Timer("at once", sabot.ByProcessingTime, func(time.Time) error {
				if n := calls.Load(); n < steps*runtest.MeterSplits {
					t.Errorf("a timer has fired after %d rows", n)
				}
				fired.Add(1)
				p.Emit(runtest.Measure{})
				return nil
			})
			p.OnRow(func(runtest.Measure) error {
				calls.Add(1)
				timer.Set(time.Unix(1, 0))
				return nil
			})
		}
		out := newLockable(t, false)
		c := runtest.NewCluster(t, func() *sabot.Job {
			job := sabot.NewJob("meters")
			source := job.Source("in", endlessMeters{runtest.Metering{Of: countingMeter, Here: &here}})
			rows := sabot.Process(source.KeyBy("value"), "pass", pass).Add(sabot.Col("value").Add(1).As("next"))
			sabot.Process(rows.KeyBy("next"), "remind", remind).Sink("out", out)
			return job
		})
		c.Opt.Rate = 2
		leader := c.Coordinator()
		for i := range workers {
			c.Worker(fmt.Sprint("worker ", i))
		}
		c.Wait(leader, "all timers", func(m *pb.Manifest) bool {
			return len(m.Groups) > runtest.MeterSplits && fired.Load() >= steps
		})
	})
}
