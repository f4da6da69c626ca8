package lane

import (
	"testing"
	"time"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/internal/base/clock"
	"github.com/sabot-stream/sabot/internal/operators/operator"
)

// modelBackfill is a table of about a million rows, their consumer, and the clock that it advances.
type modelBackfill struct {
	operator.Collector
	clock.Clock
	now              time.Time
	perBatch, perRow time.Duration
}

func (m *modelBackfill) Now() time.Time { return m.now }

func (m *modelBackfill) Replay(lo, hi uint64, out operator.Collector) (uint64, error) {
	return hi, out.Emit(batch.New(nil, nil, int(hi>>12-lo>>12), nil))
}

func (m *modelBackfill) Emit(b *batch.Batch) error {
	m.now = m.now.Add(m.perBatch + time.Duration(b.Len())*m.perRow)
	b.Release()
	return nil
}

func TestBackfillStepsAreBoundedInTime(t *testing.T) {
	for name, c := range map[string]struct {
		model   modelBackfill
		longest time.Duration
		steps   int
	}{
		"cheap rows":    {modelBackfill{perRow: 100}, stepTime, 50},
		"costly rows":   {modelBackfill{perRow: time.Millisecond}, 2 * stepTime, 11_000},
		"a slow bucket": {modelBackfill{perBatch: time.Second, perRow: 100}, 2 * time.Second, 50},
	} {
		m := &c.model
		pace := newReplayPace(nil, newBulkWindow(m, nil), m)
		pace.Replayer = m
		steps, longest := 0, time.Duration(0)
		for at := uint64(0); at < checkpoint.HashSpace; steps++ {
			began := m.now
			at, _ = pace.Replay(at, checkpoint.HashSpace, m)
			longest = max(longest, m.now.Sub(began))
		}
		if steps > c.steps || longest > c.longest {
			t.Errorf("%s: got %d steps of up to %v, want at most %d of %v", name, steps, longest, c.steps, c.longest)
		}
	}
}
