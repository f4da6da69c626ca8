package clusters

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
)

// changeLog is a commitLog that records the count and the kind of each change.
type changeLog struct{ commitLog }

func (s *changeLog) Publish(_ context.Context, out connectors.Output) error {
	rows, err := out.Collect()
	if err != nil {
		return err
	}
	defer rows.Release()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.commits = append(s.commits, fmt.Sprint(rows.Column(1), rows.Column(2)))
	return nil
}

// A log of changes has no row of a state within a source transaction, although checkpoints divide it.
func TestChangesOfADividedTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, sink := tripleLog{available: new(atomic.Int64)}, &changeLog{}
		c := runtest.NewCluster(t, func() *sabot.Job {
			job := sabot.NewJob("meters")
			rows := job.Source("in", source).Add(sabot.Lit(0).As("all"))
			rows.KeyBy("all").Aggregate("count", sabot.Count().As("n")).Changes().Sink("log", sink)
			return job
		})
		leader := c.Coordinator()
		c.Worker("a")
		for range 6 {
			n := source.available.Add(1)
			c.Wait(leader, "a checkpoint", func(m *pb.Manifest) bool {
				return checkpoint.RowsRead(m) == n && (n%3 != 0 || len(m.Outputs) == 0)
			})
		}
		if want := []string{`[3] ["insert"]`, `[3 6] ["delete" "insert"]`}; !slices.Equal(sink.commits, want) {
			t.Errorf("the sink committed %q, want %q", sink.commits, want)
		}
	})
}
