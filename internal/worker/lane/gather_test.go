package lane

import (
	"testing"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/sabot-stream/sabot/arrow/batch"
	"github.com/sabot-stream/sabot/internal/rows/rowkey"
	"github.com/sabot-stream/sabot/internal/worker/exchange"
	"github.com/sabot-stream/sabot/objstate"
)

func TestWaitingRowsCountAsState(t *testing.T) {
	op, memory := &flushCounter{}, objstate.NewMemory(1<<20)
	l := newBufferingLane(op, nil)
	l.missed = true
	l.gatherer = &gatherer{lane: l, set: &Set{}, memory: memory, waiting: make([][]*batch.Batch, 1), limit: 1 << 19}
	for range 2 {
		b := batch.New(arrow.NewSchema(nil, nil), nil, 1, nil)
		b.Hashes, b.Keys = []uint64{1}, rowkey.Column{Bytes: []byte("key"), Offsets: []int32{0, 3}}
		if err := l.receive(exchange.Event{Batch: b}, b); err != nil {
			t.Fatal(err)
		}
	}
	if memory.Used() != 2*int64(len("key")+21) || len(op.batches) > 0 {
		t.Errorf("%d bytes are charged, and %d batches have passed", memory.Used(), len(op.batches))
	}
	if err := l.gatherer.before(exchange.Event{Barrier: 1}); err != nil {
		t.Fatal(err)
	}
	if memory.Used() != 0 || len(op.batches) != 1 {
		t.Errorf("at the barrier, %d bytes are charged, and %d batches have passed", memory.Used(), len(op.batches))
	}
}
