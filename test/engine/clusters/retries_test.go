package clusters

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/storage/deadletter"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// endlessMeters is a source with which a cluster replays dead letters.
type endlessMeters struct{ runtest.Metering }

func (s endlessMeters) Describe(ctx context.Context, req connectors.DescribeRequest) (
	*arrow.Schema, []connectors.Split, error) {
	schema, splits, err := s.Metering.Describe(ctx, req)
	for i := range splits {
		splits[i].Bounded = false
	}
	return schema, splits, err
}

// The function is two shuffles away from the source, and workers die during the replays. Its state
// shows whether each call has reached the lane of its key.
func TestFailedCallsAreRetriedOnce(t *testing.T) {
	tier.Integration(t)
	synctest.Test(t, func(t *testing.T) {
		const steps, failures = 30, 30 / 3 * runtest.MeterSplits
		called, before, here := newLockable(t, false), newLockable(t, false), new(atomic.Int64)
		var isFixed atomic.Bool
		pass := func(p *sabot.Proc[int64, runtest.Measure, runtest.Measure]) {
			p.OnRow(func(m runtest.Measure) error { p.Emit(m); return nil })
		}
		count := func(p *sabot.Proc[string, runtest.Measure, runtest.Measure]) {
			calls := sabot.NewValue[int64](p, "calls")
			p.OnRow(func(m runtest.Measure) error {
				if m.Value%3 == 0 && !isFixed.Load() {
					return errors.New("no, thanks")
				}
				earlier, _ := calls.Get()
				m.Value = earlier + 1
				calls.Put(m.Value)
				p.Emit(m)
				return nil
			})
		}
		c := runtest.NewCluster(t, func() *sabot.Job {
			job := sabot.NewJob("meters")
			source := job.Source("in", endlessMeters{runtest.Metering{Of: countingMeter, Here: here}})
			rows := sabot.Process(source.KeyBy("value"), "pass", pass)
			rows.Sink("before", before)
			sabot.Process(rows.KeyBy("meter"), "count", count).Sink("called", called)
			return job
		})
		c.Opt.MaxBad = 1
		leader, doomed := c.Coordinator(), []*runtest.Process{c.Worker("a"), c.Worker("b")}
		c.Worker("c")
		c.Worker("d")
		c.Wait(leader, "all workers", func(m *pb.Manifest) bool { return len(m.Groups) == 4 })
		here.Store(steps)
		isWritten := func(m *pb.Manifest) bool { return len(m.DeadSections) == 0 && len(m.Outputs) == 0 }
		c.Wait(leader, "the dead letters", func(m *pb.Manifest) bool { return m.Dead == failures && isWritten(m) })

		for i, accepted := range []int64{0, failures} {
			isFixed.Store(accepted > 0)
			requests, err := deadletter.Store{Bucket: c.Bucket, Manifest: c.Manifest()}.Submit(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			doomed[i].Kill()
			c.Wait(leader, "the replay", func(m *pb.Manifest) bool {
				return m.Replay.GetRequest() == requests && isWritten(m)
			})
			if m := c.Manifest(); m.Replay.Accepted != accepted || m.Dead != failures {
				t.Fatalf("%d of %d letters are accepted, want %d of %d", m.Replay.Accepted, m.Dead, accepted, failures)
			}
		}
		called.checkCounts(steps, false)
		before.checkCounts(steps, false)
	})
}
