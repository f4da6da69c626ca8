package run

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/objstore/mem"
)

// sweptSink is an in-memory sink that can remove the outputs of earlier runs. Right after its first
// sweep, it receives one more output, as if a frozen publisher of the earlier run had woken up.
type sweptSink struct {
	mu      sync.Mutex
	outputs map[connectors.OutputID]int64 // rows
	sweeps  int
}

func (s *sweptSink) Publish(_ context.Context, id connectors.OutputID, rows arrow.RecordBatch) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outputs[id] = rows.NumRows()
	return nil
}

func (s *sweptSink) Sweep(_ context.Context, job, sink string, runs []string) (n int, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.outputs {
		if id.Job == job && id.Sink == sink && slices.Contains(runs, id.Run) {
			delete(s.outputs, id)
			n++
		}
	}
	if s.sweeps++; s.sweeps == 1 {
		s.outputs[connectors.OutputID{Job: job, Run: runs[0], Sink: sink, Range: "s000", Number: 1}] = 1000
	}
	return n, nil
}

func (s *sweptSink) rows() (n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, rows := range s.outputs {
		n += rows
	}
	return n
}

// After a start with --fresh, every output and dead letter exists once, even if an earlier run
// publishes after the first sweep.
func TestFreshRemovesOldOutputs(t *testing.T) {
	out, bucket := &sweptSink{outputs: map[connectors.OutputID]int64{}}, mem.New()
	dead := &sweptSink{outputs: map[connectors.OutputID]int64{}}
	job := func() *sabot.Job {
		job := sabot.NewJob("meters")
		job.DeadLetters(dead)
		sabot.Map(job.Source("measures", metering{}), "good", func(m measure) (measure, error) {
			if m.Value%32 == 0 {
				return m, errors.New("bad value")
			}
			return m, nil
		}).Sink("out", out)
		return job
	}
	if res, err := Run(t.Context(), job(), Options{Store: bucket}); err != nil || !res.Finished {
		t.Fatalf("%+v, %v", res, err)
	}
	good, bad := out.rows(), dead.rows()
	if good+bad != meterSplits*meterRows || bad == 0 {
		t.Fatalf("%d rows and %d dead letters of %d rows", good, bad, meterSplits*meterRows)
	}
	for range 2 {
		out.sweeps, dead.sweeps = 0, 0
		if res, err := Run(t.Context(), job(), Options{Store: bucket, Fresh: true}); err != nil || !res.Finished {
			t.Fatalf("%+v, %v", res, err)
		}
		if out.rows() != good || dead.rows() != bad {
			t.Errorf("%d rows and %d dead letters after a fresh start, want %d and %d", out.rows(), dead.rows(), good,
				bad)
		}
	}
}
