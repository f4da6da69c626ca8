package clusters

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/channel"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
)

type keyedNumber struct{ Key, N int64 }

// Rows for an immediate sink cross two shuffles between workers long before the next checkpoint.
func TestImmediateSinkDoesNotWaitForABarrier(t *testing.T) { synctest.Test(t, testImmediateSink) }

func testImmediateSink(t *testing.T) {
	source := channel.New[keyedNumber]()
	var written atomic.Int64
	pass := func(p *sabot.Proc[int64, keyedNumber, keyedNumber]) {
		p.OnRow(func(row keyedNumber) error {
			p.Emit(row)
			return nil
		})
	}
	c := runtest.NewCluster(t, func() *sabot.Job {
		job := sabot.NewJob("meters")
		first := sabot.Process(job.Source("in", source).KeyBy("key"), "first", pass)
		sabot.Process(first.KeyBy("n"), "second", pass).
			Immediate("out", callback.Immediate(func(_ context.Context, rows []keyedNumber) error {
				written.Add(int64(len(rows)))
				return nil
			}))
		return job
	})
	c.Opt.Checkpoint, c.Opt.Rate = time.Second, 0
	c.Worker("a")
	c.Worker("b")
	c.Wait(c.Coordinator(), "work for each worker", func(m *pb.Manifest) bool { return len(m.Groups) == 2 })
	time.Sleep(time.Second)
	for i := range int64(300) { // during three checkpoints
		go source.Send(c.Ctx, keyedNumber{i, 7 * i}) // it returns after the commit
		time.Sleep(10 * time.Millisecond)
		if got := written.Load(); got != i+1 {
			t.Fatalf("10 ms after row %d was sent, the sink has %d rows", i+1, got)
		}
	}
}
