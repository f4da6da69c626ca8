package clusters

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/view"
)

type skewedClock struct {
	clock.Clock
	ahead time.Duration
}

func (c skewedClock) Now() time.Time { return c.Clock.Now().Add(c.ahead) }

func TestCommitsHaveOneTimeDespiteSkew(t *testing.T) { synctest.Test(t, testCommitsHaveOneTime) }

// One row of each split expires every second, without any input.
func testCommitsHaveOneTime(t *testing.T) {
	const seconds = 20
	start, source := time.Now(), newViewSource(seconds+1)
	source.Here.Store(seconds)
	source.Of = func(split, i int) runtest.Measure {
		return runtest.Measure{At: start.Add(time.Duration(i+1) * time.Second), Meter: fmt.Sprint(split, i)}
	}
	c := runtest.NewCluster(t, func() *sabot.Job {
		job := sabot.NewJob("meters")
		job.Source("measures", source).Add(sabot.Lit(start.Add(-time.Hour)).As("from")).
			KeyBy("meter").During("valid", "from", "at").View("rows")
		return job
	})
	for i, ahead := range []time.Duration{-time.Minute, 0, 3 * time.Second} {
		c.Opt.Clock = skewedClock{clock.Real(), ahead}
		c.Worker(fmt.Sprint("worker-", i))
	}
	c.Opt.Clock = nil
	co := c.Coordinator()
	c.Wait(co, "the input", func(m *pb.Manifest) bool {
		return len(m.Groups) == 3 && checkpoint.RowsRead(m) == seconds*runtest.MeterSplits
	})
	var behind time.Duration
	for step := range 2 * seconds {
		if step == 8 {
			co.Kill()
			term := c.Manifest().Term
			behind = 8 * time.Second
			c.Opt.Clock = skewedClock{clock.Real(), -behind}
			co = c.Coordinator()
			c.Wait(co, "the next term", func(m *pb.Manifest) bool { return m.Term > term })
		}
		time.Sleep(700 * time.Millisecond)
		rows, at := countViewRows(c)
		if want := max(0, seconds-int(at.Sub(start)/time.Second)) * runtest.MeterSplits; rows != want {
			t.Fatalf("the commit at %s has %d rows, want %d", at.Sub(start), rows, want)
		}
		if lag := time.Since(at) - behind; rows > 0 && lag > 2*time.Second {
			t.Fatalf("the commit at %s is %s behind the coordinator", at.Sub(start), lag)
		}
	}
}

// countViewRows returns the size of the job's only view, and the time of its commit.
func countViewRows(c *runtest.Cluster) (n int, at time.Time) {
	v, err := view.Open(c.Ctx, c.Bucket, "meters")
	if err != nil {
		c.T.Fatal(err)
	}
	defer v.Close()
	all, err := v.Materialized()
	if err != nil {
		c.T.Fatal(err)
	}
	for rows, err := range all[0].Scan(c.Ctx, "meter") {
		if err != nil {
			c.T.Fatal(err)
		}
		n += int(rows.NumRows())
	}
	return n, time.UnixMicro(v.Manifest().ClockUs)
}
