package run

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"go.uber.org/goleak"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
)

// opened is a metering source that counts the readers it opens.
type opened struct {
	metering
	n *atomic.Int64
}

func (o opened) Open(
	ctx context.Context, env connectors.Env, s *arrow.Schema, sp connectors.Split, at connectors.Position,
) (connectors.Reader, error) {
	o.n.Add(1)
	return o.metering.Open(ctx, env, s, sp, at)
}

// If the coordinator dies, the workers keep their shares and their open readers.
func TestTakeoverKeepsReaders(t *testing.T) {
	defer goleak.VerifyNone(t)
	l, opens := newLedger(t), new(atomic.Int64)
	c := newCluster(t, func() *sabot.Job { return rawMeterJob(l, opened{n: opens}) })
	c.opt.Rate = 5000
	for i := range 3 {
		c.worker(fmt.Sprint("worker-", i))
	}
	co := c.coordinator()
	c.wait(co, "a share for each worker", func(manifest *pb.Manifest) bool {
		return len(checkpoint.Owners(manifest)) == 3 && checkpoint.RowsRead(manifest) > 2000
	})
	before := opens.Load()
	for range 3 {
		co.kill()
		co = c.coordinator()
		rows := checkpoint.RowsRead(c.manifest())
		c.wait(co, "progress under the next coordinator", func(manifest *pb.Manifest) bool {
			return checkpoint.RowsRead(manifest) > rows
		})
	}
	if n := opens.Load() - before; n != 0 {
		t.Errorf("%d splits were opened again, want none", n)
	}
	<-co.ended
	if co.err != nil || !co.res.Finished {
		t.Fatalf("the coordinator ended with %+v, %v", co.res, co.err)
	}
	c.wg.Wait()
	l.check()
	l.checkRaw()
	c.fsck()
}
