package run

import (
	"fmt"
	"slices"
	"testing"

	"go.uber.org/goleak"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// If the coordinator dies, the workers restart with the partitions whose state is in their disk caches.
func TestTakeoverKeepsAssignments(t *testing.T) {
	tier.Integration(t)
	defer goleak.VerifyNone(t)
	l := newLedger(t)
	c := newCluster(t, func() *sabot.Job { return rawMeterJob(l, metering{}) })
	c.opt.Rate = 5000
	for i := range 3 {
		c.worker(fmt.Sprint("worker-", i))
	}
	co := c.coordinator()
	c.wait(co, "work for each worker", func(manifest *pb.Manifest) bool {
		return len(manifest.Groups) == 3 && checkpoint.RowsRead(manifest) > 2000
	})
	owners := func() (workers []string) {
		manifest := c.manifest()
		for _, p := range checkpoint.Partitions(manifest) {
			workers = append(workers, checkpoint.GroupOf(manifest, p.Group).Worker)
		}
		return workers
	}
	before := owners()
	for range 2 {
		co.kill()
		co = c.coordinator()
		rows := checkpoint.RowsRead(c.manifest())
		c.wait(co, "progress under the next coordinator", func(manifest *pb.Manifest) bool {
			return checkpoint.RowsRead(manifest) > rows
		})
	}
	if after := owners(); !slices.Equal(after, before) {
		t.Errorf("the partitions belong to %v, want %v", after, before)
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
