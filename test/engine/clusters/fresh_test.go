package clusters

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
	"github.com/sabot-stream/sabot/objstore/mem"
	"github.com/sabot-stream/sabot/run"
)

// sweptSink is an in-memory sink that can remove the outputs of earlier runs. Right after its first
// sweep, it receives one more output, as if a frozen publisher of the earlier run had woken up.
type sweptSink struct {
	mu      sync.Mutex
	outputs map[connectors.OutputID]int64 // rows
	sweeps  int
	owners  []connectors.Owner
	version string
}

func (*sweptSink) Capabilities() connectors.SinkCapabilities { return connectors.SinkCapabilities{} }

func (s *sweptSink) Publish(_ context.Context, out connectors.Output) error {
	rows, err := out.Collect()
	if err != nil {
		return err
	}
	defer rows.Release()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outputs[out.ID] = rows.NumRows()
	return nil
}

func (s *sweptSink) Place() string { return fmt.Sprintf("memory at %p", s) }

func (s *sweptSink) Owners(context.Context) ([]connectors.Owner, string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.owners), s.version, nil
}

func (s *sweptSink) SetOwners(_ context.Context, owners []connectors.Owner, _ string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.owners, s.version = owners, s.version+"+"
	return nil
}

func (s *sweptSink) Published(_ context.Context, runs []connectors.Owner) (all []connectors.Published, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, run := range runs {
		for id := range s.outputs {
			if id.Job == run.Job && id.Run == run.Run {
				all = append(all, connectors.Published{Owner: run, Sink: id.Sink, Names: []string{id.String()}})
			}
		}
	}
	return all, nil
}

func (s *sweptSink) Remove(_ context.Context, names []string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var late connectors.OutputID
	for id := range s.outputs {
		if slices.Contains(names, id.String()) {
			delete(s.outputs, id)
			late = connectors.OutputID{Job: id.Job, Run: id.Run, Sink: id.Sink, Range: "late", Number: 1}
		}
	}
	s.sweeps++
	if s.sweeps == 1 {
		s.outputs[late] = 1000
	}
	return nil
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
		sabot.Map(job.Source("measures", runtest.Metering{}), "good", func(m runtest.Measure) (runtest.Measure, error) {
			if m.Value%32 == 0 {
				return m, errors.New("bad value")
			}
			return m, nil
		}).Sink("out", out)
		return job
	}
	if res, err := run.Run(t.Context(), job(), run.Options{Store: bucket}); err != nil || !res.Finished {
		t.Fatalf("%+v, %v", res, err)
	}
	good, bad := out.rows(), dead.rows()
	if good+bad != runtest.MeterSplits*runtest.MeterRows || bad == 0 {
		t.Fatalf("%d rows and %d dead letters of %d rows", good, bad, runtest.MeterSplits*runtest.MeterRows)
	}
	for range 2 {
		out.sweeps, dead.sweeps = 0, 0
		if res, err := run.Run(t.Context(), job(), run.Options{Store: bucket, Fresh: true}); err != nil || !res.Finished {
			t.Fatalf("%+v, %v", res, err)
		}
		if out.rows() != good || dead.rows() != bad {
			t.Errorf("%d rows and %d dead letters after a fresh start, want %d and %d", out.rows(), dead.rows(), good,
				bad)
		}
	}
}
