package clusters

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/internal/coord/scaling"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// skewedJob reads more rows than one lane can process. A row takes four milliseconds, either in its
// source lane, or in the keyed stage under one of the given number of keys.
func skewedJob(opened time.Time, slowSource bool, keys, perSecond int64) *sabot.Job {
	job := sabot.NewJob("meters")
	work := func(here bool) {
		if here {
			time.Sleep(4 * time.Millisecond)
		}
	}
	rows := job.Source("measures", faucet{perSecond / faucetSplits, opened}, sabot.EventTime("at"))
	keyed := sabot.Map(rows, "key", func(m runtest.Measure) (runtest.Measure, error) {
		work(slowSource)
		m.Meter = fmt.Sprint("m", m.Value%keys)
		return m, nil
	}).KeyBy("meter")
	sabot.Process(keyed, "work", func(p *sabot.Proc[string, runtest.Measure, runtest.ByMeter]) {
		p.OnRow(func(runtest.Measure) error { work(!slowSource); return nil })
	}).Sink("out", callback.Committed(func(context.Context, connectors.OutputID, []runtest.ByMeter) error { return nil }))
	return job
}

// Added workers are taken back if they cannot share the work of the saturated lanes.
func TestScalingStopsAtABottleneck(t *testing.T) {
	tier.Alone(t) // Time is simulated, but the measured rates depend on the scheduler.
	for name, x := range map[string]struct {
		slowSource     bool
		keys, rate     int64
		present, want  int
		reason, hotKey string
	}{
		"hot key":            {false, 1, 450, 1, 1, "hot-key", `meter="m0"`},
		"many keys":          {false, 1000, 1500, 1, 4, "up", ""},
		"one split per lane": {true, 1000, 3000, 3, 3, "single-split", ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				opened := time.Now()
				c := runtest.NewCluster(t, func() *sabot.Job { return skewedJob(opened, x.slowSource, x.keys, x.rate) })
				c.Opt.Rate, c.Opt.Checkpoint = 0, time.Second
				p := c.Coordinator()
				for i := range x.present {
					c.Worker(fmt.Sprint("worker-", i))
				}
				a, end := autoscaler(c, p, scaling.Limits{Settle: time.Minute})
				defer end()
				doubled := func() bool { return scalingDecision(t, a).Workers == 2*x.present }
				synctest.Wait() // for the first sample
				tier.Wait(t, "the advice to double", doubled)
				for i := range x.present {
					c.Worker(fmt.Sprint("added-", i))
				}
				tier.Wait(t, "the next decision", func() bool { return !doubled() })
				if d := scalingDecision(t, a); d.Workers != x.want || !strings.HasPrefix(d.Reason, x.reason) {
					t.Errorf("got %+v, want %d workers with the reason %s", d, x.want, x.reason)
				}
				st, err := p.Driver.Load().Status(c.Ctx)
				hotKey := ""
				for _, k := range st.HotKeys {
					hotKey += k.Text
				}
				if err != nil || hotKey != x.hotKey {
					t.Errorf("hot keys %v, %v; want %q", st.HotKeys, err, x.hotKey)
				}
			})
		})
	}
}
