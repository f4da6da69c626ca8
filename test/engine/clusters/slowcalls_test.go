package clusters

import (
	"context"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/sqljob"
)

// One worker reads the file. After a shuffle, the others make most of the calls, or all of them.
func TestClusterCheckpointsPassSlowCalls(t *testing.T) {
	t.Chdir(t.TempDir())
	const rows = 200
	lines := []byte("k,zero\n")
	for k := range rows {
		lines = fmt.Appendf(lines, "%d,0\n", k)
	}
	if err := os.WriteFile("in.csv", lines, 0o600); err != nil {
		t.Fatal(err)
	}
	slow := func(ctx context.Context, rows []struct{ K int }) ([]int, error) {
		return make([]int, len(rows)), clock.Real().Sleep(ctx, time.Duration(len(rows))*200*time.Millisecond)
	}
	for _, query := range []string{
		"select slow(k) from 'in.csv'",
		"select slow(a.k + b.k) from 'in.csv' a join 'in.csv' b on a.k = b.k",
		"select slow(a.k + b.k) from 'in.csv' a join 'in.csv' b on a.zero = b.k",
		"select slow(a.k + b.k) from 'in.csv' a join 'in.csv' b on a.zero + 1 = b.k",
	} {
		synctest.Test(t, func(t *testing.T) {
			c := runtest.NewCluster(t, func() *sabot.Job {
				job := sabot.NewJob("meters")
				script := sqljob.New(job)
				sqljob.BatchFunction(script, "slow", slow, sqljob.Batching{Rows: 512, Concurrency: 1})
				script.Exec("meters.sql", "create materialized view v as "+query)
				return job
			})
			c.Ctx = t.Context()
			c.Opt.Checkpoint, c.Opt.Rate = time.Second, 0
			for i := range 3 {
				c.Worker(fmt.Sprint("worker-", i))
			}
			co := c.Coordinator()
			var longest time.Duration
			var epoch uint64
			began := time.Now()
			last := began
			for tick := time.Tick(time.Second); co.Running() && longest < 5*time.Minute; <-tick {
				longest = max(longest, time.Since(last))
				if m := c.Manifest(); m.GetEpoch() > epoch {
					epoch, last = m.Epoch, time.Now()
				}
			}
			t.Logf("%s: checkpoints are up to %s apart, in %s", query, longest, time.Since(began))
			if longest > 10*time.Second || time.Since(began) > 50*time.Second {
				t.Error("want at most 10s, in 50s")
			} else if co.Err != nil || !co.Res.Finished {
				t.Errorf("the coordinator ended with %+v, %v", co.Res, co.Err)
			}
		})
	}
}
