package lane

import (
	"sync/atomic"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/checkpoint/pb"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/worker/pack"
)

// scope is the execution context that a lane's operators share. Only the lane's goroutine uses it.
type scope struct {
	stage      int
	keyDecoder *rowkey.Decoder
	dead       *deadLetters
	latest     []*pb.LatestRows // of the sinks, since the last barrier
	dropped    int64            // processing-time timers dropped at the end of input
	now        call
	meter      *meter
}

// call is a call of an operator.
type call struct {
	name string
	op   any           // nil for a sink
	key  []arrow.Field // partitioning key, whose names can differ between inputs
	rows *batch.Batch  // nil: none
	time *atomic.Int64 // self time in nanoseconds, excluding downstream operators
}

// enter marks an operator as running, for profiling and panic messages. leave must not be deferred,
// because recovered needs the innermost operator after a panic.
func (s *scope) enter(c call) (leave func()) {
	before := s.now
	s.now = c
	s.meter.work(c.time)
	if c.rows != nil {
		s.meter.batches.Add(1)
	}
	return func() {
		s.now = before
		s.meter.work(before.time)
	}
}

// keyValues decodes a key for messages and dead letters. It returns nil on failure.
func (s *scope) keyValues(key []byte) map[string]any {
	if s.keyDecoder == nil {
		return nil
	}
	schema := arrow.NewSchema(s.now.key, nil)
	b := batch.NewBuilder(schema)
	if s.keyDecoder.AppendTo(key, b) != nil {
		return nil
	}
	cols := b.Build()
	defer pack.Release(cols)
	return columnsOf(schema, cols, 0)
}
