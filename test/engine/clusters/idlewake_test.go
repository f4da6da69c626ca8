package clusters

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors/channel"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
)

type countingClock struct {
	clock.Clock
	timers atomic.Int64
}

func (c *countingClock) NewTimer(d time.Duration) *time.Timer {
	c.timers.Add(1)
	return c.Clock.NewTimer(d)
}

func TestIdleWorkerSleepsAndWakesAtOnce(t *testing.T) { synctest.Test(t, testIdleWorkerSleeps) }

func testIdleWorkerSleeps(t *testing.T) {
	start, source := time.Now(), channel.New[runtest.Measure]()
	c := runtest.NewCluster(t, func() *sabot.Job {
		job := sabot.NewJob("meters")
		job.Source("measures", source).Add(sabot.Lit(start).As("from")).
			KeyBy("meter").During("valid", "from", "at").View("rows")
		return job
	})
	c.Coordinator()
	counter := &countingClock{Clock: clock.Real()}
	c.Opt.Clock = counter
	c.Worker("worker")
	const quiet, latency = 10300 * time.Millisecond, 50 * time.Millisecond
	time.Sleep(quiet)
	if _, err := source.Send(c.Ctx, runtest.Measure{At: time.Now().Add(quiet)}); err != nil {
		t.Fatal(err)
	}
	time.Sleep(latency)
	if rows, _ := countViewRows(c); rows != 1 {
		t.Errorf("the view lacks the row %s after it was sent", latency)
	}
	counter.timers.Store(0)
	time.Sleep(quiet)
	if rows, _ := countViewRows(c); rows != 0 {
		t.Errorf("the view still has the row %s after it expired", latency)
	}
	if n := counter.timers.Load(); n > 100 {
		t.Errorf("the idle worker set %d timers in %s", n, quiet)
	}
}
