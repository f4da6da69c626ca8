package run

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// gated returns the meters job with sinks that publish only after the gate has been closed.
func gated(l *ledger, gate <-chan struct{}) *sabot.Job {
	pass := func(ctx context.Context) error {
		select {
		case <-gate:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	job := sabot.NewJob("meters")
	minutes := job.Source("measures", metering{}, sabot.EventTime("at", sabot.MaxDelay(10*time.Second))).KeyBy("meter").
		Window(sabot.Tumbling(time.Minute)).Aggregate("minutes", sabot.Sum("value").As("sum"))
	minutes.Sink("minutes-out", callback.Committed(func(ctx context.Context, id connectors.OutputID, rows []byMeter) error {
		if err := pass(ctx); err != nil {
			return err
		}
		return keep(l, l.minutes, id, rows)
	}))
	sabot.Map(minutes.Stream, "digit", func(m byMeter) (digit, error) { return digit{m.Meter[2:], m.Sum}, nil }).
		KeyBy("digit").
		Window(sabot.Tumbling(10*time.Minute)).Aggregate("tens", sabot.Sum("sum").As("sum"), sabot.Count().As("n")).
		Sink("tens-out", callback.Committed(func(ctx context.Context, id connectors.OutputID, rows []byTen) error {
			if err := pass(ctx); err != nil {
				return err
			}
			return keep(l, l.tens, id, rows)
		}))
	return job
}

// wider returns the meters job with another stage ahead of the others, which renumbers them, and
// with a new aggregate that cannot be pre-aggregated.
func wider(l *ledger) *sabot.Job {
	job := sabot.NewJob("meters")
	source := job.Source("measures", metering{}, sabot.EventTime("at", sabot.MaxDelay(10*time.Second)))
	source.KeyBy("value").Window(sabot.Tumbling(time.Hour)).Aggregate("values", sabot.Count().As("n")).
		Sink("values-out", callback.Committed(
			func(context.Context, connectors.OutputID, []struct{ Value, N int64 }) error { return nil },
		))
	minutes := source.KeyBy("meter").Window(sabot.Tumbling(time.Minute)).
		Aggregate("minutes", sabot.StdDev("value").As("spread"), sabot.Sum("value").As("sum"))
	minutes.Sink("minutes-out", callback.Committed(func(_ context.Context, id connectors.OutputID, rows []byMeter) error {
		return keep(l, l.minutes, id, rows)
	}))
	sabot.Map(minutes.Stream, "digit", func(m byMeter) (digit, error) { return digit{m.Meter[2:], m.Sum}, nil }).
		KeyBy("digit").
		Window(sabot.Tumbling(10*time.Minute)).Aggregate("tens", sabot.Sum("sum").As("sum"), sabot.Count().As("n")).
		Sink("tens-out", callback.Committed(func(_ context.Context, id connectors.OutputID, rows []byTen) error {
			return keep(l, l.tens, id, rows)
		}))
	return job
}

// A cluster with another graph resumes, however the old one has ended. Workers may start before their
// coordinator.
func TestClusterChangesItsGraph(t *testing.T) {
	tier.Integration(t)
	for _, how := range []string{"stop", "drain", "crash", "crash and drain"} {
		t.Run(how, func(t *testing.T) {
			defer goleak.VerifyNone(t)
			l := newLedger(t)
			c := newCluster(t, func() *sabot.Job { return meterJob(l) })
			c.opt.Rate = 8000
			var workers []*process
			for i := range 3 {
				workers = append(workers, c.worker(fmt.Sprint("worker-", i)))
			}
			co := c.coordinator()
			c.wait(co, "a third of the input", func(m *pb.Manifest) bool {
				return checkpoint.RowsRead(m) > meterSplits*meterRows/3
			})
			switch how {
			case "stop":
				co.driver.Load().RequestStop()
			case "drain":
				co.driver.Load().RequestDrain()
			default:
				co.kill()
				for _, w := range workers {
					w.kill()
				}
				if how == "crash and drain" {
					c.drainStandalone(l)
				}
			}
			<-co.ended
			if !strings.HasPrefix(how, "crash") && (co.err != nil || co.res.Finished) {
				t.Fatalf("the coordinator ended with %+v, %v", co.res, co.err)
			}
			c.wg.Wait()
			manifest := c.manifest()
			if strings.HasSuffix(how, "drain") && len(manifest.Outputs) > 0 {
				t.Fatalf("%d outputs are left after the %s", len(manifest.Outputs), how)
			}
			if !strings.HasPrefix(how, "crash") {
				if r, err := checkpoint.Fsck(t.Context(), c.bucket, "meters"); err != nil || r.Unreferenced > 0 {
					t.Errorf("fsck after the %s: %+v, %v; want no unreferenced objects", how, r, err)
				}
			}

			next := newCluster(t, func() *sabot.Job { return wider(l) })
			next.bucket, next.opt.Partitions = c.bucket, 0
			for i := range 2 {
				next.worker(fmt.Sprint("later-", i))
			}
			co = next.coordinator()
			<-co.ended
			if co.err != nil || !co.res.Finished || co.res.RowsRead != meterSplits*meterRows {
				t.Fatalf("the changed job ended with %+v, %v", co.res, co.err)
			}
			next.wg.Wait()
			l.check()
			next.fsck()
		})
	}
}

// drainStandalone drains a crashed cluster with a single process.
func (c *cluster) drainStandalone(l *ledger) {
	c.t.Helper()
	opt := c.opt
	opt.Store, opt.Partitions = c.bucket, 0
	before := c.manifest()
	opt.Drain = true
	if res, err := Run(c.ctx, meterJob(l), opt); err != nil || res.Finished ||
		res.RowsRead != checkpoint.RowsRead(before) {
		c.t.Fatalf("the drain ended with %+v, %v after %d committed rows", res, err, checkpoint.RowsRead(before))
	}
}

// A drain pauses the sources. If the coordinator dies meanwhile, its successor resumes them.
func TestCoordinatorDiesDuringDrain(t *testing.T) {
	tier.Integration(t)
	defer goleak.VerifyNone(t)
	l := newLedger(t)
	gate := make(chan struct{})
	c := newCluster(t, func() *sabot.Job { return gated(l, gate) })
	c.opt.Rate = 8000
	c.worker("worker")
	co := c.coordinator()
	c.wait(co, "a part of the input", func(r *pb.Manifest) bool { return checkpoint.RowsRead(r) > meterSplits*meterRows/4 })
	co.driver.Load().RequestDrain()
	c.wait(co, "a manifest with only outputs to publish", func(r *pb.Manifest) bool {
		return !slices.ContainsFunc(r.Outputs, func(o *pb.Output) bool { return !o.Closed })
	})
	co.kill()
	read := checkpoint.RowsRead(c.manifest())
	co = c.coordinator()
	c.wait(co, "more input", func(r *pb.Manifest) bool { return checkpoint.RowsRead(r) > read })
	close(gate)
	<-co.ended
	if co.err != nil || !co.res.Finished {
		t.Fatalf("the next coordinator ended with %+v, %v", co.res, co.err)
	}
	c.wg.Wait()
	l.check()
	c.fsck()
}
