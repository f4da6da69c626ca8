package clusters

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/sabot-stream/sabot"
	"github.com/sabot-stream/sabot/checkpoint"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/testutil/runtest"
)

// tripleLog is a captured table with transactions of three rows. Its position has a byte per row.
type tripleLog struct {
	connectors.CaptureSource
	available *atomic.Int64
	long      [2]int // the rows between these two transaction boundaries form one transaction
	at        connectors.Position
}

var tripleSchema = arrow.NewSchema([]arrow.Field{{Name: "id", Type: arrow.PrimitiveTypes.Int64}}, nil)

func (tripleLog) Capabilities() connectors.SourceCapabilities {
	return connectors.SourceCapabilities{Location: "triples", Capture: &connectors.Capture{InsertsOnly: true}}
}

func (l tripleLog) InTransaction() bool {
	inLong := l.long[0] < len(l.at) && len(l.at) < l.long[1]
	return inLong || len(l.at)%3 != 0
}

func (tripleLog) Close() error { return nil }

func (tripleLog) Describe(context.Context, connectors.DescribeRequest) (*arrow.Schema, []connectors.Split, error) {
	return tripleSchema, []connectors.Split{{ID: "log"}}, nil
}

func (l tripleLog) OpenLog(req connectors.LogRequest) (connectors.LogReader, error) {
	l.at = req.Tables[0].Position
	return &l, nil
}

func (l *tripleLog) Read(context.Context) (_ []connectors.Chunk, err error) {
	var rows arrow.RecordBatch
	if int64(len(l.at)) < l.available.Load() {
		l.at += "x"
		text := fmt.Sprintf(`[{"id": %d}]`, len(l.at))
		rows, _, err = array.RecordFromJSON(memory.DefaultAllocator, tripleSchema, strings.NewReader(text))
	}
	return []connectors.Chunk{{Rows: rows, After: l.at}}, err
}

// commitLog is a transactional sink that records the rows of each output.
type commitLog struct {
	mu      sync.Mutex
	commits []string
}

func (s *commitLog) Capabilities() connectors.SinkCapabilities {
	return connectors.SinkCapabilities{Ordered: true, Transactional: true, Location: "commits", RollBytes: 1}
}

func (s *commitLog) Publish(_ context.Context, out connectors.Output) error {
	rows, err := out.Collect()
	if err != nil {
		return err
	}
	defer rows.Release()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.commits = append(s.commits, rows.Column(0).String())
	return nil
}

// A transaction that spans checkpoints reaches the sink whole, although it loses two workers.
func TestWorkerLostInsideTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // a barrier waits ten seconds for the transaction
		source, sink := tripleLog{available: new(atomic.Int64)}, &commitLog{}
		c := runtest.NewCluster(t, func() *sabot.Job {
			job := sabot.NewJob("meters")
			job.Source("in", source).Sink("out", sink)
			return job
		})
		leader := c.Coordinator()
		workers := map[string]*runtest.Process{"a": c.Worker("a"), "b": c.Worker("b"), "c": c.Worker("c")}
		c.Wait(leader, "all workers", func(m *pb.Manifest) bool { return len(m.Groups) == 3 })
		for _, n := range []int64{1, 2, 3, 6} {
			source.available.Store(n)
			c.Wait(leader, "a checkpoint", func(m *pb.Manifest) bool { return checkpoint.RowsInto(m, "out") == n })
			if n < 3 {
				m := c.Manifest()
				workers[checkpoint.GroupOf(m, m.Sources[0].Splits[0].Group).Worker].Kill()
			}
		}
		c.Wait(leader, "the publication", func(m *pb.Manifest) bool { return len(m.Outputs) == 0 })
		if want := []string{"[1 2 3]", "[4 5 6]"}; !slices.Equal(sink.commits, want) {
			t.Errorf("the sink committed %q, want %q", sink.commits, want)
		}
	})
}
