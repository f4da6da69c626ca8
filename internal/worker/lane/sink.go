package lane

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/connectors"
	"github.com/sabot-stream/sabot/internal/base"
	"github.com/sabot-stream/sabot/internal/worker/merge"
)

// sinkNode buffers a committed sink's rows for the next snapshot. They reach the sink after the
// commit.
type sinkNode struct {
	slot   OutputSlot
	schema *arrow.Schema
	netOp  string // see planner.Graph.NetColumn
	rows   []*batch.Batch
	n      int64
	bytes  int64
	held   *backlog
	counts counts

	mirrored bool // see plan.Node.IsMirrorSink
}

// pendingRows holds one lane's rows for one sink and snapshot. Its owner releases the batches.
type pendingRows struct {
	slot    OutputSlot
	schema  *arrow.Schema
	batches []*batch.Batch
	n       int64
	bytes   int64
}

func (s *sinkNode) batch(b *batch.Batch) error {
	s.counts.in += int64(b.Len())
	s.n += int64(b.Len())
	if 2*b.Len() < b.N { // do not pin a mostly filtered batch
		b = batch.Compact(b)
	}
	s.rows = append(s.rows, b)
	n := b.Bytes() + int64(len(b.Keys.Bytes)+12*len(b.Hashes))
	s.bytes += n
	s.held.add(n)
	return nil
}

func (s *sinkNode) advance(base.Time) error { return nil }

// take removes and returns the rows since the last snapshot, or nil if there are none.
func (s *sinkNode) take() *pendingRows {
	if s.n == 0 {
		return nil
	}
	if s.netOp != "" {
		s.cancelChanges()
	}
	p := &pendingRows{slot: s.slot, schema: s.schema, batches: s.rows, n: s.n, bytes: s.bytes}
	s.rows, s.n, s.bytes = nil, 0, 0
	return p
}

// cancelChanges leaves only the net changes in the buffer. The others do not count as the sink's rows.
func (s *sinkNode) cancelChanges() {
	s.rows = merge.NetBatches(s.rows, s.schema.FieldIndices(s.netOp)[0])
	left := int64(0)
	for _, b := range s.rows {
		left += int64(b.Len())
	}
	s.counts.in -= s.n - left
	s.n = left
}

// immediateNode writes rows to an immediate sink as they arrive.
type immediateNode struct {
	scope *scope
	name  string
	write func(arrow.RecordBatch) error
	time  atomic.Int64 // see call

	counts  counts    // only for a sink that may refuse rows
	sampled time.Time // when rows were last kept for display
}

// sampleInterval limits the cost of formatting an immediate sink's rows for display.
const sampleInterval = 50 * time.Millisecond

// newImmediate binds the sink to the context of the group, because targets receive none.
func newImmediate(ctx context.Context, s *scope, name string, sink connectors.ImmediateSink) *immediateNode {
	node := &immediateNode{scope: s, name: name}
	node.write = func(r arrow.RecordBatch) error { return sink.Write(ctx, r) }
	if refuser, ok := sink.(connectors.Refuser); ok {
		letters := RefusedRows{Sink: name}
		node.write = func(rows arrow.RecordBatch) error {
			refused, err := refuser.Refused(ctx, rows)
			node.counts.in += rows.NumRows()
			node.counts.dead += int64(len(refused))
			for _, r := range refused {
				err = cmp.Or(err, s.dead.add(letters.Letter(rows, r.Row, r.Reason, "a row of its input"), r.Column, r.Remedy))
			}
			for _, part := range connectors.Accepted(rows, refused) {
				if err == nil {
					err = sink.Write(ctx, part)
				}
				part.Release()
			}
			return err
		}
	}
	return node
}

func (s *immediateNode) batch(b *batch.Batch) error {
	c := batch.Compact(b)
	defer c.Release()
	if c.Retracts() {
		return base.WithKind(base.Invalid, fmt.Errorf(
			"write to sink %q: the batch has retractions, but the sink is append-only",
			s.name))
	}
	if now := s.scope.meter.clock.Now(); now.Sub(s.sampled) >= sampleInterval {
		s.sampled = now
		s.scope.keepLatest(s.name, c)
	}
	rec := batch.ToRecord(c)
	defer rec.Release()
	leave := s.scope.enter(call{name: s.name, rows: c, time: &s.time})
	err := s.write(rec)
	leave()
	if err != nil {
		return fmt.Errorf("write %d rows to sink %q: %w", c.N, s.name, err)
	}
	return nil
}

func (s *immediateNode) advance(base.Time) error { return nil }
