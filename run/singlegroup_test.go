package run

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
)

// If one worker must have the whole job, the others stand by, and one of them takes over when it is lost.
func TestWorkersStandBy(t *testing.T) {
	t.Parallel()
	type highest struct{ Value, Meters int64 }
	var mu sync.Mutex
	published := map[string][]highest{}
	c := newCluster(t, func() *sabot.Job {
		job := sabot.NewJob("meters")
		measuresOf(job, metering{}).
			KeyBy("meter").Aggregate("highest", sabot.Max("value").As("value")).
			KeyBy("value").Aggregate("meters", sabot.Count().As("meters")). // highest values change, and then their key
			Final("last").
			Sink("out", callback.Committed(func(_ context.Context, id connectors.OutputID, rows []highest) error {
				mu.Lock()
				defer mu.Unlock()
				published[id.String()] = append([]highest(nil), rows...)
				return nil
			}))
		return job
	})
	first := c.worker("first")
	co := c.coordinator()
	c.wait(co, "the first rows", func(m *pb.Manifest) bool { return checkpoint.RowsRead(m) > 0 })
	owner := checkpoint.Owners(c.manifest())
	c.worker("second")
	c.worker("third")
	c.wait(co, "the other workers", func(m *pb.Manifest) bool {
		if !first.running() {
			t.Fatal("the job ended before the other workers had joined: give it more rows")
		}
		return len(m.Groups) >= 3
	})
	if now := checkpoint.Owners(c.manifest()); len(now) != 1 || now[0] != owner[0] {
		t.Errorf("the job belongs to groups %v, want %v", now, owner)
	}
	first.kill()
	<-co.ended
	if co.err != nil || !co.res.Finished {
		t.Fatalf("the coordinator ended with %+v, %v", co.res, co.err)
	}
	c.wg.Wait()

	most, want, got := map[string]int64{}, map[int64]int64{}, map[int64]int64{}
	for s := range meterSplits {
		for i := range meterRows {
			m := measureOf(s, i)
			most[m.Meter] = max(most[m.Meter], m.Value)
		}
	}
	for _, v := range most {
		want[v]++
	}
	for _, rows := range published {
		for _, r := range rows {
			got[r.Value] += r.Meters
		}
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("meters by their highest value: %v, want %v", got, want)
	}
	c.fsck()
}
