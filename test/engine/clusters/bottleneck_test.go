package clusters

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// skewedJob reads more rows than one lane can process. A row takes a millisecond, either in its
// source lane, or in the keyed stage under one of the given number of keys.
func skewedJob(opened time.Time, slowSource bool, keys int64) *sabot.Job {
	job := sabot.NewJob("meters")
	work := func(here bool) {
		if here {
			time.Sleep(time.Millisecond)
		}
	}
	rows := job.Source("measures", faucet{3000, opened}, sabot.EventTime("at"))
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

// The signal stays where it is if no other worker could share the work of the saturated lanes.
func TestScalingStopsAtABottleneck(t *testing.T) {
	tier.Integration(t)
	for name, x := range map[string]struct {
		slowSource     bool
		keys           int64
		present, want  int
		reason, hotKey string
	}{
		"hot key":            {false, 1, 2, 2, "hot-key", `meter="m0"`},
		"many keys":          {false, 1000, 2, 4, "up-limited", ""},
		"one split per lane": {true, 1000, 3, 3, "single-split", ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				opened := time.Now()
				c := runtest.NewCluster(t, func() *sabot.Job { return skewedJob(opened, x.slowSource, x.keys) })
				c.Opt.Rate, c.Opt.Checkpoint = 0, time.Second
				p := c.Coordinator()
				for i := range x.present {
					c.Worker(fmt.Sprint("worker-", i))
				}
				a, end := autoscaler(c, p)
				defer end()
				time.Sleep(22 * time.Second) // virtual time, for the shortest window of measurements
				if d := scalingDecision(t, a); d.Workers != x.want || d.Reason != x.reason {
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
