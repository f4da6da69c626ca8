package clusters

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/connectors/callback"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/internal/testutil/tier"
)

// lastNumber is a sink like a topic or a database table: it remembers only the last number of each
// range, and skips outputs with a number that is not higher. Many publications fail.
type lastNumber struct {
	calls atomic.Int64

	mu   sync.Mutex
	last map[string]uint64
	rows map[string][]int64 // values by meter, in the order in which they became visible
}

func (s *lastNumber) Publish(ctx context.Context, out connectors.Output) error {
	b, err := out.Collect()
	if err != nil {
		return err
	}
	defer b.Release()
	time.Sleep(time.Duration(rand.IntN(20)) * time.Millisecond)
	// Random delays alone do not ensure that an output is overtaken.
	if s.calls.Add(1) == 1 {
		time.Sleep(300 * time.Millisecond)
	}
	if rand.IntN(4) == 0 {
		return errors.New("the server is busy")
	}
	return callback.Committed(func(_ context.Context, _ connectors.OutputID, rows []runtest.Measure) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if out.ID.Number <= s.last[out.ID.Range] {
			return nil
		}
		s.last[out.ID.Range] = out.ID.Number
		for _, m := range rows {
			s.rows[m.Meter] = append(s.rows[m.Meter], m.Value)
		}
		if rand.IntN(8) == 0 {
			return errors.New("the answer was lost")
		}
		return nil
	}).Publish(ctx, connectors.NewOutput(out.ID, b))
}

func (s *lastNumber) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{RollBytes: 1, MergeRows: 50} // so that outputs also queue behind a slow one
}

func newLastNumber() *lastNumber {
	return &lastNumber{last: map[string]uint64{}, rows: map[string][]int64{}}
}

// inOrder is a lastNumber that asks for its outputs in order.
type inOrder struct{ *lastNumber }

func (s inOrder) Capabilities() connectors.SinkCapabilities {
	caps := s.lastNumber.Capabilities()
	caps.Ordered = true
	return caps
}

// wrong returns the number of keys whose rows are not all there once and in order.
func (s *lastNumber) wrong() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for split := range runtest.MeterSplits {
		for k := range 4 {
			rows := s.rows[fmt.Sprintf("s%d-%d", split, k)]
			good := len(rows) == runtest.MeterRows/4
			for i, v := range rows {
				good = good && v == int64(4*i+k+1)
			}
			if !good {
				n++
			}
		}
	}
	return n
}

// Workers join, leave and die while publications fail. A sink that remembers only the last number
// has every row once, in order per key, if it is Ordered; otherwise rows are lost.
func TestOrderedOutputs(t *testing.T) {
	tier.Integration(t)
	for _, ordered := range []bool{true, false} {
		t.Run(fmt.Sprint("ordered=", ordered), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				runtest.SkipToPresent()
				read, passed := newLastNumber(), newLastNumber()
				sink := func(s *lastNumber) connectors.Sink {
					if ordered {
						return inOrder{s}
					}
					return s
				}
				c := runtest.NewCluster(t, func() *sabot.Job {
					job := sabot.NewJob("meters")
					rows := job.Source("measures", rising{}, sabot.EventTime("at"))
					rows.Sink("read", sink(read))
					sabot.Process(rows.KeyBy("meter"), "pass", func(p *sabot.Proc[string, runtest.Measure, runtest.Measure]) {
						p.OnRow(func(m runtest.Measure) error { p.Emit(m); return nil })
					}).Sink("passed", sink(passed))
					return job
				})
				c.Opt.Rate = 8000
				coordinator := c.Coordinator()
				workers := []*runtest.Process{c.Worker("w0"), c.Worker("w1")}
				for i := 0; coordinator.Running(); i++ {
					time.Sleep(300 * time.Millisecond)
					switch i {
					case 1:
						workers = append(workers, c.Worker("w2"))
					case 2, 4:
						workers[i/2-1].Kill()
						workers = append(workers, c.Worker(fmt.Sprint("w", i+1)))
					case 3:
						coordinator.Rescale(t.Context(), 12)
					}
				}
				if coordinator.Err != nil {
					t.Fatal(coordinator.Err)
				}
				switch wrong := read.wrong() + passed.wrong(); {
				case ordered && wrong > 0:
					t.Errorf("%d keys lack rows, or have them twice or out of order", wrong)
				case !ordered && wrong == 0:
					t.Error("the control has lost nothing, so the test shows nothing")
				}
			})
		})
	}
}
