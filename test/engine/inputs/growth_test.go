package inputs

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/connectors/datagen"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

type click struct {
	Key int64
	At  time.Time
}

// liveJob reads rows with current event times, and sets an event-time and a processing-time timer
// for each.
func liveJob(life time.Duration) *sabot.Job {
	const rate = 20
	job := sabot.NewJob("live")
	rows := job.Source("rows", datagen.Source{Rate: rate, Rows: int64(rate * life.Seconds()), Keys: 200},
		sabot.EventTime("at"))
	sabot.Process(rows.KeyBy("key"), "clicks", func(p *sabot.Proc[int64, click, click]) {
		nothing := func(time.Time) error { return nil }
		wall, event := p.Timer("wall", sabot.ByProcessingTime, nothing), p.Timer("event", sabot.ByEventTime, nothing)
		p.OnRow(func(c click) error {
			wall.Set(time.Now().Add(30 * time.Second))
			event.Set(c.At.Add(30 * time.Second))
			return nil
		})
	}).Immediate("out", callback.Immediate(func(context.Context, []click) error { return nil }))
	return job
}

// Fired timers are removed from the bucket, in event time and in processing time. The rows need
// current event times: with old timestamps, compaction alone would keep the table of
// processing-time timers small.
func TestFiredTimersLeaveTheBucket(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		const life = 8 * time.Minute
		bucket, start := mem.New(), time.Now()
		ended := make(chan error, 1)
		go func() {
			_, err := run.Run(t.Context(), liveJob(life), run.Options{Store: bucket, Lanes: 1, Partitions: 2, Retain: -1})
			ended <- err
		}()
		for at := 5 * time.Minute; at < life; at += time.Minute {
			time.Sleep(at - time.Since(start))
			n := references(t, bucket, "live")
			if wall, event := n["clicks.ticks"], n["clicks.timers"]; event == 0 || wall > 2*event {
				t.Errorf("after %s, processing-time timers have %d references and as many event-time timers have %d",
					at, wall, event)
			}
		}
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
	})
}

// references returns the number of references to each table of a job.
func references(t *testing.T, bucket *mem.Bucket, job string) map[string]int {
	t.Helper()
	body, _, err := bucket.Get(t.Context(), checkpoint.NewPaths(job).Current())
	if err != nil {
		t.Fatal(err)
	}
	manifest, err := checkpoint.DecodeManifest(body)
	if err != nil {
		t.Fatal(err)
	}
	n := map[string]int{}
	for _, r := range checkpoint.References(manifest) {
		n[r.Table]++
	}
	return n
}
